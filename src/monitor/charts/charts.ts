// Draws plots by echarts: as SVG text, and in an element of a web page. The build makes one module of this file, echarts included, that
// Node and browsers load alike.
//
// Invariant: colours are the variables of the module `style`, so one picture serves light and dark pages.

import { BarChart, HeatmapChart, LineChart, ScatterChart } from 'echarts/charts'
import { GridComponent, LegendComponent, TooltipComponent, VisualMapComponent } from 'echarts/components'
import { init, setPlatformAPI, use } from 'echarts/core'
import { SVGRenderer } from 'echarts/renderers'
import { chartOptions, type Size, tick } from './chart-options.js'
import type { Plot } from './plot.js'
import { chartStyle, colour } from './style.js'

use([
  BarChart,
  HeatmapChart,
  LineChart,
  ScatterChart,
  GridComponent,
  LegendComponent,
  TooltipComponent,
  VisualMapComponent,
  SVGRenderer,
])

/**
 * Without a browser nothing knows the reader's font. Wide letters are assumed, so that no texts touch. A browser measures for itself.
 */
if (!('document' in globalThis)) {
  setPlatformAPI({
    measureText: (text, font) => {
      const size = Number(/(\d+)px/.exec(font ?? '')?.[1] ?? 12)
      // The library takes the width of a Chinese letter for the height of a line.
      const letters = text.replace(/\p{Script=Han}/gu, 'ww').length
      return { width: letters * size * 0.6 } as never
    },
  })
}

/** The plot as an `<svg>` element. The page around it defines the colours: `chartStyle`. */
export function drawSvg(plot: Plot, size: Size): string {
  const chart = init(null, null, { renderer: 'svg', ssr: true, ...size })
  try {
    chart.setOption(chartOptions(plot, size))
    return tidied(chart.renderToSVGString(), plot.title)
  } finally {
    chart.dispose()
  }
}

/** The plot as a file of its own, which follows the colour scheme of its reader. */
export function drawPicture(plot: Plot, size: Size): string {
  const background = `<rect width="100%" height="100%" rx="6" fill="${colour('paper')}"/>`
  return `${drawSvg(plot, size).replace('>', `><style>${chartStyle}</style>${background}`)}\n`
}

export interface LiveChart {
  /** Draws the plot in place of the last one. */
  show(plot: Plot): void
  /** The element has another size now. */
  resize(): void
  close(): void
}

/** Draws in an `HTMLElement` that has a size, with the values under the pointer. */
export function openChart(element: object): LiveChart {
  const chart = init(element as never, null, { renderer: 'svg' })
  // Drawn as a part of the plot. As markup it would need styles that a strict Content-Security-Policy forbids.
  const tooltip = {
    trigger: 'axis',
    confine: true,
    renderMode: 'richText',
    backgroundColor: colour('paper'),
    borderColor: colour('rule'),
    textStyle: { color: colour('ink') },
    valueFormatter: (value: unknown) => (typeof value === 'number' ? tick(value) : '–'),
  }
  let names = ''
  return {
    show: (plot) => {
      const present = plot.type === 'grid' ? '' : plot.series.map(({ name }) => name).join('\n')
      // Merged into the last plot, so that the values under the pointer stay in sight.
      const notMerge = present === '' || present !== names
      names = present
      const size = { width: chart.getWidth(), height: chart.getHeight() }
      chart.setOption({ tooltip, ...chartOptions(plot, size) }, { notMerge })
    },
    resize: () => chart.resize(),
    close: () => chart.dispose(),
  }
}

/** Without what only a living chart needs; with a name for readers that cannot see it. */
function tidied(svg: string, title: string): string {
  const label = title.replaceAll('&', '&amp;').replaceAll('"', '&quot;').replaceAll('<', '&lt;')
  return svg
    .replace(/<style[\s\S]*?<\/style>/g, '')
    .replace(/ (?:class|ecmeta_\w+|pointer-events)="[^"]*"/g, '')
    .replace(/\n+/g, '\n')
    .replace('<svg ', `<svg role="img" aria-label="${label}" `)
    .trim()
}
