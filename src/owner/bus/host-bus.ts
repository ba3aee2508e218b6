// The owning thread's side of the bus. It sends the messages of all threads to the home, and publishes the
// messages of other hosts on this one. On the wire, a message is:
//
//     u8 format, 8 bytes that identify the sender, u32 length, the channel, the payload
//
// Invariant: nothing is retried or sent back to the home, so each subscriber gets a message at most once.

import { randomBytes } from '../../base/system/entropy.js'
import type { Millis } from '../../base/units.js'
import type { ClusterSettings } from '../../client/arguments/options.js'
import type { BusLink, BusState } from '../../client/bus/bus-link.js'
import type { ClusterCore } from '../../client/cluster/core.js'
import { checkMessageBytes } from '../../client/watch/messaging.js'
import type { Home } from '../../replication/home.js'
import { now } from '../../runtime/threads/clock.js'

const format = 1
const lengthAt = 9
const headBytes = 13
const reportEveryMs: Millis = 60_000

export class HostBus implements BusLink {
  private readonly warned = new Set<string>()
  private reportedAt: Millis = Number.NEGATIVE_INFINITY

  constructor(
    private readonly home: Home,
    private readonly log: ClusterSettings['log'],
    private readonly sender: Buffer = randomBytes(8),
  ) {}

  get state(): BusState {
    const { messages, entryBytesMax } = this.home
    // The limit is unknown until the home has responded.
    return { messageBytesMax: messages && (entryBytesMax || Number.MAX_SAFE_INTEGER) - headBytes }
  }

  /** Receives messages until the home is closed. Call this before the host joins the home. */
  listen(core: ClusterCore): void {
    const lost = (error: unknown) => this.reportLoss(error)
    this.home.messages?.listen((bytes) => void this.receive(core, Buffer.from(bytes)).catch(lost), lost)
  }

  broadcast(channel: string, message: Uint8Array): void {
    const head = Buffer.alloc(headBytes + channel.length)
    head[0] = format
    head.set(this.sender, 1)
    head.writeUInt32LE(channel.length, lengthAt)
    head.write(channel, headBytes, 'latin1')
    try {
      this.home.messages?.send(Buffer.concat([head, message]))
    } catch (error) {
      this.reportLoss(error)
    }
  }

  private async receive({ current }: ClusterCore, bytes: Buffer): Promise<void> {
    if (this.sender.equals(bytes.subarray(1, lengthAt)) || current.requests.refuses(undefined)) return
    const end = headBytes + (bytes.length < headBytes ? 0 : bytes.readUInt32LE(lengthAt))
    if (bytes[0] !== format || end > bytes.length) throw new Error('a message has an unknown format')
    const message = bytes.subarray(end)
    checkMessageBytes(message, current.valueBytesMax)
    await current.events.publish(bytes.toString('latin1', headBytes, end), message)
  }

  private reportLoss(error: unknown): void {
    if (now() - this.reportedAt < reportEveryMs) return
    this.reportedAt = now()
    const reason = error instanceof Error ? error.message : String(error)
    this.log('warn', `home: messages that are published with home: 'all' may not reach every host: ${reason}`)
  }

  warn(kind: string, text: string): void {
    if (this.warned.has(kind)) return
    this.warned.add(kind)
    this.log('warn', text)
  }
}
