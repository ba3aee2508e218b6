// Carries the messages of `cluster.publish` over core NATS. Their subject is outside the home's stream, so
// the server stores nothing.
//
// Invariant: the client's buffer stays bounded even if the server stops reading.

import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import type { HomeMessages } from '../../replication/home.js'
import { within } from '../../runtime/threads/within.js'
import type { NatsConnection } from './stream.js'

const closeMsMax: Millis = 1_000

export class NatsMessages implements HomeMessages {
  private listener: Parameters<HomeMessages['listen']> | undefined
  /** Undefined while the connection is lost. */
  private outbox: Outbox | undefined
  /** The connection that has the subscription. The client renews it after a reconnect. */
  private subscribed: NatsConnection | undefined

  constructor(private readonly subject: string) {}

  listen(...listener: Parameters<HomeMessages['listen']>): void {
    this.listener = listener
    this.connectionChanged(this.outbox?.connection)
  }

  connectionChanged(connection: NatsConnection | undefined): void {
    this.outbox = connection && new Outbox(connection)
    if (connection === undefined || connection === this.subscribed || this.listener === undefined) return
    this.subscribed = connection
    const [receive, failed] = this.listener
    connection.subscribe(this.subject, {
      callback: (error, message) => (error ? failed(error) : receive(message.data)),
    })
  }

  /** Handles an error from the server, such as a missing permission. */
  refused(error: Error): void {
    const [, failed] = this.listener ?? []
    if (error.message.includes(`"${this.subject}"`)) failed?.(error)
  }

  send(bytes: Uint8Array): void {
    if (this.outbox === undefined) throw new Error('there is no connection to NATS')
    this.outbox.publish(this.subject, bytes)
  }

  /** Gives the last messages time to leave before the connection closes. */
  async close(): Promise<void> {
    this.listener = undefined
    if (this.outbox?.confirming !== undefined) await within(this.outbox.confirming, { ms: closeMsMax })
  }
}

/** Counts the bytes that the server is not known to have read. The client discards them on a disconnect. */
class Outbox {
  confirming: Promise<void> | undefined
  private bytes = 0

  constructor(readonly connection: NatsConnection) {}

  publish(subject: string, message: Uint8Array): void {
    if (this.bytes >= limits.unsentMessageBytesMax) throw new Error('NATS is not keeping up')
    this.connection.publish(subject, message)
    this.bytes += message.length
    this.confirming ??= this.confirm()
  }

  private async confirm(): Promise<void> {
    do {
      const { bytes } = this
      await this.connection.flush().catch(() => {})
      this.bytes -= bytes
    } while (this.bytes > 0)
    this.confirming = undefined
  }
}
