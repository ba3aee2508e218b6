// Resource limits for Redis protocol connections.

import type { Millis } from '../base/units.js'
import type { Cluster } from '../client/api/api.js'
import type { WithDatabases } from '../owner/catalog/databases.js'

const MiB = 1024 * 1024

export interface ConnectionLimits {
  /** The maximum number of requests in flight. */
  readonly inFlightMax: number
  /**
   * The same while the nodes are overloaded. The excess then waits in each client's own socket, instead of
   * in the queue that all connections share.
   */
  readonly inFlightMaxCongested: number
  /** The maximum size of the requests in flight and, separately, the estimated size of their replies. */
  readonly inFlightBytesMax: number
  /** The connection starts no request once this many bytes of replies are waiting (backpressure). */
  readonly outputPauseBytes: number
  /** If more reply bytes are waiting, a client that reads nothing for `outputStallMsMax` is disconnected. */
  readonly outputBytesMax: number
  readonly outputStallMsMax: Millis
  /**
   * The maximum size of the replies of all connections together, whether unread or still being built
   * (reply-budget.ts).
   */
  readonly replyBytesTotalMax: number
  /** How long a client may read nothing while more than half of `replyBytesTotalMax` is in use. */
  readonly outputStallSecondsMaxTight: number
  /**
   * The maximum size of the input that waits for its clients to read, across all connections (read-ahead.ts).
   */
  readonly readAheadBytesMax: number
  /**
   * How long a client may read nothing while that memory is used up, if it holds a large share. Only time
   * distinguishes a paused reader from a blocking client, which would wait forever.
   */
  readonly readAheadStallSecondsMax: number
  /**
   * How long a connection may wait for memory that other clients hold. It exceeds `readAheadStallSecondsMax`,
   * so that holders which do not read are disconnected first.
   */
  readonly deniedSecondsMax: number
  /** The same while other commands wait for its keys. Their connections may hold that memory. */
  readonly deniedSecondsMaxAwaited: number
  /** If more bytes of pub/sub messages are waiting, the client is disconnected immediately. */
  readonly pushBytesMax: number
  /**
   * The maximum time from the first to the last byte of a request. One second is added for every
   * `requestBytesPerSecond` bytes.
   */
  readonly requestMsMax: Millis
  readonly requestBytesPerSecond: number
  /**
   * The maximum size of all connections' partly received large requests and queued transactions. Further
   * connections must wait.
   */
  readonly unfinishedBytesMax: number
  /**
   * How long a client may send nothing in the middle of a large request or transaction. The second limit
   * applies while other connections are waiting for its memory.
   */
  readonly quietSecondsMax: number
  readonly quietSecondsMaxWanted: number
  /** How long the client may keep sending after the server has closed its side. */
  readonly lingerMsMax: Millis
  /** How long a client may stay connected without authenticating. */
  readonly loginMsMax: Millis
}

export const connectionLimits: ConnectionLimits = {
  inFlightMax: 1024,
  inFlightMaxCongested: 8,
  inFlightBytesMax: 8 * MiB,
  outputPauseBytes: MiB,
  outputBytesMax: 8 * MiB,
  outputStallMsMax: 10_000,
  replyBytesTotalMax: 128 * MiB,
  outputStallSecondsMaxTight: 3,
  readAheadBytesMax: 128 * MiB,
  readAheadStallSecondsMax: 30,
  deniedSecondsMax: 40,
  deniedSecondsMaxAwaited: 5,
  pushBytesMax: 32 * MiB,
  requestMsMax: 60_000,
  requestBytesPerSecond: 64 * 1024,
  unfinishedBytesMax: 128 * MiB,
  quietSecondsMax: 30,
  quietSecondsMaxWanted: 5,
  lingerMsMax: 2_000,
  loginMsMax: 60_000,
}

/** The initial estimate of a reply's size. */
const replyBytesGuess = 64 * 1024

/** Predicts the size of the next reply as the largest recent one, which decays with each further reply. */
export class SizeEstimate {
  constructor(public bytes: number) {}

  note(bytes: number): void {
    this.bytes = Math.max(bytes, this.bytes - (this.bytes >>> 3))
  }
}

/** Limits how many commands of a pipeline or an EXEC run concurrently. */
export class CommandWindow {
  /** The total size of the requests in flight. */
  requestBytes = 0
  private readonly replySize = new SizeEstimate(replyBytesGuess)

  constructor(
    private readonly limits: ConnectionLimits,
    private readonly cluster: Cluster,
  ) {}

  /** Whether another command may start with `open` commands in flight, within this share of each limit. */
  hasRoom(open: number, share: number): boolean {
    const { inFlightMax, inFlightMaxCongested, inFlightBytesMax } = this.limits
    if (open >= inFlightMaxCongested && (this.cluster as Cluster & WithDatabases).isCongested?.())
      return false
    const bytes = Math.max(open * this.replySize.bytes, this.requestBytes)
    return open < inFlightMax * share && bytes < inFlightBytesMax * share
  }

  noteReply(bytes: number): void {
    this.replySize.note(bytes)
  }
}
