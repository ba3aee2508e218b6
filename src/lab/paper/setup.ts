// The setup that the lessons share: a temporary cluster, its workloads and an emulated slow disk.

import { randomBelow } from '../../base/random.js'
import type { ClusterOptions } from '../../client/api/api.js'
import type { LocalCluster } from '../../owner/cluster/cluster.js'
import { openCluster } from '../../owner/cluster/open-cluster.js'
import type { Experiment } from '../../runtime/threads/node-task.js'
import type { Fault } from '../../storage/faulty-store.js'
import type { WorkloadKind } from '../load/workload.js'
import type { Laboratory } from './lesson.js'

const MiB = 1024 * 1024
export const value = Buffer.alloc(100, 'x')
const keyOf = (index: number): string => `key${index}`

/** Opens a cluster, passes it to `use`, and closes it. Discards the log to keep the progress line intact. */
export async function withCluster<T>(
  laboratory: Laboratory,
  use: (cluster: LocalCluster) => Promise<T>,
  options: ClusterOptions = {},
  experiment?: Experiment,
): Promise<T> {
  laboratory.signal.throwIfAborted()
  const usual = { nodes: 3, conflicts: 'siblings', memory: 64 * MiB, log: () => {} } as const
  const given = { dir: laboratory.directory(), ...usual, ...options }
  const cluster = await openCluster(given, experiment)
  try {
    return await use(cluster)
  } finally {
    await cluster.close()
  }
}

/** Creates a workload with 100-byte values and uniformly distributed keys. */
function requests(about: string, reads: number): WorkloadKind {
  return {
    about,
    make: ({ random, keys }) => ({
      marks: true,
      initial: (index) => ({ key: keyOf(index), value }),
      draw: () => {
        const key = keyOf(randomBelow(random, keys))
        return random() < reads ? { type: 'get', key } : { type: 'put', key, value }
      },
    }),
  }
}

export const gets = requests('reads', 1)
export const puts = requests('writes', 0)
export const getsAndPuts = requests('half reads, half writes', 0.5)

/** Yields to the event loop during a long computation, so that the process can react to Ctrl+C. */
export async function pause(signal: AbortSignal): Promise<void> {
  await new Promise((resolve) => setImmediate(resolve))
  signal.throwIfAborted()
}

/** A spinning disk, at times busy with other work. A batch or read takes 10 ms on average, 31 ms at most. */
export const diskOf2007: readonly Fault[] = (['commit', 'read'] as const).flatMap((call) => [
  { type: 'delay', call, when: { chance: 1 }, delay: 5 },
  { type: 'delay', call, when: { chance: 0.5 }, delay: 6 },
  { type: 'delay', call, when: { chance: 0.1 }, delay: 20 },
])
