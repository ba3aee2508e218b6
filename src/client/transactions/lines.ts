// The lines in which a thread's transactions wait for their keys. Each contended key has one, which moves
// with its first transaction: when that succeeds, advances in another queue, or waits in a line that moves.
//
// Invariant: a transaction moves only with those that it waits for, directly or through others. They were all
// called before it.

import type { Millis } from '../../base/units.js'
import type { MutexPlace } from '../../transactions/keyed-mutex.js'
import { Line, type TurnTaker } from '../requests/window/line.js'
import { tickMs } from '../requests/window/pause-clock.js'

export class TransactionLines {
  /** By the key's queue in the mutex. A key gets its line when a transaction has to wait. */
  readonly byQueue = new WeakMap<object, Line>()
  /** The transactions that wait for a key, in call order. */
  readonly waiting = new Set<KeyLines>()
  private passedAt: Millis = Number.NEGATIVE_INFINITY

  constructor(private readonly now: () => Millis) {}

  /** One pass in call order follows chains of any length. It is costly, so it runs once per tick. */
  passMovesOn(): void {
    const at = this.now()
    if (at < this.passedAt + tickMs) return
    this.passedAt = at
    for (const waiter of this.waiting) waiter.passMoveOn()
  }
}

/** The lines of all keys of one transaction, which its deadline sees as one. */
export class KeyLines implements Pick<Line, keyof Line> {
  constructor(
    private readonly thread: TransactionLines,
    private readonly places: readonly MutexPlace[],
  ) {}

  get movedAt(): Millis {
    if (this.thread.waiting.has(this)) this.thread.passMovesOn()
    return this.highest('movedAt')
  }

  get turnMs(): Millis {
    return this.highest('turnMs')
  }

  private highest(field: 'movedAt' | 'turnMs'): Millis {
    const { byQueue } = this.thread
    return this.places.reduce((most, { queue }) => Math.max(most, byQueue.get(queue)?.[field] ?? 0), 0)
  }

  advance(at: Millis): void {
    for (const { queue } of this.places) this.thread.byQueue.get(queue)?.advance(at)
  }

  expectTurn(call: TurnTaker): void {
    for (const { queue } of this.places) this.thread.byQueue.get(queue)?.expectTurn(call)
  }

  isTurnWanted(at: Millis): boolean {
    return this.places.some(({ queue }) => this.thread.byQueue.get(queue)?.isTurnWanted(at))
  }

  noteTurn(startedAt: Millis, at: Millis): void {
    for (const { queue } of this.places) this.thread.byQueue.get(queue)?.noteTurn(startedAt, at)
  }

  /** Moves the lines in which this transaction is first, if a line in which it waits has moved. */
  passMoveOn(): void {
    const movedAt = this.highest('movedAt')
    for (const place of this.places)
      if (place.queue.first === place) this.thread.byQueue.get(place.queue)?.advance(movedAt)
  }

  startWaiting(): void {
    for (const { queue } of this.places) this.thread.byQueue.getOrInsertComputed(queue, () => new Line())
    this.thread.waiting.add(this)
  }

  stopWaiting(): void {
    if (!this.thread.waiting.has(this)) return
    this.thread.passMovesOn()
    this.passMoveOn()
    this.thread.waiting.delete(this)
  }
}
