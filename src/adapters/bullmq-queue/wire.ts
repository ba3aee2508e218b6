// Carries events and work notifications between threads and processes. Delivery is at most once, so workers
// also poll.
//
// Invariant: the items of one sender arrive in order, whatever their size. A thread sends almost nothing to a
// channel without subscribers; a new subscriber announces itself on a common channel.

import type { Millis } from '../../base/units.js'
import type { Cluster } from '../../client/api/api.js'
import { isDue } from './clock.js'

const announcements = 'bullmq'
const onThisHost = { home: 'none' } as const
/** A channel without subscribers is tried again after this time, because an announcement may be lost. */
const mutedMs: Millis = 5_000
const fragmentBytesMax = 256 * 1024
/** A fragment starts with the line `#sender index count`. A whole message is JSON. */
const fragmentMark = '#'.charCodeAt(0)

type Receive = (item: unknown) => void
type Messaging = Pick<Cluster, 'publish' | 'subscribe' | 'options'>

interface Message {
  readonly from: string
  readonly items: readonly unknown[]
}

export class Wire {
  private readonly outbox = new Map<string, unknown[]>()
  private readonly mutedUntil = new Map<string, Millis>()
  private readonly subscribed = new Set<string>()
  /** By channel, the fragments that later messages must wait for. */
  private readonly sending = new Map<string, Promise<void>>()
  private readonly publishing = new Set<Promise<void>>()
  private changes = 0

  constructor(
    private readonly cluster: Messaging,
    private readonly tag: string,
  ) {}

  /** Must be called once, before anything else. */
  async open(): Promise<void> {
    await this.follow(announcements, (channel) => {
      this.changes++
      this.mutedUntil.delete(channel as string)
    })
  }

  /** Passes the items of other threads to `receive` until the returned function is called. */
  async listen(channel: string, receive: Receive): Promise<() => void> {
    const end = await this.follow(channel, receive)
    this.changes++
    this.subscribed.add(channel)
    await this.cluster.publish(announcements, this.encode([channel]), onThisHost).catch(() => {})
    return () => {
      this.subscribed.delete(channel)
      end()
    }
  }

  private async follow(
    channel: string,
    receive: Receive,
    ending = new AbortController(),
  ): Promise<() => void> {
    const messages = await this.cluster.subscribe(channel, { signal: ending.signal })
    const read = async () => {
      const fragments = new Map<string, Buffer[]>()
      for await (const { message: bytes } of messages) {
        const message = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
        const whole = message[0] === fragmentMark ? reassemble(fragments, message) : message
        if (whole === undefined) continue
        const { from, items } = JSON.parse(String(whole)) as Message
        if (from !== this.tag) for (const item of items) receive(item)
      }
    }
    // The loop fails if this thread falls far behind. Subscribing again fails once the cluster is closed.
    read().catch(() => {
      if (!ending.signal.aborted) setImmediate(() => this.follow(channel, receive, ending).catch(() => {}))
    })
    return () => ending.abort()
  }

  isMuted(channel: string): boolean {
    return !isDue(this.mutedUntil.get(channel) ?? 0, mutedMs)
  }

  /** Sends an item to the other subscribers, in one message with the other items of this turn. */
  send(channel: string, item: unknown): void {
    const items = this.outbox.get(channel)
    if (items !== undefined) {
      items.push(item)
      return
    }
    if (this.outbox.size === 0) setImmediate(() => this.flush())
    this.outbox.set(channel, [item])
  }

  /** Resolves when the items sent so far have left this thread, so that it may close the cluster or exit. */
  async drain(): Promise<void> {
    this.flush()
    await Promise.all([...this.publishing, ...this.sending.values()])
  }

  private flush(): void {
    const all = [...this.outbox]
    this.outbox.clear()
    // Checked only now, so that an announcement that arrived in this turn counts.
    for (const [channel, items] of all) if (!this.isMuted(channel)) this.transmit(channel, this.encode(items))
  }

  private encode(items: readonly unknown[]): Buffer {
    return Buffer.from(JSON.stringify({ from: this.tag, items } satisfies Message))
  }

  private transmit(channel: string, message: Buffer): void {
    const size = Math.min(fragmentBytesMax, Math.floor(this.cluster.options.valueBytesMax / 2))
    const earlier = this.sending.get(channel)
    if (message.length <= size && earlier === undefined) {
      const published = this.publish(channel, message).finally(() => this.publishing.delete(published))
      this.publishing.add(published)
      return
    }
    // One fragment at a time, because a burst of them would overflow a mailbox.
    const send = async () => {
      await earlier
      const count = Math.ceil(message.length / size)
      for (let index = 0; index < count && !this.isMuted(channel); index++) {
        const header = Buffer.from(`#${this.tag} ${index} ${count}\n`)
        await this.publish(
          channel,
          Buffer.concat([header, message.subarray(index * size, (index + 1) * size)]),
        )
      }
      if (this.sending.get(channel) === sent) this.sending.delete(channel)
    }
    const sent = send()
    this.sending.set(channel, sent)
  }

  private async publish(channel: string, message: Buffer): Promise<void> {
    const { changes } = this
    const subscribers = await this.cluster
      .publish(channel, message, onThisHost)
      .catch(() => Number.POSITIVE_INFINITY)
    // The count says nothing about a subscriber that has joined since.
    if (changes === this.changes && subscribers <= (this.subscribed.has(channel) ? 1 : 0))
      this.mutedUntil.set(channel, Date.now() + mutedMs)
  }
}

/** Returns the message when its last fragment arrives. A message that is missing a fragment is dropped. */
function reassemble(bySender: Map<string, Buffer[]>, fragment: Buffer): Buffer | undefined {
  const headerEnd = fragment.indexOf('\n')
  const [sender = '', index, count] = fragment.toString('latin1', 1, headerEnd).split(' ')
  const parts = index === '0' ? [] : bySender.get(sender)
  bySender.delete(sender)
  if (parts?.length !== Number(index)) return undefined
  if (parts.push(fragment.subarray(headerEnd + 1)) === Number(count)) return Buffer.concat(parts)
  bySender.set(sender, parts)
  return undefined
}
