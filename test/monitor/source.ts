// A monitor source whose names contain HTML markup.

import type { MonitorSource, Sample } from '../../dist/monitor/source.js'

export const hostile = `<script>document.title='taken'</script><img src=x onerror="document.title='taken'">"'&`

export function hostileSource(): MonitorSource {
  let samples = 0
  const sample = (): Sample => {
    samples++
    return {
      values: [samples, 10 + (samples % 3)],
      tiles: [{ label: hostile, value: hostile, about: hostile }],
      tables: [
        {
          title: hostile,
          about: hostile,
          columns: [hostile, 'state'],
          rows: [
            { node: 1, cells: [hostile, 'up'] },
            { node: 2, isAlarming: true, cells: ['Node 2', 'down'] },
          ],
        },
      ],
      notices: [hostile],
      events: samples === 1 ? [hostile] : [],
      copies: {
        about: hostile,
        wanted: 2,
        fewest: 1,
        nodes: [
          { node: 1, share: 0.5, isAway: false },
          { node: 2, share: 0.5, isAway: true },
        ],
      },
    }
  }
  return {
    title: `source ${hostile}`,
    panels: [{ title: hostile, about: hostile, unit: 'per second', lines: [hostile, 'writes'] }],
    sample,
    metrics: () => [
      {
        name: 'x_total',
        type: 'counter',
        help: 'A count.',
        samples: [{ labels: { bucket: hostile }, value: 1 }],
      },
    ],
  }
}
