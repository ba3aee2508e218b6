// Notifies a cache of what other processes have changed in Redis. Redis reports only key names, including
// keys that this process wrote and keys that expired, so the watcher reads each key's header to find its
// writer.
//
// Invariant: every change by another process is reported. When in doubt, the watcher reports a change.

import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import type { TierChange } from '../../client/cache/api.js'
import { clearInterval, clearTimeout, setInterval, setTimeout } from '../../runtime/threads/clock.js'
import type { RedisCommands, RedisConnection, RedisServer } from './client.js'
import type { InvalidationLog } from './invalidation-log.js'
import { isWrittenBy, versionBytes } from './record.js'
import { withTimeout } from './with-timeout.js'

export interface Watched {
  readonly redis: RedisCommands
  /** The prefix of all the tier's keys, including the client's own prefix. */
  readonly prefix: Buffer
  readonly timeout: Millis
  readonly log: InvalidationLog
  readonly logKey: Buffer
  readonly writer: Buffer
}

/** How often to check whether a cluster's masters have changed. */
const refreshEveryMs: Millis = 1_000
/** The number of keys to check concurrently. */
const keysAtOnce = 1_000

export class Watcher {
  /** The listener for each server, by address. */
  private readonly listeners = new Map<string, Listener>()
  private readonly timer: NodeJS.Timeout

  constructor(
    private readonly watched: Watched,
    private readonly changed: (what: TierChange) => void,
    private readonly lost: () => void,
  ) {
    this.refresh()
    this.timer = setInterval(() => this.refresh(), refreshEveryMs)
    this.timer.unref()
  }

  /** Resolves once changes are being received from every server. Rejects while any is disconnected. */
  async ready(): Promise<void> {
    const { redis, logKey } = this.watched
    if (this.listeners.size === 0) {
      // A cluster client discovers its servers only with the first command.
      await redis.send(['EXISTS'], logKey)
      this.refresh()
    }
    for (const { ready } of this.listeners.values()) await ready
  }

  close(): void {
    clearInterval(this.timer)
    for (const listener of this.listeners.values()) listener.close()
  }

  private refresh(): void {
    const { redis, prefix, timeout } = this.watched
    const servers = redis.servers()
    const isFirst = this.listeners.size === 0
    for (const server of servers) {
      if (this.listeners.has(server.address)) continue
      const events = { changed: (keys: readonly Buffer[]) => void this.checkKeys(keys), lost: this.lost }
      const listener = new Listener(server, prefix.toString(), timeout, events, !isFirst)
      this.listeners.set(server.address, listener)
    }
    for (const [address, listener] of this.listeners) {
      if (servers.some((server) => server.address === address)) continue
      listener.close()
      this.listeners.delete(address)
      this.lost()
    }
  }

  private async checkKeys(keys: readonly Buffer[]): Promise<void> {
    for (let start = 0; start < keys.length; start += keysAtOnce)
      await Promise.all(keys.slice(start, start + keysAtOnce).map((key) => this.checkKey(key)))
  }

  private async checkKey(key: Buffer): Promise<void> {
    const { redis, prefix, timeout, log, logKey, writer } = this.watched
    if (key.equals(logKey)) {
      await withTimeout(timeout, () => log.read()).catch(() => this.lost())
      return
    }
    const text = key.toString('latin1', prefix.length)
    try {
      const range = ['0', String(versionBytes - 1)]
      const version = (await withTimeout(timeout, () => redis.send(['GETRANGE'], key, range))) as Buffer
      if (version.length === 0) this.changed({ missing: [text] })
      else if (!isWrittenBy(writer, version)) this.changed({ keys: [text] })
    } catch {
      this.changed({ keys: [text] })
    }
  }
}

// Receives key invalidations from one Redis server, using CLIENT TRACKING on a dedicated connection. It
// reconnects when that connection closes.
//
// Invariant: while the listener is `ready`, it receives every change. `lost` is called after each period in
// which it was not.

export interface ListenerEvents {
  /** Called with the full names of the changed keys. */
  changed(keys: readonly Buffer[]): void
  lost(): void
}

/** The channel on which Redis publishes invalidated keys. */
const channel = '__redis__:invalidate'
const pingEveryMs: Millis = 5_000
const retryMsMin: Millis = 100
const retryMsMax: Millis = 5_000

class Listener {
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
    this.pingLater()
  }

  /** Starts tracking. The connection redirects invalidations to itself, so one RESP2 connection suffices. */
  private async track(connection: RedisConnection): Promise<void> {
    const id = String(await connection.send(['CLIENT', 'ID']))
    try {
      await connection.send(['CLIENT', 'TRACKING', 'ON', 'REDIRECT', id, 'BCAST', 'PREFIX', this.prefix])
    } catch (error) {
      const reason = `the server refuses CLIENT TRACKING, which requires Redis 6 or later: ${String(error)}`
      throw new RingspunError('tier-failed', reason, {}, error)
    }
    await connection.subscribe(channel, (message) => {
      // A message without a list stands for all keys on the server.
      if (Array.isArray(message)) this.events.changed(message)
      else this.events.lost()
    })
  }

  private ended(connection: RedisConnection | undefined): void {
    if (connection === undefined || connection !== this.connection) return
    this.connection = undefined
    clearTimeout(this.timer)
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

  /** Schedules a ping, because a connection can die silently. */
  private pingLater(): void {
    const { connection } = this
    this.timer = setTimeout(() => {
      withTimeout(this.timeout, () => connection?.ping()).then(
        () => {
          if (connection === this.connection && !this.isClosed) this.pingLater()
        },
        () => connection?.close(),
      )
    }, pingEveryMs)
    this.timer.unref()
  }
}
