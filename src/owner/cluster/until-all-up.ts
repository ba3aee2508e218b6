// The last step of opening a cluster. Until every node knows that all others are up, requests could be
// refused unnecessarily.

import { RingspunError } from '../../base/errors.js'
import { type Clock, sleep } from '../../base/retry.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { NodesChanged } from '../../core/protocol/nodes.js'
import type { StatusTable } from '../../runtime/shared/status-table.js'
import { threadClock } from '../../runtime/threads/clock.js'
import type { DataDirectory } from '../../storage/data-directory.js'

const waitMsMax: Millis = 120_000
const running: ReadonlySet<string | undefined> = new Set(['up', 'slow', 'full'])

export interface StartingCluster {
  readonly nodes: () => readonly NodeId[]
  /** The node states that the supervisor has last announced. */
  readonly view: () => NodesChanged | undefined
  readonly status: Pick<StatusTable, 'counter'>
  readonly directory: Pick<DataDirectory, 'loss'> | undefined
}

/** A node may exit after it has started. This waits for its restart, unless that cannot succeed. */
export async function untilAllUp(cluster: StartingCluster, clock: Clock = threadClock): Promise<void> {
  const deadline = clock.now() + waitMsMax
  // The first view in which all nodes run. On a busy machine, slow nodes cause new views all the time.
  let wanted: number | undefined
  for (;;) {
    const view = cluster.view()
    const nodes = cluster.nodes()
    const stateOf = (node: NodeId) => view?.nodes.find((each) => each.node === node)?.state
    const down = nodes.find((node) => !running.has(stateOf(node)))
    wanted = down === undefined ? (wanted ?? view?.version) : undefined
    const late = down ?? nodes.find((node) => cluster.status.counter(node, 'view') < (wanted ?? 0))
    if (late === undefined) return
    const failed = nodes.find((node) => stateOf(node) === 'failed')
    const hasExited = failed !== undefined || nodes.some((node) => stateOf(node) === 'down')
    const loss = hasExited ? await cluster.directory?.loss() : undefined
    if (loss !== undefined) throw loss
    if (failed !== undefined) throw nodeFailed(failed, 'exited repeatedly during startup')
    if (clock.now() > deadline)
      throw nodeFailed(
        late,
        `was not ready within ${waitMsMax / 1000} seconds; the machine may be overloaded`,
      )
    // Sleep between polls, because the nodes need the CPUs.
    await sleep(clock, 1)
  }
}

function nodeFailed(node: NodeId, reason: string): RingspunError {
  return new RingspunError('node-failed', `node ${node} ${reason}`, { node })
}
