// Computes the latency, staleness and availability of every combination of n, r, w and dw on this machine
// (Dynamo 6). A temporary cluster is measured for a few seconds with some settings, and the other settings
// are predicted from those.

import { availableParallelism } from 'node:os'
import type { Millis } from '../../base/units.js'
import type { Conflicts } from '../../core/versions/object.js'
import { type Latencies, latenciesOf } from './latencies.js'
import { MeasuredCluster, readAfterMs } from './measured-cluster.js'
import {
  inOrder,
  type MeasuredPuts,
  missedTimes,
  type PutTiming,
  putsWith,
  settingsToMeasure,
  shareAbove,
} from './predict.js'
import { copiesOf, type Setting, type Survived, settingsOf, survivedBy } from './settings.js'

export interface MatrixRow extends Setting {
  readonly reads: Latencies
  readonly writes: Latencies
  /** Whether puts with this n, w and dw were measured, as reads always are. If not, `writes` is predicted. */
  readonly isMeasured: boolean
  /**
   * The predicted fraction of reads that miss a write, from 0 to 1, for each delay after the acknowledgement
   * in `staleAfterMs`.
   */
  readonly stale: readonly number[]
  /** How many nodes may be down. */
  readonly survived: Survived
}

/** The one-way delays of direct puts, sent by the gateway to all replicas. Shared-memory reads have none. */
interface OneWay {
  /** The time from the start of the put until a replica has stored it. */
  readonly write: Latencies
  /** The time from storing the put until the client has the acknowledgement. */
  readonly acknowledge: Latencies
}

export interface QuorumMatrix {
  readonly nodes: number
  readonly cores: number
  readonly conflicts: Conflicts
  readonly staleAfterMs: readonly Millis[]
  /** The numbers of measured puts and gets, and of failed requests. */
  readonly puts: number
  readonly gets: number
  readonly failures: number
  /** The cluster's warnings, for example that a node was blocked because the machine is busy. */
  readonly warnings: readonly string[]
  readonly oneWay: OneWay
  /** One row for every setting with up to five replicas. */
  readonly rows: readonly MatrixRow[]
}

export interface MatrixOptions {
  /** A directory on the disk to measure. It must be empty or not exist. The caller deletes it afterwards. */
  readonly dir: string
  readonly nodes: number
  /** The conflict mode. The default is 'last-write-wins'. */
  readonly conflicts?: Conflicts | undefined
  /** The total measuring time in milliseconds. */
  readonly durationMs: Millis
  /** Called with the completed fraction, from 0 to 1. */
  readonly progress?: ((done: number) => void) | undefined
}

/** Measurements per setting. The settings alternate, because other programs may load the machine. */
export const rounds = 3

/** Opens a cluster, measures it and closes it. */
export async function quorumMatrix(options: MatrixOptions): Promise<QuorumMatrix> {
  const { dir, nodes, conflicts = 'last-write-wins' } = options
  const cluster = await MeasuredCluster.open(dir, nodes, conflicts)
  try {
    return await measureMatrix(cluster, options, readAfterMs)
  } finally {
    await cluster.close()
  }
}

/** `staleAfterMs` has the times after an acknowledgement for which staleness is predicted. */
export async function measureMatrix(
  cluster: MeasuredCluster,
  { durationMs, progress }: Pick<MatrixOptions, 'durationMs' | 'progress'>,
  staleAfterMs: readonly Millis[],
): Promise<QuorumMatrix> {
  const { nodes, conflicts, warnings } = cluster
  const copies = copiesOf(nodes)
  for (const n of copies) await cluster.prepare(n)
  const chosen = settingsToMeasure(copies, conflicts)
  const puts: PutTiming[][] = chosen.map(() => [])
  const gets = copies.map((n) => Array.from({ length: n }, (): Millis[] => []))
  let failures = 0
  for (let run = 0; run < rounds * chosen.length; run++) {
    const at = run % chosen.length
    const setting = chosen[at] as MeasuredPuts
    const r = setting.n - setting.w + 1
    const measured = await cluster.measure({ ...setting, r }, durationMs / rounds / chosen.length)
    for (const put of measured.puts.values()) puts[at]?.push(put)
    for (const [r, some] of measured.gets.entries()) for (const ms of some) gets[setting.n - 1]?.[r]?.push(ms)
    failures += measured.failures
    progress?.((run + 1) / rounds / chosen.length)
  }
  const measured = chosen.map((setting, at) => ({ ...setting, puts: puts[at] as PutTiming[] }))
  return {
    nodes,
    cores: availableParallelism(),
    conflicts,
    staleAfterMs,
    puts: puts.reduce((sum, some) => sum + some.length, 0),
    gets: gets.flat().reduce((sum, some) => sum + some.length, 0),
    failures,
    warnings,
    oneWay: oneWayOf(measured),
    rows: rowsOf(nodes, measured, gets, staleAfterMs, conflicts),
  }
}

/** A put needs w acknowledgements, so the return trip is measured from the w-th replica to store it. */
function oneWayOf(measured: readonly MeasuredPuts[]): OneWay {
  const plain = measured.filter(({ n, w, dw }) => dw === 0 && (n === 1 || w > 1))
  const back = plain.flatMap(({ w, puts }) =>
    puts.map(({ stored, acknowledged }) => acknowledged - (inOrder(stored)[w - 1] as Millis)),
  )
  return {
    write: latenciesOf(plain.flatMap(({ puts }) => puts.flatMap(({ stored }) => stored))),
    acknowledge: latenciesOf(back),
  }
}

function rowsOf(
  nodes: number,
  measured: readonly MeasuredPuts[],
  gets: readonly (readonly (readonly Millis[])[])[],
  staleAfterMs: readonly Millis[],
  conflicts: Conflicts,
): readonly MatrixRow[] {
  const reads = gets.map((byR) => byR.map(latenciesOf))
  const known = new Map<string, { puts: readonly PutTiming[]; isMeasured: boolean; writes: Latencies }>()
  return settingsOf(nodes).map((setting) => {
    const { n, r, w, dw } = setting
    const name = `${n} ${w} ${dw}`
    let written = known.get(name)
    if (written === undefined) {
      const predicted = putsWith(setting, measured, conflicts)
      written = { ...predicted, writes: latenciesOf(predicted.puts.map(({ acknowledged }) => acknowledged)) }
      known.set(name, written)
    }
    const { puts, isMeasured, writes } = written
    const missed = missedTimes(puts, r)
    return {
      ...setting,
      reads: reads[n - 1]?.[r - 1] as Latencies,
      writes,
      isMeasured,
      stale: staleAfterMs.map((ms) => shareAbove(missed, ms)),
      survived: survivedBy(setting, nodes),
    }
  })
}
