// A thread's reads and writes of memory-only caches, which need no message and no running node. A write
// appends a record to a log, and links it into its key's slot. A read searches that slot, and then the object
// buffer of the key's primary.
//
// Invariant: a write counts as stored only if the ring was still settled after it was linked. The primary
// drains when it learns of a ring change, and so finds that write.

import type { Millis, NodeId } from '../../base/units.js'
import type { KeyWords } from '../../core/ring/key-words.js'
import { preferenceList } from '../../core/ring/preference.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { absent, type ReadResult } from '../../storage/buffer/reader.js'
import { FrontLogs } from './logs.js'
import {
  drainingAt,
  type FrontMemory,
  nodeAt,
  nodeWord,
  recordUnits,
  recordWord,
  termWord,
  valueByte,
  writtenAt,
} from './memory.js'
import { chainMax, FrontSlots } from './slots.js'

/** The value is in `FrontSlots.found`. */
export const inFront = Symbol('in front')
/** The front cannot be used at the moment, so the key is read like a bucket's. */
export const bypassed = Symbol('bypassed')

/** A write that finds the front 'full' may succeed once its node has drained. The others need a message. */
export type FrontWrite = 'stored' | 'full' | 'too-large' | 'declined'

/** A chain of this length makes its node drain. */
const longChain = 128
/** The last places of a chain are part of the reserve. */
const ordinaryChainMax = chainMax - 4

/** The thread's view of the nodes (shared/shared-reads.ts). */
export interface NodeView {
  /** Returns the ring, unless it is changing or the holder has been fenced. */
  settledRing(): Ring | undefined
  /** True if this thread had been detached at the last `settledRing`. It may then only read. */
  readonly isDetached?: boolean
  isCut(node: NodeId): boolean
  /** Whether this thread has the object buffer that the node uses, or that its next incarnation will. */
  hasCurrentBuffer(node: NodeId): boolean
  readBuffer(key: KeyWords, node: NodeId): ReadResult
}

export interface FrontPorts {
  readonly memory: FrontMemory
  readonly thread: NodeId
  readonly wake: (node: NodeId) => void
}

export class FrontClient {
  readonly slots: FrontSlots
  /** The primary of the key that was last read or written. */
  node: NodeId = 0
  /** Set this before the thread detaches, because the owning thread then unlocks its logs. */
  isReadOnly = false
  private readonly memory: FrontMemory
  private readonly logs: FrontLogs
  private readonly term: number
  private hasWritten = false
  private hits = 0
  /** The progress at which each node was found to be stuck. */
  private readonly stuckAt: (number | undefined)[] = []

  constructor(
    private readonly view: NodeView,
    private readonly ports: FrontPorts,
  ) {
    this.memory = ports.memory
    this.slots = new FrontSlots(this.memory)
    this.logs = new FrontLogs(this.slots, ports.thread)
    this.term = this.memory.load(termWord)
  }

  /** Sets `node`, and returns the ring if the front may be used for this hash. */
  private route(hash: number): Ring | undefined {
    const ring = this.view.settledRing()
    if (ring === undefined) return undefined
    const node = preferenceList(ring, partitionOf(ring, hash))[0] as NodeId
    this.node = node
    return this.hasAdopted(node, ring) && !this.view.isCut(node) ? ring : undefined
  }

  /** Until it has adopted the ring, a node handles messages without draining. */
  private hasAdopted(node: NodeId, { epoch }: Ring): boolean {
    return this.memory.peek(nodeAt(node) + nodeWord.epoch) === epoch + 1 || this.hadAdopted(node, epoch)
  }

  /** Lets the threads of the previous holder read while the next one starts its nodes. */
  private hadAdopted(node: NodeId, epoch: number): boolean {
    const { memory } = this
    const at = nodeAt(node)
    return (
      memory.load(at + nodeWord.lastTerm) > this.term && memory.load(at + nodeWord.lastEpoch) === epoch + 1
    )
  }

  /** The primary may be dead or catching up, because no other node takes the key's writes. */
  read(key: KeyWords): ReadResult | typeof inFront | typeof bypassed {
    const ring = this.route(key.hash)
    if (ring === undefined) return bypassed
    // The front comes first, because a record leaves it only after it has entered the object buffer.
    const found = this.slots.find(key, ring.epoch)
    // As in an object buffer, one read in four counts as a use.
    if (found === 'value' && (++this.hits & 3) === 0) this.slots.countUse(this.slots.slotOf(key.hash))
    if (found !== 'none') return found && (found === 'value' ? inFront : absent)
    return this.view.hasCurrentBuffer(this.node) ? this.view.readBuffer(key, this.node) : undefined
  }

  /** Writes a value, or a delete. No write of the key takes effect between `mayWrite` and this one. */
  write(key: KeyWords, value: Uint8Array | undefined, expires: Millis, mayWrite: () => boolean): FrontWrite {
    return this.append(key, value, expires, mayWrite, false)
  }

