// The home's connection to NATS. When the connection closes, the link opens a new one with the user's
// `connect` function.
//
// Invariant: `session` resolves or fails within `waitMsMax`. It fails fast for a while after a failure, and
// for as long as the connection is lost, so callers may retry as often as they like.

import { type JetStreamClient, type JetStreamManager, jetstreamManager } from '@nats-io/jetstream'
import { RingspunError } from '../../base/errors.js'
import { backOff, withinOn } from '../../base/retry.js'
import type { Millis } from '../../base/units.js'
import { describe } from '../../client/arguments/keys.js'
import { backgroundClock, setTimeout } from '../../runtime/threads/clock.js'
import type { NatsMessages } from './messages.js'
import { Puts } from './publisher.js'
import { type NatsConnection, newInbox } from './stream.js'

export interface Session {
  readonly connection: NatsConnection
  readonly manager: JetStreamManager
  readonly client: JetStreamClient
  readonly puts: Puts
}

const waitMsMax: Millis = 10_000
const managerMsMax: Millis = 3_000
const recheckEveryMs: Millis = 1_000
const pingWaitMs: Millis = 1_000
const pingWaitsMax = 3
const pauseMsMin: Millis = 50
const pauseMsMax: Millis = 2_000

/** Returns the backoff delay after this many consecutive failures. */
export function pauseAfter(failures: number): Millis {
  return backOff(failures, pauseMsMin, pauseMsMax, Math.random)
}

/** How to reach JetStream. */
export interface Server {
  readonly connect: () => NatsConnection | Promise<NatsConnection>
  readonly domain?: string | undefined
}

export class Link {
  /**
   * Incremented whenever the connection is lost or restored, or the stream is recreated. Stored data may have
   * been lost at each change.
   */
  changes = 0
  /** How many messages follow the last one received. The next watch usually resumes there. */
  pending = 0
  private connecting: Promise<NatsConnection> | undefined
  private connection: NatsConnection | undefined
  /** The publisher for the current connection. */
  private puts: Puts | undefined
  private isLost = false
  private isClosed = false
  private isPrepared = false
  private isRechecking = false
  private current: Promise<Session> | undefined
  private failures = 0

  /** `prepare` readies the server for calls. It throws a `RingspunError` if a problem needs an operator. */
  constructor(
    private readonly server: Server,
    private readonly messages: NatsMessages,
    private readonly prepare: (session: Session) => Promise<void>,
  ) {}

  /** The version of the connected server, or undefined while there is no connection. */
  get serverVersion(): string | undefined {
    return this.isLost ? undefined : this.connection?.info?.version
  }

  session(): Promise<Session> {
    if (this.current !== undefined) return this.current
    const late = () => new Error(`NATS did not respond within ${waitMsMax} ms`)
    const opening = withinOn(backgroundClock, this.begin(), { ms: waitMsMax, late }) as Promise<Session>
    this.current = opening
    const onFailure = () => {
      const retry = () => {
        if (this.current === opening) this.current = undefined
      }
      setTimeout(retry, pauseAfter(this.failures++)).unref()
    }
    opening.then(() => {
      this.failures = 0
    }, onFailure)
    return opening
  }

  /**
   * Prepares the server again after a failed call, at most once a second. Other calls continue in the
   * meantime. They may succeed sooner, because a stream does not respond to management requests during a
   * leader election.
   */
  recheck(session: Session): void {
    // After a lost connection, the next session is rechecked anyway.
    if (this.isRechecking || this.isLost) return
    this.isRechecking = true
    const refuse = (error: unknown) => {
      if (!(error instanceof RingspunError)) return
      // The next call will prepare first, and thus fail with the same reason.
      this.isPrepared = false
      this.current = undefined
    }
    const rest = () => {
      const again = () => {
        this.isRechecking = false
      }
      setTimeout(again, recheckEveryMs).unref()
    }
    const checks = [this.prepare(session).catch(refuse), leaveIfHung(session.connection)]
    void Promise.allSettled(checks).then(rest)
  }

