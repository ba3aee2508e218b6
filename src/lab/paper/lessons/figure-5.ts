// Figure 5: compares the p99.9 latency over time of buffered puts and of puts that reach the disk before they
// are acknowledged. It runs on this machine's disk, and on a simulated disk from 2007, on which every batch
// waits for a seek.

import { runByTurns } from '../../load/load.js'
import type { LoadReport } from '../../load/report.js'
import type { Finding, Laboratory, Lesson } from '../lesson.js'
import { line } from '../series.js'
import { diskOf2007, puts, withCluster } from '../setup.js'
import { p999Of, typicalP999 } from '../statistics.js'
import { judged } from '../trouble.js'

const putsPerSecond = 1_000
const keys = 2_000
const w = 2

interface Disk {
  readonly buffered: LoadReport
  readonly through: LoadReport
}

export const figure5: Lesson = {
  id: 'fig-5',
  section: '6.1',
  title: 'The object buffer',
  question: 'How much faster are writes that are acknowledged from memory?',
  method: 'measured on this machine',
  seconds: { quick: 31, whole: 200 },
  run: async (laboratory) => {
    const here = await measure(laboratory, false)
    const slow = await measure(laboratory, true)
    const reports = [here, slow].flatMap(({ buffered, through }) => [buffered, through])
    return judged(findingOf(here, slow), reports)
  },
}

function measure(laboratory: Laboratory, isSlow: boolean): Promise<Disk> {
  const { isQuick, seed, signal } = laboratory
  const experiment = isSlow ? { disk: diskOf2007 } : undefined
  return withCluster(
    laboratory,
    async (target) => {
      const seconds = isQuick ? 5 : 45
      const shared = { target, workload: puts, arrivals: putsPerSecond, seconds, warmUpSeconds: 2 }
      const [buffered, through] = await runByTurns(
        [0, w].map((dw) => ({ ...shared, keys, bucket: { w, dw }, seed, signal })),
      )
      return { buffered: buffered as LoadReport, through: through as LoadReport }
    },
    {},
    experiment,
  )
}

function findingOf(here: Disk, slow: Disk): Finding {
  const p999 = typicalP999
  const gain = (disk: Disk) => p999(disk.through) / p999(disk.buffered)
  const bySecond = ({ rows }: LoadReport) => rows.map((row) => [row.second, p999Of(row)] as const)
  const holds = gain(slow) >= 5
  return {
    compared: [
      {
        name: 'p99.9, write-through, 2007 disk',
        unit: 'ms',
        paper: [100, 190],
        ours: p999(slow.through),
      },
      { name: 'p99.9, buffered, 2007 disk', unit: 'ms', paper: [35, 70], ours: p999(slow.buffered) },
      { name: 'speedup, 2007 disk', unit: 'times', paper: 5, ours: gain(slow) },
      { name: 'p99.9, write-through, this disk', unit: 'ms', ours: p999(here.through) },
      { name: 'p99.9, buffered, this disk', unit: 'ms', ours: p999(here.buffered) },
      { name: 'speedup, this disk', unit: 'times', ours: gain(here) },
    ],
    plots: [
      {
        type: 'series',
        title: 'p99.9 latency of puts in each second',
        x: { title: 'time (s)' },
        y: { title: 'p99.9 of puts (ms)', scale: 'log' },
        series: [
          line('write-through, 2007 disk', 2, bySecond(slow.through)),
          line('buffered, 2007 disk', 1, bySecond(slow.buffered)),
          line('write-through, this disk', 4, bySecond(here.through)),
          line('buffered, this disk', 3, bySecond(here.buffered)),
        ],
      },
    ],
    settings: {
      'puts per second': putsPerSecond,
      buffered: `dw = 0, w = ${w}`,
      'write-through': `dw = ${w}, w = ${w}`,
      '2007 disk': 'each batch and read takes 10 ms longer on average, and one in ten at least 25 ms longer',
    },
    holds,
    verdict: `On a 2007 disk, the buffer improves the p99.9 latency of puts by a factor of ${gain(slow).toFixed(1)}, and on this disk by a factor of ${gain(here).toFixed(1)}.`,
  }
}
