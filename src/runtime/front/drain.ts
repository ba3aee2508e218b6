// Moves a node's records out of the cache front. A pass visits the occupied slots from the oldest to the
// newest, in slices that are no larger than an ordinary turn.
//
// Invariants: a request is handled only after the records that precede it. A node drains the partitions of
// which it is the primary, and only outside a ring change or as it learns of one. No partition moves before
// that, so a slot never has two nodes.

import { isOfCache } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis, NodeId } from '../../base/units.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import { preferenceList } from '../../core/ring/preference.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { drainingAt, type FrontMemory, nodeAt, nodeWord, recordWord, writtenAt } from './memory.js'
import { chainMax, type FrontRecord, FrontSlots } from './slots.js'

/** Unless a writer asks for it, a pass starts at most this often. */
export const drainEveryMs: Millis = 250
const sliceBytesMax = 256 * 1024
/** A slot's offset is below this, which leaves room for its age in the same double. */
const slotRange = 2 ** 20

/** The node's objects (record-store.ts). */
export interface RecordSink {
  /** `uses` is how often the record has been read. */
  store(record: FrontRecord, ring: Ring, uses: number): void
  /** Deletes the record's key, if the node has it. */
  discard(record: FrontRecord, ring: Ring): void
}

interface DrainPorts {
  readonly node: NodeId
  readonly sink: RecordSink
  /** Schedules another turn, which first gathers the requests that have arrived. */
  readonly wake: () => void
  readonly dispatch: (listing: Envelope) => void
}

export class FrontDrain {
  private readonly slots: FrontSlots
  private ring: Ring | undefined
  /** The count of written units when the last pass began. */
  private written = 0
  private dueAt: Millis = 0
  /** The slots of the current pass, of which the first `left` remain. The oldest comes last. */
  private pass = new Float64Array(0)
  private left = 0
  /** The listings that wait for the current pass, and those that arrived after it began. */
  private listings: Envelope[] = []
  private laterListings: Envelope[] = []
  private released: Envelope | undefined

  constructor(
    private readonly memory: FrontMemory,
    private readonly ports: DrainPorts,
  ) {
    this.slots = new FrontSlots(memory)
  }

  private get hasNewRecords(): boolean {
    return this.memory.peek(writtenAt(this.ports.node)) !== this.written
  }

  /** Called at each heartbeat, because most writes wake no thread. */
  wakeIfDue(now: Millis): void {
    if (now >= this.dueAt && this.hasNewRecords) this.ports.wake()
  }

  /** Drains one slice, if a pass is running or due. */
  pump(now: Millis): void {
    const { memory, ring, ports } = this
    if (ring === undefined) return
    if (this.left === 0) {
      if (!this.isRequested && !(now >= this.dueAt && this.hasNewRecords)) return
      memory.store(nodeAt(ports.node) + nodeWord.isRequested, 0)
      this.dueAt = now + drainEveryMs
      this.listings = this.listings.concat(this.laterListings.splice(0))
      this.written = memory.load(writtenAt(ports.node))
      if (ring.change === undefined) this.beginPass(ring)
    }
    memory.add(nodeAt(ports.node) + nodeWord.progress, 1)
    this.drainSlice(ring)
    if (this.left === 0) this.releaseListings()
    if (this.left > 0 || this.isRequested) ports.wake()
  }

  private get isRequested(): boolean {
    if (this.listings.length + this.laterListings.length > 0) return true
    return this.memory.peek(nodeAt(this.ports.node) + nodeWord.isRequested) === 1
  }

  /** Eviction is in order of arrival, so the records are stored in the order of their writes. */
  private beginPass(ring: Ring): void {
    const { memory, written } = this
    const aged = this.slots.occupiedSlots(ring, this.ports.node).map((slot) => {
      const sequence = memory.words[memory.recordAt(memory.peek(slot) >>> 8) + recordWord.sequence] as number
      return Math.max(0, (written - sequence) | 0) * slotRange + slot
    })
    this.pass = new Float64Array(aged).sort()
    this.left = aged.length
  }

  private drainSlice(ring: Ring): void {
    for (let share = 0; this.left > 0 && share < 1;)
      share += this.drainSlot(((this.pass[--this.left] as number) % slotRange) | 0, ring)
  }

  /** Returns the share of a slice that the slot has taken. */
  private drainSlot(slot: number, ring: Ring): number {
    const { slots } = this
    const chain = this.memory.load(slot)
    if (chain === 0) return 0
    this.memory.store(drainingAt(this.ports.node), slot)
    const records = slots.recordsOf(chain)
    const uses = slots.takeUses(slot)
    let share = 0
    for (let at = records.length - 1; at >= 0; at--) {
      const record = records[at] as FrontRecord
      if (this.isOfRing(record, ring)) this.ports.sink.store(record, ring, uses)
      else this.ports.sink.discard(record, ring)
      share += Math.max(1 / limits.turnMessagesMax, (record.value?.length ?? 0) / sliceBytesMax)
    }
    slots.unlink(slot, chain & chainMax)
    return share
  }

  /** A record of another ring may be older or newer than the stored object, so neither can be served. */
  private isOfRing(record: FrontRecord, ring: Ring): boolean {
    return record.epoch === ring.epoch
  }

  /** Call this before a message for the key is handled. A load that the message overtakes then fails. */
  settle(key: Key, hash: number): void {
    const { ring, slots } = this
    if (!isOfCache(key) || ring === undefined || ring.change !== undefined) return
    if (preferenceList(ring, partitionOf(ring, hash))[0] !== this.ports.node) return
    const slot = slots.slotOf(hash)
    slots.touch(slot)
    this.drainSlot(slot, ring)
  }

  /** Returns true for a listing of a cache that must wait for a pass. It is then dispatched again. */
  holds(envelope: Envelope): boolean {
    const { message } = envelope
    const { type } = message
    if (type !== 'fetch-page' && type !== 'fetch-accounts' && type !== 'fetch-entries') return false
    if (envelope === this.released || !isOfCache(message.prefix)) return false
    if (this.left === 0 && !this.hasNewRecords) return false
    this.laterListings.push(envelope)
    return true
  }

  private releaseListings(): void {
    for (const listing of this.listings.splice(0)) {
      this.released = listing
      this.ports.dispatch(listing)
    }
  }

  /** Call this before the vnodes learn of a ring. No write of an earlier ring is acknowledged any more. */
  ringChanged(ring: Ring): void {
    const before = this.ring
    // The previous incarnation may have died before it learned of the change.
    if (before === undefined ? ring.change !== undefined : before.change === undefined)
      this.drainAll(before ?? ring)
    this.ring = ring
    this.memory.store(nodeAt(this.ports.node) + nodeWord.epoch, ring.epoch + 1)
    // The records that were linked too late for the change would otherwise keep their logs.
    if (before !== undefined && ring.change === undefined) this.beginPass(ring)
  }

  /** This is not sliced, because the next message may start a transfer. */
  private drainAll(ring: Ring): void {
    this.written = this.memory.load(writtenAt(this.ports.node))
    this.beginPass(ring)
    while (this.left > 0) this.drainSlice(ring)
  }
}
