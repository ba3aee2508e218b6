// Draws plots with echarts, as an SVG string or into an element of a web page. The build bundles this file
// and echarts into one module for both Node.js and browsers.
//
// Invariant: all colours are the CSS variables from style.ts, so one picture works on light and dark pages.

import { BarChart, HeatmapChart, LineChart, ScatterChart } from 'echarts/charts'
import {
  GridComponent,
  LegendComponent,
  MarkLineComponent,
  TooltipComponent,
  VisualMapComponent,
} from 'echarts/components'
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
  MarkLineComponent,
  TooltipComponent,
  VisualMapComponent,
  SVGRenderer,
])

/**
 * Outside a browser, the reader's font is unknown, so assume wide letters to keep labels from overlapping. A
 * browser measures the text itself.
 */
if (!('document' in globalThis)) {
  setPlatformAPI({
    measureText: (text, font) => {
      const size = Number(/(\d+)px/.exec(font ?? '')?.[1] ?? 12)
      // echarts uses the width of a Chinese character as the line height.
      const letters = text.replace(/\p{Script=Han}/gu, 'ww').length
      return { width: letters * size * 0.6 } as never
    },
  })
}

/** Returns the plot as an `<svg>` element. The enclosing page must define the colours with `chartStyle`. */
export function drawSvg(plot: Plot, size: Size): string {
  const chart = init(null, null, { renderer: 'svg', ssr: true, ...size })
  try {
    chart.setOption(chartOptions(plot, size))
    return tidied(chart.renderToSVGString(), plot.title)
  } finally {
    chart.dispose()
  }
}

/** Returns the plot as a standalone SVG file, which follows the reader's colour scheme. */
export function drawPicture(plot: Plot, size: Size): string {
  const background = `<rect width="100%" height="100%" rx="6" fill="${colour('paper')}"/>`
  return `${drawSvg(plot, size).replace('>', `><style>${chartStyle}</style>${background}`)}\n`
}

export interface LiveChart {
  /** Replaces the previous plot with this one. */
  show(plot: Plot): void
  /** Call this after the element's size has changed. */
  resize(): void
  close(): void
}

/** Opens a chart with tooltips in an `HTMLElement`, which must have a size. */
export function openChart(element: object): LiveChart {
  const chart = init(element as never, null, { renderer: 'svg' })
  // The tooltip is drawn inside the SVG. As HTML, it would need inline styles, which a strict
  // Content-Security-Policy forbids.
  const tooltip = {
    trigger: 'axis',
    confine: true,
    renderMode: 'richText',
    backgroundColor: colour('paper'),
    borderColor: colour('rule'),
    textStyle: { color: colour('ink') },
    valueFormatter: (value: unknown) => (Number.isFinite(value) ? tick(value as number) : '–'),
  }
  let names = ''
  return {
    show: (plot) => {
      const present = plot.type === 'grid' ? '' : plot.series.map(({ name }) => name).join('\n')
      // Merge into the previous plot if the series are the same, so that an open tooltip stays visible.
      const notMerge = present === '' || present !== names
      names = present
      const size = { width: chart.getWidth(), height: chart.getHeight() }
      chart.setOption({ tooltip, ...chartOptions(plot, size) }, { notMerge })
    },
    resize: () => chart.resize(),
    close: () => chart.dispose(),
  }
}

/** Strips what only an interactive chart needs, and adds a label for screen readers. */
function tidied(svg: string, title: string): string {
  const label = title.replaceAll('&', '&amp;').replaceAll('"', '&quot;').replaceAll('<', '&lt;')
  return svg
    .replace(/<style[\s\S]*?<\/style>/g, '')
    .replace(/ (?:class|ecmeta_\w+|pointer-events)="[^"]*"/g, '')
    .replace(/\n+/g, '\n')
    .replace('<svg ', `<svg role="img" aria-label="${label}" `)
    .trim()
}
