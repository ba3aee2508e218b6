// Keeps a node running whose disk is full. It answers reads, since its memory and its rows are complete, and refuses writes,
// since its journal has failed. When the disk has room again the node ends, and its next life logs what memory holds
// unflushed. Nodes on one disk do this one after the other, so that the others answer meanwhile.

import type { Millis, NodeId, Partition } from '../../base/units.js'
import type { RingJson } from '../../core/ring/ring.js'
import { hasDiskSpace } from '../../storage/directories.js'
import type { DispatcherPorts } from '../ports.js'
import type { StatusTable, ThreadState } from '../shared/status-table.js'
import { clearInterval, setInterval, setTimeout } from './clock.js'

const checkEveryMs: Millis = 1_000
/** From announcing the end to ending: of two nodes that announce at once, at least one sees the other. */
const announceMs: Millis = 20
/** What a new life needs beside the unflushed objects: a file of the log, and some rows. */
const roomBytesMin = 16 * 1024 * 1024
/** Nodes that will answer again soon. */
const restarting: readonly ThreadState[] = ['dead', 'starting']

/** Values of the counter `full`; 0 means that the disk is not full. */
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

/** Calls `onRoom` when the disk has room and the node may end. The function that it returns stops the waiting. */
export function awaitRoom(status: StatusTable, full: FullNode, onRoom: () => void): () => void {
  const { node, nodes, dir } = full
  const announce = (value: number) => status.setCounter(node, 'full', value)
  const allStay = (others: readonly NodeId[]) =>
    others.every((other) => {
      const state = status.state(other)
      const isEnding = status.counter(other, 'full') === isAboutToEnd && state !== 'failed'
      return other === node || (!isEnding && !restarting.includes(state))
    })
  let isChecking = false
  const check = async () => {
    if (isChecking || !allStay(nodes)) return
    isChecking = true
    if ((await hasDiskSpace(dir, roomBytesMin + full.unflushedBytes())) && allStay(nodes)) {
      announce(isAboutToEnd)
      await new Promise((resolve) => setTimeout(resolve, announceMs))
      // The node with the lower number goes first.
      if (allStay(nodes.filter((other) => other < node))) return onRoom()
      announce(waitsForRoom)
    }
    isChecking = false
  }
  announce(waitsForRoom)
  const timer = setInterval(() => void check(), checkEveryMs)
  return () => clearInterval(timer)
}

// Decides whether a node with a damaged store gets an empty one, which the other nodes then fill. It does not while another node
// is away or catches up itself, nor while the node has objects that are on no other node: it can still read most of them.
// This is for stores that open. storage/missing-store.ts says what happens to others.

/** Why the damaged store of a node cannot be replaced now; undefined when it can. */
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

/** Reports damaged stores that are kept, each reason once: a node meets the same damage again and again. */
export class CorruptionReports {
  private readonly status: StatusTable
  private readonly report: (node: NodeId, reason: string) => void
  /** How often each node had met damage at the last check. */
  private readonly damagesMet = new Map<NodeId, number>()
  private readonly reported = new Map<NodeId, string>()

  constructor(status: StatusTable, report: (node: NodeId, reason: string) => void) {
    this.status = status
    this.report = report
  }

  /** Reports a running node that has met damage since the last check. */
  check(node: NodeId, nodes: Iterable<NodeId>): void {
    const met = this.status.counter(node, 'damagesMet')
    if (met === (this.damagesMet.get(node) ?? 0)) return
    this.damagesMet.set(node, met)
    const reason = obstacleToNewStore(this.status, node, nodes)
    if (reason !== undefined) this.reportKept(node, reason)
  }

  reportKept(node: NodeId, reason: string): void {
    if (this.reported.get(node) === reason) return
    this.reported.set(node, reason)
    this.report(node, reason)
  }

  /** The store of the node was replaced. */
  forget(node: NodeId): void {
    this.reported.delete(node)
  }
}

interface HeldObjects {
  holds(partition: Partition, copiesMin: number, copiesMax: number): boolean
}

/**
 * What the host calls when its store fails or is damaged. A failure ends this life. Damage ends it only if the next life can get
 * an empty store. First the node notes in the status table whether it has objects that are on no other node.
 */
export function storeFailures(
  status: StatusTable,
  node: NodeId,
  ring: RingJson,
  held: HeldObjects,
  fail: (error: Error) => void,
): Required<Pick<DispatcherPorts, 'fatal' | 'damaged'>> {
  const notePartitionsAlone = () => {
    let alone = 0
    for (let partition = 0; partition < ring.partitions; partition++) if (held.holds(partition, 1, 1)) alone++
    status.setCounter(node, 'alone', alone)
  }
  return {
    fatal: (error) => {
      notePartitionsAlone()
      fail(error)
    },
    damaged: (error) => {
      notePartitionsAlone()
      if (obstacleToNewStore(status, node, ring.nodes) === undefined) fail(error)
      else status.setCounter(node, 'damagesMet', status.counter(node, 'damagesMet') + 1)
    },
  }
}
