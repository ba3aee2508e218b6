// Allocates the records of the cache front. The logs form a pool, from which writers take the lowest one that
// will do, so only those in use become resident. A writer locks a log for the duration of one write, and
// skips any that is locked, so a stopped thread withholds one log and delays nobody.
//
// Invariants: a log is reused only when none of its records is linked. All its records are for one node,
// and each node has a share of the logs, so a node that hangs leaves room for the others. The
// reserve has no shares.

import type { NodeId } from '../../base/units.js'
import { type FrontMemory, logAt, recordUnits, recordWord, termWord } from './memory.js'
import type { FrontSlots } from './slots.js'

/** The term and number of the thread that is writing, or 0. */
const lockWord = 0
/** 0 if the log was never used. */
const nodeWord = 1
/** The units in use, and in the upper half those among them that are known to be unlinked. */
const cursorWord = 2
const headMask = 0xffff
/** Each node may use this many logs, however many nodes there are. */
const shareMin = 4

function lockOf(memory: FrontMemory, thread: NodeId): number {
  return (memory.load(termWord) << 8) | (thread + 1)
}

/** Frees the log of a thread that has exited in the middle of a write. */
export function unlockLogsOf(memory: FrontMemory, thread: NodeId): void {
  const lock = lockOf(memory, thread)
  for (let log = 0; log < memory.shape.logs; log++) memory.swap(logAt(log) + lockWord, lock, 0)
}

export function hasUsedLogs(memory: FrontMemory): boolean {
  for (let log = 0; log < memory.shape.logs; log++) if (memory.load(logAt(log) + nodeWord) !== 0) return true
  return false
}

export class FrontLogs {
  private readonly memory: FrontMemory
  private readonly ownLock: number
  /** The log to which this thread last wrote for each node. */
  private readonly recent: (number | undefined)[] = []

  constructor(
    private readonly slots: FrontSlots,
    thread: NodeId,
  ) {
    this.memory = slots.memory
    this.ownLock = lockOf(this.memory, thread)
  }

  /** Locks a log that has room for a record, and returns it. `nodes` is the size of the cluster. */
  lock(node: NodeId, units: number, nodes: number): number | undefined {
    const log = this.recent[node]
    if (log !== undefined && this.memory.swap(logAt(log) + lockWord, 0, this.ownLock)) {
      if (this.hasRoom(log, node, units)) return log
      this.unlock(log)
    }
    this.recent[node] = this.lockAnother(node, units, nodes)
    return this.recent[node]
  }

  private lockAnother(node: NodeId, units: number, nodes: number): number | undefined {
    const { memory } = this
    const logs = memory.shape.logs - memory.shape.reserve
    let spare = Math.max(shareMin, Math.floor(logs / nodes))
    for (let log = 0; log < logs; log++) if (memory.peek(logAt(log) + nodeWord) === node) spare--
    for (let log = 0; log < logs; log++) {
      if (spare <= 0 && memory.peek(logAt(log) + nodeWord) !== node) continue
      if (this.lockIfRoom(log, node, units)) return log
    }
    return undefined
  }

  /** Like `lock`, for a log of the reserve. */
  lockReserve(node: NodeId, units: number): number | undefined {
    const { logs, reserve } = this.memory.shape
    for (let log = logs - reserve; log < logs; log++) if (this.lockIfRoom(log, node, units)) return log
    return undefined
  }

  private lockIfRoom(log: number, node: NodeId, units: number): boolean {
    if (!this.memory.swap(logAt(log) + lockWord, 0, this.ownLock)) return false
    if (this.hasRoom(log, node, units) || this.reclaim(log, node)) return true
    this.unlock(log)
    return false
  }

  private hasRoom(log: number, node: NodeId, units: number): boolean {
    const { words, shape } = this.memory
    const at = logAt(log)
    const head = (words[at + cursorWord] as number) & headMask
    return words[at + nodeWord] === node && head + units <= shape.logUnits
  }

  /** Empties the log and gives it to the node, unless one of its records is still linked. */
  private reclaim(log: number, node: NodeId): boolean {
    const { memory } = this
    const { words } = memory
    const first = log * memory.shape.logUnits
    const cursor = words[logAt(log) + cursorWord] as number
    const head = cursor & headMask
    let tail = cursor >>> 16
    while (tail < head && !this.slots.mayBeLinked(first + tail)) {
      const at = memory.recordAt(first + tail)
      const valueLength = Math.max(0, words[at + recordWord.valueLength] as number)
      tail += recordUnits(words[at + recordWord.keyLength] as number, valueLength)
    }
    memory.store(logAt(log) + cursorWord, tail < head ? (tail << 16) | head : 0)
    if (tail < head) return false
    memory.store(logAt(log) + nodeWord, node)
    return true
  }

  /** Returns the address of the next record of a locked log. */
  nextAddress(log: number): number {
    const { words, shape } = this.memory
    return log * shape.logUnits + ((words[logAt(log) + cursorWord] as number) & headMask)
  }

  /** Call this after writing a record, and before linking it. */
  advance(log: number, units: number): void {
    this.memory.add(logAt(log) + cursorWord, units)
  }

  unlock(log: number): void {
    this.memory.store(logAt(log) + lockWord, 0)
  }
}
