// A transaction's way through the queues of its thread: first the line of the transactions with which it
// shares keys, and then the window for calls.
//
// Invariant: transactions that share keys, directly or through others, have one line. A transaction that
// waits therefore moves with every one that it is waiting for.

import { RingspunError } from '../../base/errors.js'
import type { Key, Millis } from '../../base/units.js'
import { now } from '../../runtime/threads/clock.js'
import type { Admission, TransactionResult } from '../../transactions/ports.js'
import { CallTicket, type CallWindow } from '../requests/call-window.js'
import { refusedLater, shedError } from '../requests/refusals.js'
import type { CallDeadline } from '../requests/window/deadline.js'
import { Line } from '../requests/window/line.js'

/** A transaction locks and unlocks each key. */
const writesPerKey = 2
/** The lanes of updates are numbered by their quorum. */
const transactionKind = -1

/** A line that can become part of another one, as a set does in union-find. */
class JoinedLine extends Line {
  private parent: JoinedLine = this
  private size = 1

  get root(): JoinedLine {
    let line: JoinedLine = this
    while (line.parent !== line) line = line.parent
    return line
  }

  override get movedAt(): Millis {
    return this.parent === this ? super.movedAt : this.root.movedAt
  }

  override advance(at: Millis): void {
    if (this.parent === this) super.advance(at)
    else this.root.advance(at)
  }

  /** Returns the joined line. That is the larger one, which knows whether the queue has been growing. */
  union(other: JoinedLine): JoinedLine {
    const [a, b] = [this.root, other.root]
    if (a === b) return a
    const [larger, smaller] = a.size > b.size ? [a, b] : [b, a]
    larger.advance(smaller.movedAt)
    larger.size += smaller.size
    smaller.parent = larger
    return larger
  }
}

export class TransactionAdmission implements Admission {
  readonly ticket: CallTicket
  private line = new JoinedLine()

  constructor(
    private readonly calls: CallWindow,
    keys: readonly Key[],
    private readonly deadline: CallDeadline,
  ) {
    const kind = calls.laneFor(transactionKind)
    const whole = { type: 'call', key: keys[0] as Key, kind, weight: writesPerKey * keys.length } as const
    this.ticket = new CallTicket(calls, whole, deadline, () =>
      shedError(
        deadline,
        (code, details, reason) => new RingspunError(code, `transaction: ${reason} (no effect)`, details),
      ),
    )
    deadline.line = this.line
  }

  queueBehind(ahead: readonly Admission[]): Promise<never> | undefined {
    const { deadline, ticket } = this
    for (const other of ahead)
      if (other instanceof TransactionAdmission) this.line = this.line.union(other.line)
    deadline.line = this.line
    const at = now()
    if (deadline.joinLine(at)) return void deadline.startWaiting(ticket.message.key, at)
    this.calls.meter.countShed()
    return refusedLater(ticket.shedError())
  }

  enter(): Promise<void> | undefined {
    this.deadline.stopWaiting()
    return this.ticket.enter()
  }

  noteConflict(): void {
    this.deadline.noteResponse()
  }

  leave(result: TransactionResult | undefined): void {
    this.ticket.leave(result === 'committed' ? 'written' : result === undefined ? 'failed' : 'moved-on')
  }
}
