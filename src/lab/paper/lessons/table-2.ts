// Table 2: compares requests that the client coordinates itself with requests that an arbitrary node
// coordinates for it. The two clusters take turns, so that other load on the machine affects both alike.

import { rounded } from '../format.js'
import { type Compared, type Finding, type Lesson, qualified } from '../lesson.js'
import { type Claim, decided } from '../pauses.js'
import { type RecordedRun, recordByTurns } from '../recorded-runs.js'
import { drawable } from '../series.js'
import { gets, getsAndPuts, puts, withCluster } from '../setup.js'
import { typicalMean, typicalP999 } from '../statistics.js'
import { judged } from '../trouble.js'
import { leadInSeconds, warmUp } from '../warm-up.js'

const requestsPerSecond = 2_000
const keys = 2_000

interface Cluster {
  readonly reads: RecordedRun
  readonly writes: RecordedRun
}

export const table2: Lesson = {
  id: 'table-2',
  section: '6.4',
  title: 'Client-driven or server-driven coordination',
  question: 'How much faster are requests when clients know the ring and coordinate them?',
  method: 'measured on this machine',
  seconds: { quick: 24, whole: 290 },
  run: (laboratory) =>
    withCluster(laboratory, (client) =>
      withCluster(
        laboratory,
        async (server) => {
          const { isQuick, seed, signal } = laboratory
          const seconds = isQuick ? 4 : 60
          const shared = {
            arrivals: requestsPerSecond,
            seconds,
            warmUpSeconds: leadInSeconds(laboratory),
            keys,
            seed,
            signal,
          }
          for (const target of [client, server]) await warmUp(laboratory, target, getsAndPuts)
          const runs = await recordByTurns(
            [client, server].flatMap((target) =>
              [gets, puts].map((workload) => ({ ...shared, target, workload })),
            ),
          )
          const of = (first: number): Cluster => ({
            reads: runs[first] as RecordedRun,
            writes: runs[first + 1] as RecordedRun,
          })
          return judged(
            findingOf({ client: of(0), server: of(2) }),
            runs.map(({ report }) => report),
          )
        },
        { routing: 'server' },
      ),
    ),
}

const metrics = [
  { name: 'mean', kind: 'reads', field: 'mean', paper: { client: 1.55, server: 3.9 } },
  { name: 'mean', kind: 'writes', field: 'mean', paper: { client: 1.9, server: 4.02 } },
  { name: 'p99.9', kind: 'reads', field: 'p999', paper: { client: 30.4, server: 68.9 } },
  { name: 'p99.9', kind: 'writes', field: 'p999', paper: { client: 30.4, server: 68.5 } },
] as const

type Routing = 'client' | 'server'

function comparedOf(found: Readonly<Record<Routing, Cluster>>): Compared[] {
  const pair = (
    name: string,
    kind: keyof Cluster,
    of: (run: RecordedRun) => number,
    paper?: Record<Routing, number>,
  ): Compared[] =>
    (['server', 'client'] as const).map((routing) => ({
      name: `${name}, ${routing}-driven`,
      unit: 'ms',
      paper: paper?.[routing],
      ours: of(found[routing][kind]),
    }))
  const typical = { mean: typicalMean, p999: typicalP999 }
  return [
    ...metrics.flatMap(({ name, kind, field, paper }) =>
      qualified(
        'median second',
        pair(`${name} of ${kind}`, kind, ({ report }) => typical[field](report), paper),
      ),
    ),
    ...metrics.flatMap(({ name, kind, field, paper }) =>
      pair(`${name} of all ${kind}`, kind, ({ all }) => all[field], paper),
    ),
    ...pair('slowest read', 'reads', ({ all }) => all.slowest),
    ...pair('slowest write', 'writes', ({ all }) => all.slowest),
  ]
}

function findingOf(found: Readonly<Record<Routing, Cluster>>): Finding {
  const ours = (routing: Routing, { kind, field }: (typeof metrics)[number]) =>
    found[routing][kind].all[field]
  const lower = metrics.filter((metric) => ours('client', metric) < ours('server', metric))
  const bars = (routing: Routing, colour: number) => ({
    name: `${routing}-driven`,
    as: 'bars' as const,
    colour,
    points: drawable(metrics.map((metric, at) => [at, ours(routing, metric)])),
  })
  const runs = Object.values(found).flatMap(({ reads, writes }) => [reads, writes])
  const isAlwaysFaster: Claim = (of) =>
    metrics.every(({ kind, field }) => of(found.client[kind])[field] < of(found.server[kind])[field])
  const timesAsLong = (kind: 'reads' | 'writes') =>
    rounded(found.server[kind].all.p999 / found.client[kind].all.p999)
  return {
    compared: comparedOf(found),
    plots: [
      {
        type: 'series',
        title: 'Latencies of client-driven and server-driven coordination',
        x: { title: '', scale: 'names', names: metrics.map(({ name, kind }) => `${name} ${kind}`) },
        y: { title: 'latency (ms)', scale: 'log', min: 0.001 },
        series: [bars('server', 2), bars('client', 1)],
      },
    ],
    settings: {
      'reads or writes per second': requestsPerSecond,
      '(n, r, w)': '(3, 2, 2), one replica on disk before the acknowledgement',
    },
    ...decided(
      runs,
      isAlwaysFaster,
      `Client-driven requests are faster in ${lower.length} of ${metrics.length} metrics. At the p99.9 of all requests, server-driven reads take ${timesAsLong('reads')} times as long, and writes ${timesAsLong('writes')} times.`,
    ),
  }
}
