// Figure 5: compares the p99.9 latency of puts that wait for no disk (dw = 0), for one replica's disk (dw =
// 1, the default), and for the disks of all w replicas. It runs on this machine's disk, and on a simulated
// disk from 2007, on which every batch waits for a seek.

import { type Compared, type Finding, type Laboratory, type Lesson, qualified } from '../lesson.js'
import { decided } from '../pauses.js'
import { type RecordedRun, recordByTurns } from '../recorded-runs.js'
import { line } from '../series.js'
import { diskOf2007, puts, withCluster } from '../setup.js'
import { p999Of, typicalP999 } from '../statistics.js'
import { judged } from '../trouble.js'
import { leadInSeconds, warmUp } from '../warm-up.js'

const putsPerSecond = 1_000
const keys = 2_000
const w = 2
/**
 * The measuring time of each setting. A pause delays all puts that arrive during it, so it can set the p99.9
 * only if it lasts a thousandth of this time. The verdict rests on the 2007 disk.
 */
const wholeSeconds = { here: 42, slow: 90 } as const

interface Disk {
  readonly buffered: RecordedRun
  readonly oneDurable: RecordedRun
  readonly through: RecordedRun
}

export const figure5: Lesson = {
  id: 'fig-5',
  section: '6.1',
  title: 'The object buffer',
  question: 'How much faster are writes that are acknowledged from memory?',
  method: 'measured on this machine',
  seconds: { quick: 42, whole: 480 },
  run: async (laboratory) => {
    const here = await measure(laboratory, false)
    const slow = await measure(laboratory, true)
    const reports = [here, slow].flatMap(({ buffered, oneDurable, through }) =>
      [buffered, oneDurable, through].map(({ report }) => report),
    )
    return judged(findingOf(here, slow), reports)
  },
}

function measure(laboratory: Laboratory, isSlow: boolean): Promise<Disk> {
  const { isQuick, seed, signal } = laboratory
  const experiment = isSlow ? { disk: diskOf2007 } : undefined
  return withCluster(
    laboratory,
    async (target) => {
      const seconds = isQuick ? 5 : wholeSeconds[isSlow ? 'slow' : 'here']
      const warmUpSeconds = leadInSeconds(laboratory)
      const shared = { target, workload: puts, arrivals: putsPerSecond, seconds, warmUpSeconds }
      // Buffered and durable puts run different code. Those with dw = 1 run parts of both.
      for (const dw of [0, w]) await warmUp(laboratory, target, puts, { w, dw })
      const [buffered, oneDurable, through] = await recordByTurns(
        [0, 1, w].map((dw) => ({ ...shared, keys, bucket: { w, dw }, seed, signal })),
      )
      return { buffered, oneDurable, through } as Disk
    },
    {},
    experiment,
  )
}

/** The latencies in milliseconds are read from the paper's figure. */
const inPaper = { through: [100, 190], buffered: [35, 70], speedup: 5 } as const

/** Returns the factor by which the buffer lowers the p99.9 of all puts, compared with a durable setting. */
function speedup(disk: Disk, over: 'through' | 'oneDurable'): number {
  return disk[over].all.p999 / disk.buffered.all.p999
}

function allPuts(disk: Disk, diskName: string, paper?: typeof inPaper): Compared[] {
  const latencies = (dw: number, run: RecordedRun, range?: Compared['paper']): Compared[] => {
    const { p999, slowest } = run.all
    return [
      { name: `p99.9 of all puts, dw = ${dw}, ${diskName}`, unit: 'ms', paper: range, ours: p999 },
      { name: `slowest put, dw = ${dw}, ${diskName}`, unit: 'ms', ours: slowest },
    ]
  }
  return [
    ...latencies(w, disk.through, paper?.through),
    ...latencies(1, disk.oneDurable),
    ...latencies(0, disk.buffered, paper?.buffered),
    {
      name: `p99.9 with dw = ${w} / dw = 0, ${diskName}`,
      unit: 'times',
      paper: paper?.speedup,
      ours: speedup(disk, 'through'),
    },
    { name: `p99.9 with dw = 1 / dw = 0, ${diskName}`, unit: 'times', ours: speedup(disk, 'oneDurable') },
  ]
}

function medianSeconds(here: Disk, slow: Disk): Compared[] {
  const p999 = ({ report }: RecordedRun) => typicalP999(report)
  const gain = (disk: Disk) => p999(disk.through) / p999(disk.buffered)
  return qualified('median second', [
    {
      name: 'p99.9, write-through, 2007 disk',
      unit: 'ms',
      paper: inPaper.through,
      ours: p999(slow.through),
    },
    { name: 'p99.9, buffered, 2007 disk', unit: 'ms', paper: inPaper.buffered, ours: p999(slow.buffered) },
    { name: 'speedup, 2007 disk', unit: 'times', paper: inPaper.speedup, ours: gain(slow) },
    { name: 'p99.9, write-through, this disk', unit: 'ms', ours: p999(here.through) },
    { name: 'p99.9, buffered, this disk', unit: 'ms', ours: p999(here.buffered) },
    { name: 'speedup, this disk', unit: 'times', ours: gain(here) },
  ])
}

function findingOf(here: Disk, slow: Disk): Finding {
  const bySecond = ({ report }: RecordedRun) => report.rows.map((row) => [row.second, p999Of(row)] as const)
  const factors = (over: 'through' | 'oneDurable') =>
    `${speedup(slow, over).toFixed(1)} on a 2007 disk, and ${speedup(here, over).toFixed(1)} on this disk`
  return {
    compared: [
      ...medianSeconds(here, slow),
      ...allPuts(slow, '2007 disk', inPaper),
      ...allPuts(here, 'this disk'),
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
          line('dw = 1, 2007 disk', 5, bySecond(slow.oneDurable)),
          line('dw = 1, this disk', 6, bySecond(here.oneDurable)),
        ],
      },
    ],
    settings: {
      'puts per second': putsPerSecond,
      buffered: `dw = 0, w = ${w}`,
      'write-through': `dw = ${w}, w = ${w}`,
      '2007 disk': 'each batch and read takes 10 ms longer on average, and one in ten at least 25 ms longer',
    },
    ...decided(
      [slow.through, slow.buffered],
      (of) => of(slow.through).p999 / of(slow.buffered).p999 >= inPaper.speedup,
      `Compared with dw = ${w}, the buffer improves the p99.9 latency of all puts by a factor of ${factors('through')}. Compared with the default, dw = 1, the factor is ${factors('oneDurable')}.`,
    ),
  }
}
