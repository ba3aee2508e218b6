// One connection's requests in flight, as a linked queue of slots in request order. Slots and their
// callbacks are pooled, so a request in a long pipeline allocates no closure.
//
// Invariant: a slot is settled exactly once, and is reused only after it is done.

import type { Command } from './commands/command.js'
import type { Claim, Part } from './isolation.js'
import type { Lane, Ticket } from './key-order.js'
import { type LockMode, lockModes } from './lock-modes.js'
import type { Reply } from './resp/reply.js'
import type { WriteGroup } from './write-barrier.js'

export class RequestSlot implements Ticket<RequestSlot>, Claim {
  next: RequestSlot | undefined
  args: readonly Buffer[] = []
  command: Command | undefined
  requestBytes = 0
  reply: Reply = null
  replyBytes = 0
  started = false
  done = false
  /** True if the reply was dropped for lack of memory, so the command must run again. */
  isPostponed = false
  /** True if the client has turned off the reply (CLIENT REPLY). */
  silent = false
  mode: LockMode = lockModes.read
  blockedOn = 0
  lane: Lane<RequestSlot> | undefined
  moreLanes: Lane<RequestSlot>[] | undefined
  /** Set while the command is an unfinished write. */
  group: WriteGroup<RequestSlot> | undefined
  keyMode: LockMode | undefined
  database = 0
  deferredAt = -1
  parts: Part[] | undefined
  readonly start: () => void
  readonly resolve: (reply: Reply) => void
  readonly reject: (failure: unknown) => void

  constructor({ start, resolve, reject }: SlotHandlers) {
    this.start = () => start(this)
    this.resolve = (reply) => resolve(this, reply)
    this.reject = (failure) => reject(this, failure)
  }
}

interface SlotHandlers {
  readonly start: (slot: RequestSlot) => void
  readonly resolve: (slot: RequestSlot, reply: Reply) => void
  readonly reject: (slot: RequestSlot, failure: unknown) => void
}

/** The maximum number of unused slots to keep. */
const spareSlotsMax = 256
const noArguments: readonly Buffer[] = []

export class SlotQueue {
  head: RequestSlot | undefined
  private tail: RequestSlot | undefined
  length = 0
  /** The slots that may run now. The same array is reused for every call. */
  readonly ready: RequestSlot[] = []
  private spare: RequestSlot | undefined
  private spareCount = 0

  constructor(private readonly handlers: SlotHandlers) {}

  push(args: readonly Buffer[]): RequestSlot {
    let slot = this.spare
    if (slot === undefined) slot = new RequestSlot(this.handlers)
    else {
      this.spare = slot.next
      this.spareCount--
      slot.next = undefined
    }
    slot.args = args
    slot.requestBytes = 0
    for (const arg of args) slot.requestBytes += arg.length
    if (this.tail === undefined) this.head = slot
    else this.tail.next = slot
    this.tail = slot
    this.length++
    return slot
  }

  /** Removes the head, and keeps its slot for another request. */
  shift(): void {
    const slot = this.head
    if (slot === undefined) return
    this.head = slot.next
    if (this.head === undefined) this.tail = undefined
    this.length--
    slot.next = undefined
    if (this.spareCount >= spareSlotsMax) return
    slot.args = noArguments
    slot.command = undefined
    slot.reply = null
    slot.started = false
    slot.done = false
    slot.silent = false
    slot.blockedOn = 0
    slot.next = this.spare
    this.spare = slot
    this.spareCount++
  }
}
