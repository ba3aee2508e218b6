// What a connection of the Redis protocol may use.

import type { Millis } from '../base/units.js'

const MiB = 1024 * 1024

export interface ConnectionLimits {
  /** Open requests. */
  readonly inFlightMax: number
  /** Bytes of open requests, and separately the estimated bytes of their replies. */
  readonly inFlightBytesMax: number
  /** Bytes of waiting replies at which the connection stops reading. */
  readonly outputPauseBytes: number
  /** With more bytes of waiting replies, a client that has read nothing for `outputStallMsMax` is disconnected. */
  readonly outputBytesMax: number
  readonly outputStallMsMax: Millis
  /** Bytes of replies of all connections together, whether unread or still being built (reply-budget.ts). */
  readonly replyBytesTotalMax: number
  /** How long a client may read nothing while more than half of `replyBytesTotalMax` is in use. */
  readonly outputStallSecondsMaxTight: number
  /** With more bytes of waiting messages of channels, the client is disconnected at once. */
  readonly pushBytesMax: number
  /** The longest time from the first to the last byte of a request, plus one second per `requestBytesPerSecond`. */
  readonly requestMsMax: Millis
  readonly requestBytesPerSecond: number
  /** Bytes of large requests that have come in part, and of transactions before EXEC, of all connections together. Others wait. */
  readonly unfinishedBytesMax: number
  /** How long nothing may come within a large request or transaction, and how long while others wait for its room. */
  readonly quietSecondsMax: number
  readonly quietSecondsMaxWanted: number
  /** How long the client may go on sending after the server has closed its side. */
  readonly lingerMsMax: Millis
  /** How long a client may stay connected without the password. */
  readonly loginMsMax: Millis
}

export const connectionLimits: ConnectionLimits = {
  inFlightMax: 1024,
  inFlightBytesMax: 8 * MiB,
  outputPauseBytes: MiB,
  outputBytesMax: 8 * MiB,
  outputStallMsMax: 10_000,
  replyBytesTotalMax: 128 * MiB,
  outputStallSecondsMaxTight: 3,
  pushBytesMax: 32 * MiB,
  requestMsMax: 60_000,
  requestBytesPerSecond: 64 * 1024,
  unfinishedBytesMax: 128 * MiB,
  quietSecondsMax: 30,
  quietSecondsMaxWanted: 5,
  lingerMsMax: 2_000,
  loginMsMax: 60_000,
}

/** Expected bytes of a reply, before the first one. */
const replyBytesGuess = 64 * 1024

/** Predicts the size of the next reply: the largest recent one, which counts less with each further reply. */
export class SizeEstimate {
  bytes: number

  constructor(bytes: number) {
    this.bytes = bytes
  }

  note(bytes: number): void {
    this.bytes = Math.max(bytes, this.bytes - (this.bytes >>> 3))
  }
}

/** Bounds the commands that run at the same time: those of a pipeline, or those of one EXEC. */
export class CommandWindow {
  /** Of the open requests. */
  requestBytes = 0
  private readonly limits: ConnectionLimits
  private readonly replySize = new SizeEstimate(replyBytesGuess)

  constructor(limits: ConnectionLimits) {
    this.limits = limits
  }

  /** Whether one more command may join the `open` ones, while only this share of each bound may be used. */
  hasRoom(open: number, share: number): boolean {
    const { inFlightMax, inFlightBytesMax } = this.limits
    const bytes = Math.max(open * this.replySize.bytes, this.requestBytes)
    return open < inFlightMax * share && bytes < inFlightBytesMax * share
  }

  noteReply(bytes: number): void {
    this.replySize.note(bytes)
  }
}

// The memory of requests that have come in part, and of transactions before EXEC, of all connections together. A connection takes room for
// what its client has announced, and reads on once it has that. So clients that stop in the middle of a request are few at a time, and
// smaller requests pass larger ones that wait.
//
// Invariants: the room that is taken exceeds the limit by one request at most, that of the connection which has asked first. It can always
// read on, so none waits for ever: those that fall silent are disconnected (connection.ts). Small requests need no room.

/** Of one connection. As many bytes come at a time. */
export const smallBytes = 64 * 1024

export class RequestRoom {
  private readonly bytesMax: number
  private bytes = 0
  /** What connections have, 0 for those that wait for their first. By their turns, which go on with them, and in the order of asking. */
  private readonly taken = new Map<() => void, number>()
  private readonly waiting = new Set<() => void>()
  private isWaking = false

  constructor(bytesMax: number) {
    this.bytesMax = bytesMax
  }

  /** Connections wait for others to make room. */
  get isWanted(): boolean {
    return this.waiting.size > 0
  }

  /**
   * Takes room for `bytes` in place of what the connection has; 0 gives all back. `isStalled`: it does not read for a reason of its own,
   * and others go first. False: it must not read on before its turn is called.
   */
  take(turn: () => void, bytes: number, isStalled = false): boolean {
    const before = this.taken.get(turn) ?? 0
    if (bytes === 0 || isStalled) this.taken.delete(turn)
    if (bytes > 0) this.taken.set(turn, before)
    const [first] = this.taken.keys()
    const mayRead = bytes <= before || this.bytes + bytes - before <= this.bytesMax || turn === first
    if (mayRead) {
      this.bytes += bytes - before
      if (bytes > 0) this.taken.set(turn, bytes)
      this.waiting.delete(turn)
    } else this.waiting.add(turn)
    if (bytes < before || isStalled) this.wake()
    return mayRead
  }

  private wake(): void {
    if (this.isWaking || this.waiting.size === 0) return
    this.isWaking = true
    setImmediate(() => {
      this.isWaking = false
      for (const turn of [...this.waiting]) turn()
    })
  }
}
