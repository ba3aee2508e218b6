// `ringspun load --scale`: measures a cluster on this machine, and estimates its throughput on more cores.
// Core counts that are smaller than this machine's are measured as well.

import { availableParallelism } from 'node:os'
import type { ClusterStatus } from '../../client/api/reports.js'
import { runLoad } from '../../lab/load/load.js'
import { checkLoadOptions, type LoadOptions, type Phase } from '../../lab/load/options.js'
import type { LoadReport, Row } from '../../lab/load/report.js'
import { type Costs, type Division, divide, type Prediction, predict } from '../../lab/load/scale.js'
import { parseClusterUrl } from '../../lab/load/targets/in-process.js'
import { openOwnCluster } from '../../lab/load/targets/own-cluster.js'
import { UsageError } from '../terminal/arguments.js'
import { print, printJson } from '../terminal/output.js'
import { table } from '../terminal/table.js'
import { LoadProgress, perSecond } from './load-progress.js'
import { exitCodeOf, problemLines } from './load-report.js'

const sizes = [4, 16, 64]

interface Measurement {
  readonly cores: number
  readonly division: Division
  readonly report: LoadReport
  readonly costs: Costs
  /** The number of replicas that the nodes stored or sent per operation. */
  readonly copies: number
}

export async function showScale(
  targets: readonly string[],
  options: Omit<LoadOptions, 'target'>,
  isJson: boolean,
): Promise<number> {
  const [target = 'cluster:'] = targets
  if (targets.length > 1 || !target.startsWith('cluster:')) {
    throw new UsageError('--scale needs a single in-process cluster: use --target cluster:, or omit --target')
  }
  if (options.arrivals !== undefined)
    throw new UsageError('--scale finds the highest throughput: omit --rate')
  const cores = availableParallelism()
  const measured = [await measure(target, options, cores, undefined, isJson)]
  const [{ costs, copies }] = measured as [Measurement]
  for (const size of sizes) {
    if (size < cores && !options.signal?.aborted)
      measured.push(await measure(target, options, size, divide(size, costs), isJson))
  }
  if (options.signal?.aborted) return 130
  // This machine's core count is included, so that the estimate can be compared with a measurement.
  const calculated = [...new Set([cores, ...sizes])]
    .sort((a, b) => a - b)
    .map((size) => ({ cores: size, ...predict(size, costs) }))
  if (isJson) {
    printJson({
      costs,
      copies,
      measured: measured.map(({ cores, division, report }) => ({ cores, ...division, report })),
      calculated,
    })
  } else print(render(measured, calculated))
  return exitCodeOf(measured.map(({ report }) => report))
}

async function measure(
  target: string,
  options: Omit<LoadOptions, 'target'>,
  cores: number,
  division: Division | undefined,
  isQuiet: boolean,
): Promise<Measurement> {
  const { client, hasDefaultWarmUp } = checkLoadOptions({ ...options, target })
  const cluster = await openOwnCluster({
    ...parseClusterUrl(target),
    ...(division && { nodes: division.nodes }),
  })
  const threads = division?.clients ?? options.threads ?? 1
  const progress = new LoadProgress([target], client, isQuiet)
  // The node counters need a sample from the warm-up.
  const warmUp = !hasDefaultWarmUp && client.warmUpMs < 1000 && { warmUpSeconds: 1 }
  try {
    // The node counters are sampled per row, which excludes the preparation and the verification after the
    // run.
    let before: readonly number[] = []
    let after: readonly number[] = []
    const onRow = (row: Row) => {
      progress.show(0, row)
      after = workOf(cluster.status())
      if (row.second < 0) before = after
    }
    // The default warm-up deletes its keys after its last row.
    const onPhase = (phase: Phase) => {
      if (phase === 'measure') before = workOf(cluster.status())
    }
    const { bucket } = client
    const report = await runLoad({ ...options, ...warmUp, bucket, target: cluster, threads, onRow, onPhase })
    const work = after.map((count, at) => Math.max(0, count - (before[at] ?? 0)))
    const sum = work.reduce((total, each) => total + each, 0)
    const { process: all, clients = Number.NaN } = report.processor
    return {
      cores,
      division: { clients: threads, nodes: work.length },
      report,
      costs: {
        client: clients,
        nodes: Math.max(0, all - clients),
        imbalance: sum === 0 ? 1 : (Math.max(...work) * work.length) / sum,
      },
      copies: sum / report.operations,
    }
  } finally {
    progress.end()
    await cluster.close()
  }
}

/** Returns the number of requests that each node has handled. */
function workOf({ nodes }: ClusterStatus): number[] {
  return nodes.map(({ puts, gets, replications }) => puts + gets + replications)
}

function render(
  measured: readonly Measurement[],
  calculated: readonly ({ readonly cores: number } & Prediction)[],
): string[] {
  const [{ costs, copies }] = measured as [Measurement]
  const rows = calculated.map(({ cores, perSecond: rate }) => {
    const own = measured.find((each) => each.cores === cores)
    const { clients, nodes } = own?.division ?? { clients: '-', nodes: '-' }
    const found = own === undefined ? 'not measured' : perSecond(own.report.perSecond)
    return [String(cores), String(clients), String(nodes), found, perSecond(rate)]
  })
  return [
    ...table(['CORES', 'CLIENT THREADS', 'NODES', 'MEASURED', 'UPPER BOUND'], rows),
    '',
    `measured here: each operation takes ${costs.client.toFixed(1)} µs of CPU time in client threads and ` +
      `${costs.nodes.toFixed(1)} µs in nodes,`,
    `and involves ${copies.toFixed(2)} replicas; the busiest node has ${costs.imbalance.toFixed(2)} times the mean load`,
    'the upper bound is calculated, and ignores contention for memory, disk and CPU caches',
    "to choose a number of nodes, measure on the real machine: --target 'cluster:?nodes=N'",
    ...measured.flatMap(({ report }) => problemLines(report)),
  ]
}
