// Plots are rendered as SVG that uses the colors of its page and has an accessible label. This tests the
// built module.

import { describe, expect, test } from 'vitest'
import { tick } from '../../../dist/monitor/charts/chart-options.js'
import { drawPicture, drawSvg } from '../../../dist/monitor/charts/charts.js'
import type { GridPlot, SeriesPlot } from '../../../dist/monitor/charts/plot.js'

const size = { width: 640, height: 340 }

const lines: SeriesPlot = {
  type: 'series',
  title: 'Reads "a" < b & c',
  x: { title: 'time (s)' },
  y: { title: 'latency (ms)', scale: 'log' },
  series: [
    {
      name: 'reads',
      as: 'line',
      points: [
        [0, 1],
        [1, 10],
      ],
    },
    {
      name: 'writes',
      as: 'line',
      points: [
        [0, 2],
        [1, 20],
      ],
    },
  ],
}

const grid: GridPlot = {
  type: 'grid',
  title: 'Stale reads',
  x: { title: 'w', names: ['1', '2'] },
  y: { title: 'r', names: ['1'] },
  cells: [
    { x: 0, y: 0, value: 0.5, text: 'half' },
    { x: 1, y: 0, value: 0, text: 'none' },
  ],
  steps: [0.1, 0.2, 0.3, 0.4],
}

/** Returns the vertical center of the lowest text that starts with the prefix. */
function lowestText(svg: string, prefix: string): number {
  const texts = [...svg.matchAll(/<text[^>]* y="(\S+)" transform="translate\(\S+ (\S+)\)"[^>]*>([^<]*)/g)]
  const matching = texts.filter(([, , , text]) => text?.startsWith(prefix))
  expect(matching).not.toEqual([])
  return Math.max(...matching.map(([, y, shift]) => Number(y) + Number(shift)))
}

describe('a plot', () => {
  test('shows its axes, units and series in the colors of the page', () => {
    const svg = drawSvg(lines, size)
    for (const text of ['time (s)', 'latency (ms)', 'reads', 'writes'])
      expect(svg).toContain(`>${text}</text>`)
    expect(svg).toMatch(/<path d="M[^"]+" fill="none" stroke="var\(--chart-1\)"/)
    expect(svg).toMatch(/<path d="M[^"]+" fill="none" stroke="var\(--chart-2\)"/)
  })

  test.each([480, 640, 900])('of width %i keeps a long legend above the title of its axis', (width) => {
    const fontSize = 13
    for (const length of [2, 4, 6]) {
      for (const letters of [8, 16, 24, 32]) {
        const series = Array.from({ length }, (_, at) => ({
          ...lines.series[0],
          name: `series ${at}`.padEnd(letters, 's'),
        }))
        const svg = drawSvg({ ...lines, series }, { ...size, width })
        const gap = lowestText(svg, 'latency') - lowestText(svg, 'series')
        expect(gap, `${length} names of ${letters} letters`).toBeGreaterThanOrEqual(fontSize)
      }
    }
  })

  test('has its escaped title as its label', () => {
    expect(drawSvg(lines, size)).toContain('aria-label="Reads &quot;a&quot; &lt; b &amp; c"')
  })

  test('of a grid has a label in each cell, and darker cells for greater values', () => {
    const svg = drawSvg(grid, size)
    expect(svg).toContain('>half</text>')
    expect(svg).toContain('fill="var(--chart-cell-5)"')
    expect(svg).toContain('fill="var(--chart-cell-1)"')
  })

  test('as a standalone picture includes its own light and dark colors', () => {
    const picture = drawPicture(lines, size)
    expect(picture).toMatch(/^<svg [^>]*><style>:root\{/)
    expect(picture).toContain('prefers-color-scheme:dark')
    expect(picture.length).toBeLessThan(12_000)
  })
})

test.each([
  [0, '0'],
  [0.05, '0.05'],
  [250, '250'],
  [1500, '1.5k'],
  [2_000_000, '2M'],
])('the tick label for %f is %s', (value, text) => {
  expect(tick(value)).toBe(text)
})
