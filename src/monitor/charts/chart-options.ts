// Converts a plot into echarts options. The text is large enough for a phone, axes have titles, and the
// legend is above the plot.

import type { Axis, GridPlot, Mark, Plot, Point, Series, SeriesPlot } from './plot.js'
import { colour, palette } from './style.js'

type Options = Readonly<Record<string, unknown>>

export interface Size {
  readonly width: number
  readonly height: number
}

const fontSize = 13
/** The width of an average letter, in pixels. */
const letterWidth = 7
/** Outside a browser, the legend is laid out for wide letters (charts.ts). */
const legendLetterWidth = 0.6 * fontSize
const legendLineHeight = 34
const font = 'system-ui, sans-serif'
const text = (name: 'ink' | 'quiet') => ({ color: colour(name), fontSize, fontFamily: font })

export function chartOptions(plot: Plot, size: Size): Options {
  return plot.type === 'grid' ? gridOptions(plot, size) : seriesOptions(plot, size)
}

/** Formats a number compactly for an axis tick: 0.05, 20, 1.5k. */
export function tick(value: number): string {
  if (Math.abs(value) >= 1e6) return `${Number((value / 1e6).toPrecision(3))}M`
  if (Math.abs(value) >= 1e3) return `${Number((value / 1e3).toPrecision(3))}k`
  return String(Number(value.toPrecision(3)))
}

function ninesTick(nines: number): string {
  return `${(100 - 100 / 10 ** nines).toFixed(Math.max(0, nines - 2))}%`
}

/** Returns the width available to each category name below a plot. */
function nameWidth(names: readonly string[], width: number): number {
  return (width - 72) / names.length
}

/** Returns the height of a second line of category names, or 0 if they fit on one. */
function extraLine({ scale, names = [] }: Axis, width: number): number {
  const room = nameWidth(names, width)
  return scale === 'names' && names.some((name) => name.length * letterWidth > room) ? 16 : 0
}

/** `width` is the picture's width, which only the bottom axis needs. */
function axisOptions(axis: Axis, where: 'bottom' | 'left' | 'right', width = 0): Options {
  const { title, scale = 'linear', names, min, max } = axis
  const isBottom = where === 'bottom'
  return {
    type: scale === 'names' ? 'category' : scale === 'log' ? 'log' : 'value',
    name: title,
    nameLocation: isBottom ? 'middle' : 'end',
    nameGap: isBottom ? 28 + extraLine(axis, width) : 12,
    // The title of a vertical axis is placed horizontally above it.
    nameTextStyle: { ...text('quiet'), align: isBottom ? 'center' : where },
    ...(where === 'right' && { position: 'right' }),
    ...(names && { data: names }),
    // On a logarithmic axis, bars start at the minimum instead of at 1.
    ...(min !== undefined && { min, startValue: min }),
    ...(max !== undefined && { max }),
    axisLabel: {
      ...text('quiet'),
      ...(scale === 'names'
        ? { interval: 0, ...(names && isBottom && { width: nameWidth(names, width), overflow: 'break' }) }
        : { hideOverlap: true, formatter: scale === 'nines' ? ninesTick : tick }),
    },
    // A vertical axis stays at the edge, even if x is negative.
    axisLine: { show: isBottom, onZero: isBottom, lineStyle: { color: colour('quiet') } },
    axisTick: { show: false },
    splitLine: { show: where === 'left', lineStyle: { color: colour('rule') } },
    splitNumber: 5,
    ...(scale === 'nines' && { minInterval: 1 }),
  }
}

/** Returns the number of lines that the legend needs. */
function legendLines(series: readonly Series[], width: number): number {
  let lines = 1
  let used = 0
  for (const { name } of series) {
    const needed = name.length * legendLetterWidth + 52
    if (used > 0 && used + needed > width) {
      lines++
      used = 0
    }
    used += needed
  }
  return lines
}

const dashes = ['solid', [7, 4], [2, 3], [9, 3, 2, 3], [4, 2], [12, 4]] as const
const symbols = ['circle', 'rect', 'triangle', 'diamond', 'circle', 'rect'] as const
/** A line with more points than this is drawn without symbols. */
const symbolsMax = 16

