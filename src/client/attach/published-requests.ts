// Keeps an attached thread's entry in the request table (runtime/shared/request-table.ts) up to date.
//
// Invariant: a thread that has detached changes no entry, because another one may have its number by now.

import type { Millis, NodeId } from '../../base/units.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import { otherSlot, type RequestTable, slotOf, slotsPerThread } from '../../runtime/shared/request-table.js'
import { writtenBucket } from '../catalog/write-gate.js'
import { graceMs, type RequestObserver } from '../requests/open-requests.js'

interface PublishingPorts {
  readonly table: RequestTable
  readonly thread: NodeId
  readonly isAttached: () => boolean
  /** Whether the next holder has adopted the memory, which it does long before it fences this thread. */
  readonly hasSuccessor?: () => boolean
  /** Called before a request is sent to nodes that may have stopped while this thread was idle. */
  readonly closing: () => void
}

export class PublishedRequests implements RequestObserver {
  private readonly counts = new Int32Array(slotsPerThread)
  private readonly slots = new Map<string, number>()

  constructor(private readonly ports: PublishingPorts) {}

  started({ message, deadline }: Envelope): number {
    const slot = message.type === 'put' ? this.slotOf(writtenBucket(message.key)) : otherSlot
    this.occupy(slot, deadline + graceMs)
    this.checkNodes()
    return slot
  }

  /** A killed holder does not announce its exit, but its successor fences all of its threads. */
  checkNodes(): void {
    const { table, isAttached, hasSuccessor, closing } = this.ports
    if (table.isClosing || !isAttached() || hasSuccessor?.()) closing()
  }

  ended(slot: number): void {
    const { table, thread, isAttached } = this.ports
    if (--(this.counts[slot] as number) === 0 && isAttached()) table.clear(thread, slot)
  }

  /** Asks a shutdown to wait for this thread, which may have no request in flight between two steps. */
  stayBusy(until: Millis): void {
    this.occupy(otherSlot, until)
  }

  private occupy(slot: number, until: Millis): void {
    const { table, thread, isAttached } = this.ports
    this.counts[slot] = (this.counts[slot] as number) + 1
    if (isAttached()) table.extend(thread, slot, until)
  }

  private slotOf(bucket: string): number {
    if (!this.slots.has(bucket)) this.slots.set(bucket, slotOf(bucket))
    return this.slots.get(bucket) as number
  }
}