  /** Makes the link usable again after `close`, for the next cluster. */
  reopen(): void {
    if (!this.isClosed) return
    this.isClosed = false
    this.current = undefined
  }

  /**
   * Closes the link, without waiting for a connection that is still opening. That connection is closed as
   * soon as it opens.
   */
  async close(): Promise<void> {
    this.isClosed = true
    this.current = undefined
    await this.messages.close()
    await this.connection?.close()
  }

  private async begin(): Promise<Session> {
    if (this.isClosed) throw new RingspunError('closed', 'the home is closed')
    if (this.connecting === undefined) {
      const connecting = this.open()
      this.connecting = connecting
      connecting.catch(() => {
        this.connecting = undefined
      })
    }
    const connection = await this.connecting
    if (this.isLost) throw new Error('the connection to NATS is lost')
    const { domain } = this.server
    const manager = await jetstreamManager(connection, {
      checkAPI: false,
      timeout: managerMsMax,
      ...(domain !== undefined && { domain }),
    })
    this.puts ??= new Puts(connection, newInbox({ connection, manager }))
    const session = { connection, manager, client: manager.jetstream(), puts: this.puts }
    if (this.isPrepared) this.recheck(session)
    else await this.prepare(session)
    this.isPrepared = true
    return session
  }

  private async open(): Promise<NatsConnection> {
    const connection = await this.connectAsUser()
    if (typeof connection?.request !== 'function' || connection.isClosed()) {
      const what = typeof connection?.request === 'function' ? 'a closed one' : describe(connection)
      const reason = `connect must open a new NATS connection on every call, but returned ${what}`
      throw new RingspunError('option-invalid', reason, { option: 'connect' })
    }
    if (this.isClosed) {
      await connection.close()
      throw new RingspunError('closed', 'the home is closed')
    }
    this.connection = connection
    this.messages.connectionChanged(connection)
    void this.follow(connection)
    void connection.closed().then(() => {
      this.connection = undefined
      this.connecting = undefined
      this.setLost(false)
      this.puts = undefined
    })
    return connection
  }

  private async connectAsUser(): Promise<NatsConnection> {
    try {
      return await this.server.connect()
    } catch (error) {
      // Compare by name, because only the client library's transport packages export this class.
      if ((error as Error | undefined)?.name !== 'AuthorizationError') throw error
      const reason = 'NATS refused the credentials that the connect function uses'
      throw new RingspunError('unavailable', reason, {}, error)
    }
  }

  private async follow(connection: NatsConnection): Promise<void> {
    for await (const status of connection.status()) {
      if (status.type === 'disconnect') this.setLost(true)
      if (status.type === 'reconnect') {
        this.setLost(false)
        // Do this immediately, so that a server that has lost its disk gets the home's descriptor back before
        // a new host joins.
        this.session().catch(() => {})
      }
      if (status.type === 'error') {
        this.puts?.refused(status.error)
        this.messages.refused(status.error)
      }
    }
  }

  private setLost(isLost: boolean): void {
    this.isLost = isLost
    this.messages.connectionChanged(isLost ? undefined : this.connection)
    this.changes++
    this.current = undefined
    this.puts?.fail(new Error('the connection to NATS was lost'))
  }
}

/**
 * Moves to another server of the cluster if this one sends nothing after a ping. By default, the client
 * library stays for minutes with a server that hangs or has lost power.
 */
async function leaveIfHung(connection: NatsConnection): Promise<void> {
  if (!connection.info?.cluster) return
  const { inMsgs } = connection.stats()
  // The ping fails if the connection is lost, and the client then reconnects by itself.
  const ping = Promise.allSettled([connection.flush()])
  // A single long wait would also run out if this thread were blocked.
  for (let waits = 0; waits < pingWaitsMax; waits++) {
    const settled = await withinOn(backgroundClock, ping, { ms: pingWaitMs })
    if (settled !== undefined || connection.stats().inMsgs !== inMsgs) return
  }
  await connection.reconnect()
}
