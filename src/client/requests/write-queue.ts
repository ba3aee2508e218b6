// Keeps the writes of one thread to one key in call order. A key with a write in flight has a queue, in which
// later writes wait. When a write reaches the head, it may combine the writes behind it into one request.
//
// Invariant: a key has at most one write request in flight. Retries, second coordinators and different
// gateways therefore cannot reorder its writes, whatever route each of them takes. Nor can a clear, because
// a write takes its bucket's generation when it is sent.

import { Chain, type Link } from '../../base/chain.js'
import { withoutGeneration } from '../../base/internal-key.js'
import { NumberMap } from '../../base/number-map.js'
import type { Key, Millis } from '../../base/units.js'
import type { CallDeadline } from './window/deadline.js'
import { Line } from './window/line.js'

/** The part of a queued write that its queue uses (queued-write.ts). */
export interface Waiter extends Link<Waiter> {
  /** False while the write only reserves its place. The writes behind it wait. */
  readonly isReady: boolean
  /** The batch that has reserved the place. */
  readonly batch: Line | undefined
  readonly isSent: boolean
  readonly isSettled: boolean
  /** Called when the write has reached the head of the queue. It must call `release` eventually. */
  start(queue: KeyQueue): void
  reject(error: unknown): void
}

const settled = Promise.resolve()

export class KeyQueue extends Line {
  /** Another queue whose key has the same hash. */
  next: KeyQueue | undefined
  /** Set while the function of an update is running, because it may be the caller of the new write. */
  onAdded: ((write: Waiter) => void) | undefined
  private readonly waiting = new Chain<Waiter>()
  private isBusy = false

  /** A queue without an owner serves a single write that needs no order. */
  constructor(
    private readonly owner: WriteQueues | undefined,
    readonly key: Key,
    readonly slot: number,
  ) {
    super()
  }

  /** While the first write waits for the earlier entries of its batch, the queue moves with that batch. */
  override get movedAt(): Millis {
    const batch = this.isBusy ? undefined : this.peek()?.batch
    if (batch !== undefined) this.advance(batch.movedAt)
    return super.movedAt
  }

  get size(): number {
    return this.waiting.size
  }

  /** Occupies a new queue for a write that is sent at once. */
  occupy(deadline: CallDeadline): this {
    deadline.line = this
    this.isBusy = true
    return this
  }

  add(write: Waiter): void {
    this.onAdded?.(write)
    this.waiting.push(write)
  }

  /** Removes a write that has settled, so that it does not keep its value while earlier ones run. */
  remove(write: Waiter): void {
    if (this.waiting.has(write)) this.waiting.remove(write)
  }

  /** The first write that is still waiting. */
  peek(): Waiter | undefined {
    return this.waiting.first
  }

  /** Moves waiting writes to `group` for as long as they are ready and `accepts` them. */
  takeWhile<W extends Waiter>(group: W[], accepts: (write: Waiter) => boolean): void {
    for (let write = this.peek(); write?.isReady === true && accepts(write); write = this.peek()) {
      this.waiting.remove(write)
      group.push(write as W)
    }
  }

  /** Returns writes that were taken, and had no effect, to the head of the queue. */
  putBack(writes: readonly Waiter[]): void {
    for (const write of writes.toReversed()) if (!write.isSettled) this.waiting.unshift(write)
  }

  /** Lets the next write start, in a microtask because the dispatcher is running when a response arrives. */
  release(): void {
    if (this.peek() === undefined) this.startNext()
    else this.startNextSoon()
  }

  /** Starts the first write if the queue was only waiting for it to become ready or to give up. */
  resume(): void {
    if (!this.isBusy) this.startNext()
  }

  private startNextSoon(): void {
    void settled.then(() => this.startNext())
  }

  private startNext(): void {
    const first = this.peek()
    this.isBusy = first?.isReady === true
    if (first === undefined) this.owner?.remove(this)
    else if (this.isBusy) {
      this.waiting.remove(first)
      first.start(this)
    }
  }
}

/** The queues of one thread, by the hash of their key. The hash does not change when a bucket is cleared. */
export class WriteQueues {
  /** The writes that were admitted and have not settled. They count as requests in flight. */
  readonly pending = new Set<Waiter>()
  /** The number of writes that the nodes have served. A shutdown keeps waiting while it rises. */
  acknowledged = 0
  private readonly queues = new NumberMap<KeyQueue>()

  find(key: Key, hash: number): KeyQueue | undefined {
    let queue = this.queues.get(slotOf(hash))
    while (queue !== undefined && !isSameKey(queue.key, key)) queue = queue.next
    return queue
  }

  /** Creates the queue for a key that has none yet. */
  create(key: Key, hash: number): KeyQueue {
    const queue = new KeyQueue(this, key, slotOf(hash))
    queue.next = this.queues.get(queue.slot)
    this.queues.set(queue.slot, queue)
    return queue
  }

  /** Makes the key's later writes wait for a read, unless they already wait for an earlier request. */
  holdDuring<R>(key: Key, hash: number, read: Promise<R>, deadline: CallDeadline): Promise<R> {
    if (this.find(key, hash) !== undefined) return read
    const queue = this.create(key, hash).occupy(deadline)
    return read.finally(() => queue.release())
  }

  remove(queue: KeyQueue): void {
    const { slot, next } = queue
    let before = this.queues.get(slot)
    if (before === queue) {
      if (next === undefined) this.queues.delete(slot)
      else this.queues.set(slot, next)
      return
    }
    while (before !== undefined && before.next !== queue) before = before.next
    if (before !== undefined) before.next = next
  }

  refuseUnsent(reason: unknown): void {
    for (const write of [...this.pending]) if (!write.isSent) write.reject(reason)
  }
}

/** Avoids 0, which is not a valid key in a `NumberMap`. */
function slotOf(hash: number): number {
  return hash === 0 ? 1 : hash
}

function isSameKey(a: Key, b: Key): boolean {
  return a === b || withoutGeneration(a) === withoutGeneration(b)
}
