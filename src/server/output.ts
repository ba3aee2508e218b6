// Buffers one connection's replies on their way to the client, and charges them to the server's budget
// (reply-budget.ts). A reply passes through three stages, and its bytes count in all of them:
//
//     draft (a command builds it) -> finished (it waits for earlier replies) -> unsent (encoded)
//
// The socket gets one chunk at a time. That lets a large reply free its memory as the client reads it, and
// distinguishes a slow client from one that does not read at all.

import type { Socket } from 'node:net'
import type { SendQueues } from '../base/system/send-queues.js'
import type { Millis } from '../base/units.js'
import type { ReplyDraft } from './commands/command.js'
import type { ConnectionLimits } from './connection-limits.js'
import type { ReadAhead } from './read-ahead.js'
import { ReadProgress } from './read-progress.js'
import type { ReplyAccount, ReplyBudget } from './reply-budget.js'
import { smallBytes } from './request-room.js'

const chunkBytes = 256 * 1024

interface WaitingDraft {
  /** Retries the reservation, and returns true on success. */
  readonly retry: () => boolean
  readonly isOldest: () => boolean
}

export class Output implements ReplyAccount {
  bytes = 0
  /** The bytes of replies that are finished but not encoded yet. The connection maintains it. */
  finishedBytes = 0
  /** The number of writes that the socket has completed. */
  writes = 0
  private readonly progress: ReadProgress
  /** For how many checks the connection has held too much input, since the client last read. */
  private overBudgetSeconds = 0
  /** The number of waiting drafts that have received their memory. */
  private grants = 0
  /** The sum of `grants` and the budget's `repayments` at the last check. */
  private lastAdvances = 0
  private draftBytes = 0
  private waitingDrafts: WaitingDraft[] = []
  /** Encoded bytes that have not been passed to the socket yet, starting at `backlogStart`. */
  private backlog: (Buffer | undefined)[] = []
  private backlogStart = 0
  private backlogBytes = 0
  private progressAt: Millis = Date.now()
  private isClosed = false

  constructor(
    private readonly socket: Socket,
    private readonly limits: ConnectionLimits,
    private readonly budget: ReplyBudget,
    /** Runs the next turn of the connection. */
    readonly wake: () => void,
  ) {
    this.progress = new ReadProgress(socket)
  }

  get unsentBytes(): number {
    return this.backlogBytes + this.socket.writableLength
  }

  get unreadBytes(): number {
    return this.finishedBytes + this.unsentBytes
  }

  /** Whether the socket has been given everything that was encoded. */
  private get isFlushed(): boolean {
    return this.backlogBytes === 0
  }

  /** The number of unread bytes at which the connection stops accepting requests. */
  get pauseBytes(): number {
    const { outputPauseBytes } = this.limits
    return this.isTight ? Math.min(outputPauseBytes, smallBytes) : outputPauseBytes
  }

  get isTight(): boolean {
    return this.budget.isTightFor(this)
  }

  get hasWaitingDrafts(): boolean {
    return this.waitingDrafts.length > 0
  }

  get isExhausted(): boolean {
    return this.budget.isExhausted
  }

  /** Whether the connection's oldest request may produce a reply of any size now. */
  mayOverdraw(): boolean {
    return this.unsentBytes < this.pauseBytes && this.budget.overdraw(this)
  }

  /**
   * Starts a reservation for a reply. `isOldest` returns whether the command is the connection's oldest
   * request in flight.
   */
  draft(isOldest: () => boolean): ReplyDraft {
    let reserved = 0
    const hold = (bytes: number): void => {
      this.draftBytes += bytes - reserved
      reserved = bytes
      this.charge()
    }
    const tryReserve = (bytes: number): boolean => {
      const fits = this.isClosed || this.budget.hasRoom(this, bytes - reserved)
      if (!fits && !(isOldest() && this.mayOverdraw())) return false
      hold(bytes)
      return true
    }
    return {
      reserve: (bytes) => {
        if (bytes <= Math.max(reserved, smallBytes) || tryReserve(bytes)) return undefined
        this.budget.waitForMemory(this)
        return new Promise((resolve) => {
          const retry = () => {
            if (!tryReserve(bytes)) return false
            this.grants++
            resolve()
            return true
          }
          this.waitingDrafts.push({ retry, isOldest })
        })
      },
      release: () => {
        if (reserved > 0) hold(0)
      },
      isAbandoned: () => this.isClosed,
    }
  }

  send(pieces: readonly Buffer[], bytes: number): void {
    if (this.isClosed || this.socket.destroyed) return
    if (this.unsentBytes + bytes <= chunkBytes && this.isFlushed) return this.write(pieces)
    for (const piece of pieces) this.backlog.push(piece)
    this.backlogBytes += bytes
    if (this.socket.writableLength === 0) this.writeChunk()
  }

