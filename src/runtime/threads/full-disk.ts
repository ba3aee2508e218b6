// Keeps a node running while its disk is full. The node serves reads, because its memory and rows are
// complete, and refuses writes, because its journal has failed. Once the disk has space again, the node
// exits, and its next incarnation logs the unflushed objects in memory. Nodes that share a disk restart one
// at a time, so that the others keep serving.

import { sleep } from '../../base/retry.js'
import type { Millis, NodeId, Partition } from '../../base/units.js'
import type { RingJson } from '../../core/ring/ring.js'
import { hasDiskSpace } from '../../storage/directories.js'
import { isCorruption } from '../../storage/store.js'
import type { DispatcherPorts } from '../ports.js'
import type { StatusTable, ThreadState } from '../shared/status-table.js'
import { clearInterval, setInterval, threadClock } from './clock.js'

const checkEveryMs: Millis = 1_000
/**
 * The delay between announcing an exit and exiting. If two nodes announce at once, at least one sees the
 * other.
 */
const announceMs: Millis = 20
/** The space that a new incarnation needs besides the unflushed objects: one log file and a few rows. */
const roomBytesMin = 16 * 1024 * 1024
/** The states of nodes that will be serving again soon. */
const restarting: readonly ThreadState[] = ['dead', 'starting']

/** Values of the `full` counter. 0 means that the disk is not full. */
const waitsForRoom = 1
const isAboutToEnd = 2

export function hasFullDisk(status: StatusTable, node: NodeId): boolean {
  return status.counter(node, 'full') > 0
}

interface FullNode {
  readonly node: NodeId
  readonly nodes: readonly NodeId[]
  readonly dir: string
  readonly unflushedBytes: () => number
}

/** Calls `onRoom` once the disk has space and it is this node's turn to exit. Returns a cancel function. */
export function awaitRoom(status: StatusTable, full: FullNode, onRoom: () => void): () => void {
  const { node, nodes, dir } = full
  const announce = (value: number) => status.setCounter(node, 'full', value)
  const noneIsRestarting = (others: readonly NodeId[]) =>
    others.every((other) => {
      const state = status.state(other)
      const isEnding = status.counter(other, 'full') === isAboutToEnd && state !== 'failed'
      return other === node || (!isEnding && !restarting.includes(state))
    })
  let isChecking = false
  const check = async () => {
    if (isChecking || !noneIsRestarting(nodes)) return
    isChecking = true
    if ((await hasDiskSpace(dir, roomBytesMin + full.unflushedBytes())) && noneIsRestarting(nodes)) {
      announce(isAboutToEnd)
      await sleep(threadClock, announceMs)
      // The node with the lower number goes first.
      if (noneIsRestarting(nodes.filter((other) => other < node))) return onRoom()
      announce(waitsForRoom)
    }
    isChecking = false
  }
  announce(waitsForRoom)
  const timer = setInterval(() => void check(), checkEveryMs)
  return () => clearInterval(timer)
}

// Decides whether a node with a corrupt store gets an empty one, which the other nodes then fill. The store
// is kept while another node is down or catching up, and while this node has objects that exist nowhere else,
// since it can still read most of them. This applies to stores that can be opened. storage/missing-store.ts
// covers the others.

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
  holds(partition: Partition, copiesMin: number, copiesMax: number): boolean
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
