// The building blocks of a self-contained HTML report, which has no scripts or external resources and follows
// the reader's light or dark color scheme.
//
// Invariant: titles, cells and the strings of a plot are escaped.

import { drawSvg } from './charts.js'
import type { Plot } from './plot.js'
import { chartStyle } from './style.js'

const wide = { width: 680, height: 340 }
/** A narrower plot for phones, on which the wide plot's text would be tiny. */
const narrow = { width: 340, height: 300 }

const style = `${chartStyle}
*{box-sizing:border-box}
body{margin:0 auto;max-width:748px;padding:24px 16px 64px;background:var(--chart-paper);color:var(--chart-ink);font:16px/1.55 system-ui,sans-serif}
h1{font-size:28px;line-height:1.25;margin:0 0 8px}
h2{font-size:21px;line-height:1.3;margin:56px 0 4px}
p{margin:8px 0}
h2,p,li{overflow-wrap:anywhere}
.quiet{color:var(--chart-quiet);font-size:14px}
a{color:var(--chart-1)}
table{border-collapse:collapse;width:100%;font-size:14px;margin:12px 0}
th,td{text-align:left;vertical-align:top;padding:6px 12px 6px 0;border-bottom:1px solid var(--chart-rule)}
th{color:var(--chart-quiet);font-weight:600}
td.number,th.number{text-align:right;white-space:nowrap;font-variant-numeric:tabular-nums}
.scrolls{overflow-x:auto}
.verdict{border-left:4px solid var(--chart-3);padding-left:12px}
.verdict.not{border-color:var(--chart-2)}
svg{display:block;max-width:100%;height:auto;margin:16px 0}
.narrow{display:none}
.narrow svg{width:100%}
@media(max-width:560px){.wide{display:none}.narrow{display:block}}
summary{cursor:pointer;color:var(--chart-quiet);font-size:14px}`

/** `content` is HTML, in which the caller has escaped all data. */
export function htmlPage(title: string, content: string): string {
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<meta name="color-scheme" content="light dark">
<title>${escaped(title)}</title>
<style>${style}</style>
</head>
<body>
<h1>${escaped(title)}</h1>
${content}
</body>
</html>
`
}

export function picture(plot: Plot): string {
  return `<div class="wide">${drawSvg(plot, wide)}</div><div class="narrow">${drawSvg(plot, narrow)}</div>`
}

export function htmlTable(titles: readonly string[], rows: readonly (readonly string[])[]): string {
  const cells = (tag: 'th' | 'td', texts: readonly string[]) =>
    `<tr>${texts.map((text) => `<${tag}>${escaped(text)}</${tag}>`).join('')}</tr>`
  return `<div class="scrolls"><table><thead>${cells('th', titles)}</thead><tbody>${rows.map((row) => cells('td', row)).join('')}</tbody></table></div>`
}

export function escaped(text: string): string {
  return text
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll('"', '&quot;')
}
