// Renders the report as one self-contained HTML file, with no scripts or external resources. It follows the
// reader's light or dark color scheme.
//
// Invariant: every string from the report goes through `escaped`.

import { drawPicture, drawSvg } from '../../monitor/charts/charts.js'
import type { Plot } from '../../monitor/charts/plot.js'
import { chartStyle } from '../../monitor/charts/style.js'
import {
  amount,
  busyMachineNote,
  type Compared,
  cpuTime,
  type Finding,
  type Laboratory,
  type Lesson,
  paperAmount,
  type Table,
} from './lesson.js'

const wide = { width: 680, height: 340 }
/** A narrower plot for phones, on which the wide plot's text would be tiny. */
const narrow = { width: 340, height: 300 }

const style = `${chartStyle}
*{box-sizing:border-box}
body{margin:0 auto;max-width:748px;padding:24px 16px 64px;background:var(--chart-paper);color:var(--chart-ink);font:16px/1.55 system-ui,sans-serif}
h1{font-size:28px;line-height:1.25;margin:0 0 8px}
h2{font-size:21px;line-height:1.3;margin:56px 0 4px}
p{margin:8px 0}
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

export function renderPage(report: PaperReport): string {
  const { lessons, missing } = report
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<meta name="color-scheme" content="light dark">
<title>The Dynamo paper, measured with ringspun</title>
<style>${style}</style>
</head>
<body>
<h1>The Dynamo paper, measured with ringspun</h1>
<p>What Amazon learned from Dynamo in production (DeCandia et al., SOSP 2007, section 6), compared with the results of ringspun.</p>
<p class="quiet">${escaped(describeRun(report))}</p>
${summary(lessons)}
${missing.length === 0 ? '' : `<p>The run was stopped early. Not run: ${escaped(missing.join(', '))}.</p>`}
${lessons.map(section).join('\n')}
</body>
</html>
`
}

export function describeRun({ version, date, machine, isQuick, seed }: PaperReport): string {
  return `${isQuick ? 'Quick run' : 'Full run'} of ringspun ${version} on ${date.slice(0, 10)}, seed ${seed}. ${machine}.`
}

function summary(lessons: readonly LessonReport[]): string {
  const rows = lessons.map(({ id, title, section: number, finding, error }) => {
    const found = error === undefined ? (finding?.holds ? 'as in the paper' : 'not reproduced') : 'failed'
    return `<tr><td>${escaped(number)}</td><td><a href="#${escaped(id)}">${escaped(title)}</a></td><td>${found}</td></tr>`
  })
  return `<table><thead><tr><th>Section</th><th>Experiment</th><th>Result</th></tr></thead><tbody>${rows.join('')}</tbody></table>`
}

function section({ id, title, section: number, question, method, finding, error }: LessonReport): string {
  return `<section id="${escaped(id)}">
<h2>${escaped(title)}</h2>
<p class="quiet">Section ${escaped(number)} of the paper · ${escaped(method)} · ${escaped(id)}</p>
<p>${escaped(question)}</p>
${finding === undefined ? `<p class="verdict not">This experiment failed: ${escaped(error ?? '')}</p>` : body(finding)}
</section>`
}

function body({ compared, plots, table, settings, holds, verdict }: Finding): string {
  return `<p class="verdict${holds ? '' : ' not'}">${escaped(verdict)}</p>
${plots.map(picture).join('\n')}
${comparison(compared)}
${table === undefined ? '' : details(table)}
<p class="quiet">${escaped(
    Object.entries(settings)
      .map(([name, value]) => `${name}: ${typeof value === 'number' ? value.toLocaleString('en') : value}`)
      .join(' · '),
  )}</p>`
}

function picture(plot: Plot): string {
  return `<div class="wide">${drawSvg(plot, wide)}</div><div class="narrow">${drawSvg(plot, narrow)}</div>`
}

function comparison(compared: readonly Compared[]): string {
  const rows = compared.map(
    (one) =>
      `<tr><td>${escaped(one.name)}</td><td class="number">${escaped(paperAmount(one))}</td><td class="number">${escaped(amount(one.ours, one.unit))}</td></tr>`,
  )
  return `<table><thead><tr><th></th><th class="number">paper</th><th class="number">here</th></tr></thead><tbody>${rows.join('')}</tbody></table>`
}

function details({ titles, rows }: Table): string {
  const cells = (tag: 'th' | 'td', texts: readonly string[]) =>
    `<tr>${texts.map((text) => `<${tag}>${escaped(text)}</${tag}>`).join('')}</tr>`
  return `<div class="scrolls"><table><thead>${cells('th', titles)}</thead><tbody>${rows.map((row) => cells('td', row)).join('')}</tbody></table></div>`
}

function escaped(text: string): string {
  return text
    .replaceAll('&', '&amp;')
    .replaceAll('<', '&lt;')
    .replaceAll('>', '&gt;')
    .replaceAll('"', '&quot;')
}

// The following code runs the lessons in order and collects their findings. A lesson that fails does not stop
// the others.

type LessonReport = Omit<Lesson, 'run' | 'seconds'> &
  (
    | { readonly finding: Finding; readonly error?: undefined }
    | { readonly error: string; readonly finding?: undefined }
  )

export interface PaperReport {
  readonly version: string
  /** The start time, in ISO 8601 format. */
  readonly date: string
  /** A description of the CPU, cores, memory, disk and Node.js version. */
  readonly machine: string
  readonly isQuick: boolean
  readonly seed: number
  /** The lessons that were not run because the run was stopped. */
  readonly missing: readonly string[]
  readonly lessons: readonly LessonReport[]
}

/** How long an aborted lesson gets to close its clusters. */
const closingMsMax = 5_000

/** Aborting the laboratory's signal stops the run, and the lesson in progress is omitted from the result. */
export async function runLessons(
  chosen: readonly Lesson[],
  laboratory: Laboratory,
  onStart: (lesson: Lesson) => void,
  timeNow = cpuTime,
): Promise<LessonReport[]> {
  const { signal } = laboratory
  const reports: LessonReport[] = []
  const ended = new Promise<undefined>((resolve) => {
    const end = () => void setTimeout(resolve, closingMsMax, undefined).unref()
    if (signal.aborted) end()
    else signal.addEventListener('abort', end, { once: true })
  })
  for (const lesson of chosen) {
    if (signal.aborted) break
    onStart(lesson)
    const { run, seconds: _seconds, ...about } = lesson
    const begunAt = timeNow()
    const busyNote = () =>
      lesson.method === 'measured on this machine' ? busyMachineNote(begunAt, timeNow()) : ''
    try {
      const finding = await Promise.race([run(laboratory), ended])
      if (finding === undefined || signal.aborted) continue
      const verdict = finding.holds ? finding.verdict : `${finding.verdict}${busyNote()}`
      reports.push({ ...about, finding: { ...finding, verdict } })
    } catch (error) {
      if (!signal.aborted) reports.push({ ...about, error: `${(error as Error).message}${busyNote()}` })
    }
  }
  return reports
}

// The plots are also exported as pictures for documents. Each is a small SVG file that follows the reader's
// color scheme.

const size = { width: 640, height: 320 }

interface Picture {
  /** The lesson's id, with a number appended from the second plot on: `fig-5`, `fig-5-2`. */
  readonly name: string
  readonly svg: string
}

export function pictures({ lessons }: PaperReport): readonly Picture[] {
  return lessons.flatMap(({ id, finding }) =>
    (finding?.plots ?? []).map((plot, at) => ({
      name: at === 0 ? id : `${id}-${at + 1}`,
      svg: drawPicture(plot, size),
    })),
  )
}
