// Computes the latency, staleness and availability of every combination of n, r, w and dw on this machine
// (Dynamo 6). A temporary cluster is measured for a few seconds with some settings, and the other settings
// are predicted from those.

import { availableParallelism } from 'node:os'
import type { Millis } from '../../base/units.js'
import type { Conflicts } from '../../core/versions/object.js'
import { now } from '../../runtime/threads/clock.js'
import { rotated } from '../load/rotation.js'
import { needsMoreWarmUp } from '../load/warm-up.js'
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
  type WriteSetting,
} from './predict.js'
import { replicaCountsOf, type Setting, type Survived, settingsOf, survivedBy } from './settings.js'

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
  /** The limit for the warm-up before the measurement, which ends earlier if the throughput is steady. */
  readonly warmUpMsMax?: Millis | undefined
  /** Called with the completed fraction, from 0 to 1. */
  readonly progress?: ((done: number) => void) | undefined
}

/** Measurements per setting. The settings alternate, because other programs may load the machine. */
export const rounds = 3

/** The longest pass of the warm-up through all settings. */
const warmUpPassMs: Millis = 1_000

/** Opens a cluster, measures it and closes it. */
export async function quorumMatrix(options: MatrixOptions): Promise<QuorumMatrix> {
  const { dir, nodes, conflicts = 'last-write-wins' } = options
  const cluster = await MeasuredCluster.open(dir, nodes, conflicts)
  try {
    const samples = new MatrixSamples(cluster)
    await samples.measureAll(options)
    return samples.matrix(readAfterMs)
  } finally {
    await cluster.close()
  }
}

/** The requests that have been measured so far, from which the matrix is computed. */
export class MatrixSamples {
  private readonly measured: (WriteSetting & { readonly puts: PutTiming[] })[] = []
  /** The latencies of the gets, indexed by n - 1 and r - 1. */
  private readonly gets: Millis[][][]
  private failures = 0

  constructor(private readonly cluster: MeasuredCluster) {
    this.gets = replicaCountsOf(cluster.nodes).map((n) => Array.from({ length: n }, () => []))
  }

  /** Warms the cluster up, and measures the settings from which all others can be predicted. */
  async measureAll({
    durationMs,
    warmUpMsMax = 0,
    progress,
  }: Omit<MatrixOptions, 'dir' | 'nodes'>): Promise<void> {
    const replicaCounts = replicaCountsOf(this.cluster.nodes)
    for (const n of replicaCounts) await this.cluster.prepare(n)
    const chosen = settingsToMeasure(replicaCounts, this.cluster.conflicts)
    await this.warmUp(chosen, warmUpMsMax, () => progress?.(0))
    const order = Array.from({ length: rounds }, (_, round) =>
      rotated(chosen, Math.floor((round * chosen.length) / rounds)),
    ).flat()
    for (const [done, setting] of order.entries()) {
      await this.measure(setting, durationMs / order.length)
      progress?.((done + 1) / order.length)
    }
  }

  private async warmUp(settings: readonly WriteSetting[], msMax: Millis, onStep: () => void): Promise<void> {
    const startedAt = now()
    const ms = Math.min(warmUpPassMs, msMax) / settings.length
    const rates: number[] = []
    while (now() - startedAt < msMax && needsMoreWarmUp(rates, (now() - startedAt) / 1000)) {
      let puts = 0
      for (const setting of settings) {
        onStep()
        puts += (await this.cluster.measure(withOverlappingReads(setting), ms)).puts.size
      }
      rates.push(puts)
    }
  }

  /** Adds requests with one setting. Its row is then measured, even if it was predicted before. */
  async measure({ n, w, dw }: WriteSetting, ms: Millis): Promise<void> {
    const { puts, gets, failures } = await this.cluster.measure(withOverlappingReads({ n, w, dw }), ms)
    let own = this.measured.find((each) => each.n === n && each.w === w && each.dw === dw)
    if (own === undefined) {
      own = { n, w, dw, puts: [] }
      this.measured.push(own)
    }
    for (const put of puts.values()) own.puts.push(put)
    for (const [at, some] of gets.entries()) for (const each of some) this.gets[n - 1]?.[at]?.push(each)
    this.failures += failures
  }

  /** `staleAfterMs` has the times after an acknowledgement for which staleness is predicted. */
  matrix(staleAfterMs: readonly Millis[]): QuorumMatrix {
    const { measured, gets, failures } = this
    const { nodes, conflicts, warnings } = this.cluster
    return {
      nodes,
      cores: availableParallelism(),
      conflicts,
      staleAfterMs,
      puts: measured.reduce((sum, { puts }) => sum + puts.length, 0),
      gets: gets.flat().reduce((sum, some) => sum + some.length, 0),
      failures,
      warnings,
      oneWay: oneWayOf(measured),
      rows: rowsOf(nodes, measured, gets, staleAfterMs, conflicts),
    }
  }
}

function withOverlappingReads({ n, w, dw }: WriteSetting): Setting {
  return { n, r: n - w + 1, w, dw }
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
  const reads = gets.map((byR) => byR.map((some) => latenciesOf(some)))
  const known = new Map<string, { puts: readonly PutTiming[]; isMeasured: boolean; writes: Latencies }>()
  return settingsOf(nodes).map((setting) => {
    const { n, r, w, dw } = setting
    const name = `${n} ${w} ${dw}`
    let written = known.get(name)
    if (written === undefined) {
      const predicted = putsWith(setting, measured, conflicts)
      const times = predicted.puts.map(({ acknowledged }) => acknowledged)
      written = { ...predicted, writes: latenciesOf(times, predicted.count) }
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
