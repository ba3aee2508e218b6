// A transaction's way through the queues of its thread: first the lines of its keys (lines.ts), and then the
// window for calls.

import { RingspunError } from '../../base/errors.js'
import type { Key } from '../../base/units.js'
import { clearTimeout, now, setTimeout } from '../../runtime/threads/clock.js'
import type { MutexPlace, MutexTicket } from '../../transactions/keyed-mutex.js'
import type { Admission, TransactionResult } from '../../transactions/ports.js'
import type { ClusterCore } from '../cluster/core.js'
import { longWaitMs } from '../cluster/long-waits.js'
import { CallTicket } from '../requests/call-window.js'
import { shedError } from '../requests/refusals.js'
import type { CallDeadline } from '../requests/window/deadline.js'
import { KeyLines, TransactionLines } from './lines.js'

/** A transaction locks and unlocks each key. */
const writesPerKey = 2
/** The lanes of updates are numbered by their quorum. */
const transactionKind = -1

const linesByCore = new WeakMap<ClusterCore, TransactionLines>()

export class TransactionAdmission implements Admission {
  readonly ticket: CallTicket
  private lines: KeyLines | undefined
  private longWaitTimer: NodeJS.Timeout | undefined

  constructor(
    private readonly core: ClusterCore,
    keys: readonly Key[],
    private readonly deadline: CallDeadline,
  ) {
    const { calls } = core.current.requests
    const kind = calls.laneFor(transactionKind)
    const whole = { type: 'call', key: keys[0] as Key, kind, weight: writesPerKey * keys.length } as const
    this.ticket = new CallTicket(calls, whole, deadline, () =>
      shedError(
        deadline,
        (code, details, reason) => new RingspunError(code, `transaction: ${reason} (no effect)`, details),
      ),
    )
  }

  join({ places, ready }: MutexTicket): void {
    const thread = linesByCore.getOrInsertComputed(this.core, () => new TransactionLines(now))
    this.deadline.line = this.lines = new KeyLines(thread, places)
    if (ready === undefined) return
    this.lines.startWaiting()
    this.lines.expectTurn(this.deadline)
    this.deadline.startWaiting(this.ticket.message.key, now())
    this.longWaitTimer = setTimeout(() => this.reportLongWait(places), longWaitMs)
  }

  /** Names the key with the longest queue, among those that the transaction is still waiting for. */
  private reportLongWait(places: readonly MutexPlace[]): void {
    const [longest] = places
      .filter((place) => place.queue.first !== place)
      .sort((a, b) => b.queue.size - a.queue.size)
    const at = now()
    if (longest !== undefined && at < this.deadline.endsAt(at))
      this.core.current.longWaits.report(longest.key as Key)
  }

  beginTurn(): boolean {
    this.deadline.stopWaiting()
    this.stopWaiting()
    return this.deadline.beginTurn(now())
  }

  private stopWaiting(): void {
    clearTimeout(this.longWaitTimer)
    this.lines?.stopWaiting()
  }

  enter(): Promise<void> | undefined {
    return this.ticket.enter()
  }

  noteConflict(): void {
    this.deadline.noteResponse()
  }

  leave(result: TransactionResult | undefined): void {
    this.stopWaiting()
    this.ticket.leave(result === 'committed' ? 'written' : result === undefined ? 'failed' : 'moved-on')
  }
}
