// Decides whether a node with a corrupt store gets an empty one, which the other nodes then fill. The store
// is kept while another node is down or catching up, and while this node has objects that exist nowhere else,
// since it can still read most of them. This applies to stores that can be opened. storage/missing-store.ts
// covers the others.

import type { NodeId, Partition } from '../../base/units.js'
import type { RingJson } from '../../core/ring/ring.js'
import { isCorruption } from '../../storage/store.js'
import type { DispatcherPorts } from '../ports.js'
import type { StatusTable } from '../shared/status-table.js'

/** Returns the reason why a node's corrupt store cannot be replaced now, or undefined if it can. */
export function obstacleToNewStore(
  status: StatusTable,
  node: NodeId,
  nodes: Iterable<NodeId>,
): string | undefined {
  if (status.counter(node, 'alone') > 0) return 'the node has objects that are on no other node'
  for (const other of nodes) {
    if (other === node) continue
    if (status.state(other) !== 'up')
      return `node ${other}, which is needed to fill an empty store, is not up`
    if (!status.isComplete(other))
      return `node ${other}, which is needed to fill an empty store, is catching up itself`
  }
  return undefined
}

/**
 * Reports corrupt stores that were not replaced. Each reason is reported once, because a node hits the same
 * corruption repeatedly.
 */
export class CorruptionReports {
  private readonly status: StatusTable
  private readonly report: (node: NodeId, reason: string) => void
  /** How many times each node had encountered corruption as of the last check. */
  private readonly lastCounts = new Map<NodeId, number>()
  private readonly reported = new Map<NodeId, string>()

  constructor(status: StatusTable, report: (node: NodeId, reason: string) => void) {
    this.status = status
    this.report = report
  }

  /** Reports a running node that has encountered corruption since the last check. */
  check(node: NodeId, nodes: Iterable<NodeId>): void {
    const count = this.status.counter(node, 'damagesMet')
    if (count === (this.lastCounts.get(node) ?? 0)) return
    this.lastCounts.set(node, count)
    const reason = obstacleToNewStore(this.status, node, nodes)
    if (reason !== undefined) this.reportKept(node, reason)
  }

  /**
   * Returns the errors with which a shutdown fails. A single corrupt store is only reported if the other
   * nodes have saved all its objects, because it is replaced after the next start and nothing is lost.
   */
  afterShutdown(failures: ReadonlyMap<NodeId, Error>, nodes: readonly NodeId[]): Error[] {
    for (const [node, error] of failures) {
      const isRedundant = nodes.length > 1 && obstacleToNewStore(this.status, node, nodes) === undefined
      if (failures.size > 1 || !isCorruption(error) || !isRedundant) return [...failures.values()]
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

interface HeldObjects {
  holds(partition: Partition, replicasMin: number, replicasMax: number): boolean
}

/** Records in the status table how many partitions have objects that exist on no other node. */
export function notePartitionsAlone(
  status: StatusTable,
  node: NodeId,
  ring: RingJson,
  held: HeldObjects,
): void {
  let alone = 0
  for (let partition = 0; partition < ring.partitions; partition++) if (held.holds(partition, 1, 1)) alone++
  status.setCounter(node, 'alone', alone)
}

/**
 * Returns the handlers that the dispatcher calls when its store fails or is corrupt. A failure ends this
 * incarnation. Corruption ends it only if the next incarnation can get an empty store. Both handlers first
 * record in the status table whether the node has objects that exist nowhere else.
 */
export function storeFailures(
  status: StatusTable,
  node: NodeId,
  ring: RingJson,
  held: HeldObjects,
  fail: (error: Error) => void,
): Required<Pick<DispatcherPorts, 'fatal' | 'corruptionFound'>> {
  return {
    fatal: (error) => {
      notePartitionsAlone(status, node, ring, held)
      fail(error)
    },
    corruptionFound: (error) => {
      notePartitionsAlone(status, node, ring, held)
      if (obstacleToNewStore(status, node, ring.nodes) === undefined) fail(error)
      else status.setCounter(node, 'damagesMet', status.counter(node, 'damagesMet') + 1)
    },
  }
}