  /** Writes a delete for a node that does not drain. It may use the reserve, which ordinary writes leave. */
  deleteFromReserve(key: KeyWords, mayWrite: () => boolean): FrontWrite {
    this.touch(key.hash)
    return this.hasPendingDelete(key) && mayWrite()
      ? 'stored'
      : this.append(key, undefined, 0, mayWrite, true)
  }

  /** Such a record gets its timestamp when it is drained, so it also outranks the messages sent since. */
  private hasPendingDelete(key: KeyWords): boolean {
    const { memory, slots } = this
    const ring = this.accepts(key.hash) ? this.view.settledRing() : undefined
    if (ring === undefined || slots.find(key, ring.epoch) !== 'deleted') return false
    return memory.load(drainingAt(this.node)) !== slots.slotOf(key.hash) && this.isStillSettled(ring)
  }

  private append(
    key: KeyWords,
    value: Uint8Array | undefined,
    expires: Millis,
    mayWrite: () => boolean,
    usesReserve: boolean,
  ): FrontWrite {
    const { memory, logs, slots } = this
    const ring = this.isReadOnly ? undefined : this.route(key.hash)
    if (ring === undefined || this.view.isDetached) return 'declined'
    const { node } = this
    const { logUnits } = memory.shape
    const units = recordUnits(key.length, value === undefined ? 0 : value.length)
    if (units > logUnits) return 'too-large'
    const log =
      logs.lock(node, units, ring.nodes.length) ?? (usesReserve ? logs.lockReserve(node, units) : undefined)
    if (log === undefined) return 'full'
    let chainLength: number | FrontWrite
    try {
      const address = logs.nextAddress(log)
      this.writeRecord(memory.recordAt(address), key, value, expires, ring)
      logs.advance(log, units)
      const mayLink = () => this.isInTerm() && mayWrite()
      chainLength = slots.link(
        slots.slotOf(key.hash),
        address,
        mayLink,
        usesReserve ? chainMax : ordinaryChainMax,
      )
    } finally {
      logs.unlock(log)
    }
    if (typeof chainLength !== 'number') return chainLength
    this.hasWritten = true
    const written = memory.add(writtenAt(node), units) >>> 0
    if ((written % logUnits) + units >= logUnits || chainLength === longChain) this.requestDrain(node)
    return this.isStillSettled(ring) ? 'stored' : 'declined'
  }

  private writeRecord(
    at: number,
    key: KeyWords,
    value: Uint8Array | undefined,
    expires: Millis,
    ring: Ring,
  ): void {
    const { memory } = this
    const { words } = memory
    const { length, words: keyWords } = key
    words[at + recordWord.hash] = key.hash
    words[at + recordWord.keyLength] = length
    words[at + recordWord.valueLength] = value === undefined ? -1 : value.length
    words[at + recordWord.epoch] = ring.epoch
    words[at + recordWord.sequence] = words[writtenAt(this.node)] as number
    words[at + recordWord.expiresLow] = expires
    words[at + recordWord.expiresHigh] = expires / 2 ** 32
    for (let i = 0; i <= length >>> 2; i++) words[at + recordWord.key + i] = keyWords[i] as number
    if (value !== undefined) memory.writeBytes(at * 4 + valueByte(length), value)
  }

  /** False once another holder has taken the front over. */
  isInTerm(): boolean {
    return this.memory.load(termWord) === this.term
  }

  private isStillSettled(ring: Ring): boolean {
    return this.view.settledRing() === ring && !this.view.isDetached
  }

  /** Whether a record with a value of this size fits into a log. */
  fits(key: KeyWords, bytes: number): boolean {
    return recordUnits(key.length, bytes) <= this.memory.shape.logUnits
  }

  /** Whether a write for this hash would go to the front, if there is room. */
  accepts(hash: number): boolean {
    return !this.isReadOnly && this.route(hash) !== undefined && !this.view.isDetached
  }

  /** Makes a load that has stopped just before storing this key check its lease again. */
  touch(hash: number): void {
    this.slots.touch(this.slots.slotOf(hash))
  }

  requestDrain(node: NodeId): void {
    this.memory.store(nodeAt(node) + nodeWord.isRequested, 1)
    if (!this.isReadOnly) this.ports.wake(node)
  }

  /** Asks the nodes to drain, if this thread has written since the last call. */
  flush({ nodes }: Ring): void {
    if (this.hasWritten) for (const node of nodes) this.requestDrain(node)
    this.hasWritten = false
  }

  /** Returns a number that a running node changes soon after `requestDrain`. */
  progressOf(node: NodeId): number {
    return this.memory.load(nodeAt(node) + nodeWord.progress)
  }

  /** The node counts as stuck until its progress changes. */
  markStuck(node: NodeId, progress: number): void {
    this.stuckAt[node] = progress
  }

  isStuck(node: NodeId): boolean {
    return this.stuckAt[node] === this.progressOf(node)
  }
}