function seriesOptions({ x, y, right, series, marks = [] }: SeriesPlot, { width }: Size): Options {
  const top = legendLines(series, width - 16) * legendLineHeight
  return {
    ...common,
    grid: { left: 48, right: right === undefined ? 20 : 48, top: top + 26, bottom: 46 + extraLine(x, width) },
    legend: {
      left: 4,
      top: 4,
      itemGap: 20,
      itemWidth: 24,
      itemHeight: 10,
      textStyle: text('ink'),
      data: series.map(({ name }) => name),
    },
    xAxis: axisOptions(x, 'bottom', width),
    yAxis:
      right === undefined ? axisOptions(y, 'left') : [axisOptions(y, 'left'), axisOptions(right, 'right')],
    series: [...series.map(drawn), ...(marks.length === 0 ? [] : [drawnMarks(marks)])],
  }
}

function drawnMarks(marks: readonly Mark[]): Options {
  return {
    type: 'line',
    // Points without a value are invisible, but extend the axis to include the marks.
    data: marks.map(({ x }) => [x, null]),
    markLine: {
      symbol: 'none',
      lineStyle: { color: colour('quiet'), type: 'dashed' },
      label: { ...text('ink'), position: 'insideEndTop', rotate: 0, offset: [-2, 18], formatter: '{b}' },
      data: marks.map(({ x, label }) => ({ xAxis: x, name: label })),
    },
  }
}

const isGap = (point: Point | undefined): boolean => point === undefined || Number.isNaN(point[1])

function drawn(series: Series, index: number): Options {
  const { name, as, points, isReference = false, isRight = false } = series
  const place = (series.colour ?? index + 1) - 1
  const color = colour((place % palette) + 1)
  const shared = {
    ...{ name, data: points, color, itemStyle: { color } },
    // On hover, echarts would lighten the colour. It cannot parse a CSS variable, so the line would vanish.
    emphasis: { disabled: true },
    ...(isRight && { yAxisIndex: 1 }),
  }
  if (as === 'bars') return { ...shared, type: 'bar', barMaxWidth: 42, barGap: '8%' }
  const symbol = symbols[index % symbols.length]
  if (as === 'points') return { ...shared, type: 'scatter', symbol, symbolSize: isReference ? 11 : 8 }
  return {
    ...shared,
    type: 'line',
    // A point between two gaps has no line, and would be invisible without a symbol.
    data: points.map((value, at) =>
      isGap(points[at - 1]) && isGap(points[at + 1]) ? { value, symbol } : value,
    ),
    symbol: points.length <= symbolsMax ? symbol : 'none',
    symbolSize: 7,
    lineStyle: {
      color,
      width: isReference ? 1.5 : 2.25,
      type: isReference ? [2, 4] : dashes[index % dashes.length],
    },
  }
}

const common = {
  // A static picture cannot be animated, and on the dashboard the data already moves.
  animation: false,
  textStyle: { fontFamily: font },
  backgroundColor: 'transparent',
} as const

function gridOptions({ x, y, cells, steps }: GridPlot, { width }: Size): Options {
  const [a, b, c, d] = steps
  const pieces = [{ lt: a }, { gte: a, lt: b }, { gte: b, lt: c }, { gte: c, lt: d }, { gte: d }]
  const longest = Math.max(...y.names.map((name) => name.length))
  return {
    ...common,
    grid: { left: 14 + longest * letterWidth, right: 8, top: 28, bottom: 46 },
    xAxis: { ...axisOptions({ ...x, scale: 'names' }, 'bottom', width), axisLine: { show: false } },
    yAxis: {
      ...axisOptions({ ...y, scale: 'names' }, 'left'),
      splitLine: { show: false },
      inverse: true,
      nameLocation: 'start',
    },
    visualMap: {
      type: 'piecewise',
      show: false,
      dimension: 2,
      pieces: pieces.map((piece, at) => ({
        ...piece,
        color: colour(`cell-${(at + 1) as 1 | 2 | 3 | 4 | 5}`),
      })),
    },
    series: [
      {
        type: 'heatmap',
        data: cells.map((cell) => ({ value: [cell.x, cell.y, cell.value], name: cell.text })),
        label: { show: true, ...text('ink'), formatter: ({ name }: { readonly name: string }) => name },
        itemStyle: { borderColor: colour('paper'), borderWidth: 2 },
      },
    ],
  }
}
