// Reports the corrupt stores that cannot be repaired for now, because the disk is full or the cluster is
// closing. store-repairs.ts repairs the others.

import type { NodeId } from '../../base/units.js'
import { isCorruption } from '../../storage/store.js'
import type { Trees } from '../commit/trees.js'
import type { StatusTable } from '../shared/status-table.js'

/** Whether the other nodes are up and complete, and replicate all of this node's objects. */
function isRedundant(status: StatusTable, node: NodeId, nodes: readonly NodeId[]): boolean {
  if (nodes.length === 1 || status.counter(node, 'alone') > 0) return false
  return nodes.every((other) => other === node || (status.state(other) === 'up' && status.isComplete(other)))
}

/**
 * Reports corrupt stores that were not replaced. Each reason is reported once, because a node hits the same
 * corruption repeatedly.
 */
export class CorruptionReports {
  private readonly reported = new Map<NodeId, string>()

  constructor(
    private readonly status: StatusTable,
    private readonly report: (node: NodeId, reason: string) => void,
  ) {}

  /**
   * Returns the errors with which a shutdown fails. A single corrupt store is only reported if the other
   * nodes have saved all its objects, because it is replaced after the next start and nothing is lost.
   */
  afterShutdown(failures: ReadonlyMap<NodeId, Error>, nodes: readonly NodeId[]): Error[] {
    for (const [node, error] of failures) {
      if (failures.size > 1 || !isCorruption(error) || !isRedundant(this.status, node, nodes))
        return [...failures.values()]
      this.reportKept(node, `the cluster was closing, and the other nodes have its data: ${error.message}`)
    }
    return []
  }

  reportKept(node: NodeId, reason: string): void {
    if (this.reported.get(node) === reason) return
    this.reported.set(node, reason)
    this.report(node, reason)
  }

  /** Call this when the node's store has been replaced. */
  forget(node: NodeId): void {
    this.reported.delete(node)
  }
}

/** Records in the status table how many partitions have objects that exist on no other node. */
export function notePartitionsAlone(status: StatusTable, node: NodeId, trees: Trees): void {
  let alone = 0
  for (let partition = 0; partition < trees.partitions; partition++) if (trees.holds(partition, 1, 1)) alone++
  status.setCounter(node, 'alone', alone)
}
