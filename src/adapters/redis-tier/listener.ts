// Receives key invalidations from one Redis server, using CLIENT TRACKING on a dedicated connection. It
// reconnects when that connection closes.
//
// Invariant: while the listener is `ready`, it receives every change. `lost` is called after each period in
// which it was not.

import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { clearTimeout, setTimeout } from '../../runtime/threads/clock.js'
import type { RedisConnection, RedisServer } from './client.js'
import { isDenied } from './restrictions.js'
import { withTimeout } from './with-timeout.js'

export interface ListenerEvents {
  /** Called with the full names of the changed keys. */
  changed(keys: readonly Buffer[]): void
  lost(): void
  /** Called each time the server denies tracking. */
  refused(): void
}

/** The channel on which Redis publishes invalidated keys. */
const channel = '__redis__:invalidate'
const retryMsMin: Millis = 100
const retryMsMax: Millis = 2_000

export class Listener {
  private connection: RedisConnection | undefined
  private timer: NodeJS.Timeout | undefined
  private retryMs = retryMsMin
  private isClosed = false
  /** Pending while the first connection is opening, and rejected while there is no connection. */
  ready: Promise<void>

  /** `hasMissed` is true if keys may already have changed on this server unnoticed. */
  constructor(
    private readonly server: RedisServer,
    private readonly prefix: string,
    private readonly timeout: Millis,
    private readonly events: ListenerEvents,
    private hasMissed: boolean,
  ) {
    this.ready = this.open()
    this.ready.catch(() => {})
  }

  get isConnected(): boolean {
    return this.connection !== undefined
  }

  close(): void {
    this.isClosed = true
    clearTimeout(this.timer)
    this.connection?.close()
  }

  private async open(): Promise<void> {
    let connection: RedisConnection | undefined
    let isOver = false
    const ended = () => {
      isOver = true
      this.ended(connection)
    }
    try {
      await withTimeout(this.timeout, async () => {
        connection = await this.server.connect(this.timeout, ended)
        if (!isOver) await this.track(connection)
        if (isOver) connection.close()
      })
      if (isOver || this.isClosed) throw new RingspunError('tier-failed', 'the connection was closed')
    } catch (error) {
      isOver = true
      connection?.close()
      this.retry(error)
      throw error
    }
    this.connection = connection
    this.retryMs = retryMsMin
    if (this.hasMissed) this.events.lost()
  }

  /** Starts tracking. The connection redirects invalidations to itself, so one RESP2 connection suffices. */
  private async track(connection: RedisConnection): Promise<void> {
    try {
      const id = String(await connection.send(['CLIENT', 'ID']))
      await connection.send(['CLIENT', 'TRACKING', 'ON', 'REDIRECT', id, 'BCAST', 'PREFIX', this.prefix])
      await connection.subscribe(channel, (message) => {
        // A message without a list stands for all keys on the server.
        if (Array.isArray(message)) this.events.changed(message)
        else this.events.lost()
      })
    } catch (error) {
      if (!isDenied(error)) throw error
      this.events.refused()
      const reason = `the server refuses CLIENT TRACKING, which requires Redis 6 or later: ${String(error)}`
      throw new RingspunError('tier-failed', reason, {}, error)
    }
  }

  private ended(connection: RedisConnection | undefined): void {
    if (connection === undefined || connection !== this.connection) return
    this.connection = undefined
    if (this.isClosed) return
    this.events.lost()
    this.retry(new RingspunError('tier-failed', 'the connection that receives invalidations was closed'))
  }

  private retry(error: unknown): void {
    this.hasMissed = true
    this.ready = Promise.reject(error)
    this.ready.catch(() => {})
    if (this.isClosed) return
    this.timer = setTimeout(() => {
      this.open().then(
        () => {
          this.ready = Promise.resolve()
        },
        () => {},
      )
    }, this.retryMs)
    this.timer.unref()
    this.retryMs = Math.min(2 * this.retryMs, retryMsMax)
  }

  /**
   * Resolves once the listener has received every notification that the server sent before this call. A
   * connection can die silently, so it is closed if the server does not respond.
   */
  async confirm(): Promise<void> {
    await this.ready
    const { connection } = this
    try {
      await withTimeout(this.timeout, () => connection?.ping())
    } catch (error) {
      connection?.close()
      throw error
    }
  }
}