  private writeChunk(): void {
    const pieces: Buffer[] = []
    for (let room = chunkBytes; room > 0 && this.backlogBytes > 0;) {
      const next = this.backlog[this.backlogStart] as Buffer
      const piece = next.subarray(0, room)
      if (next.length > room) this.backlog[this.backlogStart] = next.subarray(room)
      else this.backlog[this.backlogStart++] = undefined
      pieces.push(piece)
      room -= piece.length
      this.backlogBytes -= piece.length
    }
    if (this.backlogStart * 2 > this.backlog.length) {
      this.backlog = this.backlog.slice(this.backlogStart)
      this.backlogStart = 0
    }
    this.write(pieces)
  }

  private write(pieces: readonly Buffer[]): void {
    const { socket } = this
    const last = pieces.length - 1
    if (last > 0) socket.cork()
    for (let at = 0; at < last; at++) socket.write(pieces[at] as Buffer)
    socket.write(pieces[last] as Buffer, this.onWritten)
    if (last > 0) socket.uncork()
  }

  private readonly onWritten = (error?: Error | null): void => {
    if (error || this.isClosed) return
    this.progress.noteWrite()
    this.writes++
    if (!this.isFlushed && this.socket.writableLength === 0) this.writeChunk()
    if (this.bytes > 0 || this.socket.isPaused()) this.wake()
  }

  /** Ends a turn of the connection. `isStalled` says that the connection has stopped for any reason. */
  settle(isStalled: boolean): void {
    this.charge()
    // This cannot be done in `charge`, because the account is briefly empty between a draft's release and its
    // finished reply.
    this.budget.repay(this)
    // A connection whose own client is behind is woken by the socket instead.
    const isBlocked = isStalled && this.unsentBytes === 0 && (this.isTight || this.isExhausted)
    if (this.waitingDrafts.length > 0) this.waitingDrafts = this.waitingDrafts.filter(({ retry }) => !retry())
    if (!this.isClosed && (isBlocked || this.waitingDrafts.length > 0)) this.budget.waitForMemory(this)
    else this.budget.stopWaiting(this)
  }

  /** Brings the account up to date. */
  charge(): void {
    this.budget.charge(this, this.isClosed ? 0 : this.draftBytes + this.unreadBytes)
  }

  /** A client that is still sending its pipeline is not expected to read yet, unless memory is short. */
  noteSending(now: Millis): void {
    this.progressAt = now
  }

  /** Whether the client has read within the shortest of the limits, as of the last call of `isStuck`. */
  get isReading(): boolean {
    return this.progress.idleSeconds < this.limits.outputStallSecondsMaxTight
  }

  get isSlow(): boolean {
    return this.progress.stalledSeconds >= this.limits.outputStallSecondsMaxTight
  }

  /** Whether a reply that waits for memory is behind a client that is returning it. */
  get isWaitEnding(): boolean {
    return this.unsentBytes === 0 && this.budget.isBeingRepaid
  }

  /** Called once a second. Returns true when the client has read too little for too long. */
  isStuck(now: Millis, isClosing: boolean, input: ReadAhead, queues: SendQueues): boolean {
    const { outputBytesMax, outputStallMsMax, readAheadStallSecondsMax } = this.limits
    const { progress, isTight } = this
    const mustRead = isClosing || this.unreadBytes > outputBytesMax
    progress.check(this.unsentBytes > 0, isTight || mustRead || input.isScarce, queues)
    if (this.budget.mustShed(this)) return true
    if (progress.idleSeconds === 0) {
      this.progressAt = now
      this.overBudgetSeconds = 0
      return false
    }
    if (isTight && !this.isReading) return true
    if (input.isOverBudget && ++this.overBudgetSeconds >= readAheadStallSecondsMax) return true
    return mustRead && now - this.progressAt >= outputStallMsMax
  }

  /**
   * Called once a second, after `isStuck`. Returns true if the connection has only waited for memory that
   * others hold, either for its input or for its next reply. A wait in a queue that advances does not count.
   * If other commands wait for the connection's keys (`isAwaited`), the wait of any of its replies counts.
   */
  isDenied(isInputDenied: boolean, isAwaited: boolean): boolean {
    const advances = this.grants + this.budget.repayments
    const hasQueueAdvanced = advances !== this.lastAdvances
    this.lastAdvances = advances
    if (isAwaited) return !hasQueueAdvanced
    if (this.unsentBytes > 0) return isInputDenied && this.progress.idleSeconds > 0
    return !hasQueueAdvanced && this.waitingDrafts.some(({ isOldest }) => isOldest())
  }

  /** Drops what was not sent and returns the memory to the budget. Waiting drafts continue as abandoned. */
  close(): void {
    this.isClosed = true
    this.backlog = []
    this.backlogBytes = 0
    this.settle(false)
  }
}
