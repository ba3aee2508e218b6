// Keeps a node running while its disk is full. The node serves reads, because its memory and rows are
// complete, and refuses writes, because its journal has failed. Once the disk has space again, the node
// exits, and its next incarnation logs the unflushed objects in memory. Nodes that share a disk restart one
// at a time, so that the others keep serving.

import { sleep } from '../../base/retry.js'
import type { Millis, NodeId } from '../../base/units.js'
import { hasDiskSpace } from '../../storage/free-space.js'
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
