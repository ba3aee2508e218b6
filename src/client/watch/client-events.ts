// Handles everything that the nodes push to one application thread: changes to the buckets that it watches,
// and messages on the channels that it subscribes to. `bucket.watch`, `cluster.subscribe` and the Redis
// server use it.

import { RingspunError } from '../../base/errors.js'
import type { Millis, NodeId } from '../../base/units.js'
import { singleAddress } from '../../core/protocol/address.js'
import { type Envelope, PlainEnvelope } from '../../core/protocol/envelope.js'
import type { NodesChanged } from '../../core/protocol/nodes.js'
import type { Published, SubscribersCounted, SubscriptionKind } from '../../core/protocol/watch.js'
import type { Conflicts } from '../../core/versions/object.js'
import type { Generations } from '../../runtime/shared/generations.js'
import { clearTimeout, queueMicrotask, setTimeout } from '../../runtime/threads/clock.js'
import type { RequestOptions } from '../api/api.js'
import { timeoutOf } from '../arguments/option-checks.js'
import type { Requests } from '../requests/requests.js'
import { type BucketWatch, BucketWatches, type ReadQuorumOf, sweepEveryMs } from './bucket-watches.js'
import { type Timing, threadTiming } from './event-clock.js'
import { Follower } from './follower.js'
import { type ChannelListener, Channels } from './subscriptions.js'

/** The longest time that a subscription waits for an unresponsive node. */
const subscribeMsMax: Millis = 1_000

export interface ClientEventsPorts {
  readonly thread: NodeId
  readonly send: (envelope: Envelope) => void
  readonly requests: Requests
  readonly timeoutMs: Millis
  readonly generations: Generations
  readonly rOf: ReadQuorumOf
  /** Returns the conflict mode of a bucket, or undefined if it has been dropped. */
  readonly conflictsOf?: (bucket: string) => Conflicts | undefined
  /** Returns the nodes whose threads are running. Optional if node changes are announced without delay. */
  readonly aliveNodes?: () => readonly NodeId[]
  /** Defaults to this thread's clock and timers. */
  readonly timing?: Timing
}

export class ClientEvents {
  private readonly watches: BucketWatches
  private channels = new Channels()
  private readonly follower: Follower
  private readonly timing: Timing
  private endSweeping: (() => void) | undefined
  /** The subscription changes not yet sent to the nodes. Changes made in the same tick are sent together. */
  private changed: Map<string, readonly [SubscriptionKind, string]> | undefined
  private onClose = new Set<() => void>()
  private isClosed = false

  constructor(private readonly ports: ClientEventsPorts) {
    const { generations, rOf, conflictsOf, timing = threadTiming } = ports
    this.timing = timing
    this.watches = new BucketWatches(generations, rOf, timing, conflictsOf)
    const subscriptions = { watched: () => this.watches.watched(), subscribers: () => this.channels.counts() }
    const self = singleAddress('client', ports.thread)
    this.follower = new Follower(
      subscriptions,
      (node, message) => ports.send(new PlainEnvelope(singleAddress('host', node), self, 0, 0, message)),
      () => this.watches.missed('node-ended'),
      timing,
    )
  }

  nodesChanged(message: NodesChanged): void {
    this.follower.nodesChanged(message)
  }

  /** Handles a message that is not the response to a request. */
  receive({ message, from }: Envelope): void {
    if (message.type === 'changes') this.watches.receive(message)
    else if (message.type === 'channel-message') this.channels.deliver(message.channel, message.message)
    else if (message.type === 'following') this.follower.following(from.node, message.number)
  }

  /** Registers a callback for when the cluster closes, and returns a function that unregisters it. */
  atClose(end: () => void): () => void {
    const { onClose } = this
    if (this.isClosed) end()
    else onClose.add(end)
    return () => onClose.delete(end)
  }

  /** Adopts the watches and subscriptions of `last`, whose nodes stopped. Each watch gets another `begun`. */
  takeOver(last: ClientEvents): void {
    const watches = last.watches.all()
    for (const watch of watches) watch.isActive = false
    this.channels = last.channels
    this.onClose = last.onClose
    last.onClose = new Set()
    if (watches.length > 0) void this.watch(watches)
    else this.follower.changed([])
  }

  // -- buckets ------------------------------------------------------------------------------------------

  /** Adds watches. Resolves once all nodes are reporting changes and the watches have received `begun`. */
  async watch(watches: readonly BucketWatch[]): Promise<void> {
    for (const watch of watches) this.watches.add(watch)
    this.endSweeping ??= this.timing.every(sweepEveryMs, () => this.watches.sweep())
    this.follower.changed([])
    await this.follower.whenConfirmed()
    for (const watch of watches) {
      if (watch.isActive || this.isClosed) continue
      watch.isActive = true
      watch.emit({ type: 'missed', reason: 'begun' })
    }
  }

  unwatch(watches: readonly BucketWatch[]): void {
    for (const watch of watches) this.watches.remove(watch)
    if (this.watches.size === 0) {
      this.endSweeping?.()
      this.endSweeping = undefined
    }
    if (!this.isClosed) this.follower.changed([])
  }

  /** Immediately notifies this thread's watches of a clear that it has made itself. */
  bucketCleared(): void {
    if (this.watches.size > 0) this.watches.checkForClears()
  }

  // -- channels -----------------------------------------------------------------------------------------

  /** Subscribes a listener. Resolves once it will receive all future messages. Names are binary strings. */
  subscribe(kind: SubscriptionKind, name: string, listener: ChannelListener): Promise<void> {
    if (!this.channels.add(kind, name, listener)) return Promise.resolve()
    this.noteChanged(kind, name)
    return new Promise((resolve) => {
      const late = setTimeout(resolve, subscribeMsMax)
      late.unref()
      // This runs after the microtask that notifies the nodes.
      queueMicrotask(() =>
        this.follower.whenConfirmed().then(() => {
          clearTimeout(late)
          resolve()
        }),
      )
    })
  }

  unsubscribe(kind: SubscriptionKind, name: string, listener: ChannelListener): void {
    if (this.channels.remove(kind, name, listener)) this.noteChanged(kind, name)
  }

  private noteChanged(kind: SubscriptionKind, name: string): void {
    if (this.isClosed) return
    if (this.changed === undefined) {
      this.changed = new Map()
      queueMicrotask(() => {
        const changed = this.changed ?? new Map<string, readonly [SubscriptionKind, string]>()
        this.changed = undefined
        const counts = Array.from(changed.values(), (each) => this.channels.count(...each))
        if (!this.isClosed) this.follower.changed(counts)
      })
    }
    this.changed.set(`${kind} ${name}`, [kind, name])
  }

  /** Delivers a message to this thread's subscribers only. */
  deliver(channel: string, message: Uint8Array): void {
    this.channels.deliver(channel, message)
  }

  /** Publishes a message, delivered at most once. Returns how many subscribers in all threads it went to. */
  async publish(channel: string, message: Uint8Array, options: RequestOptions = {}): Promise<number> {
    const host = this.relayHost()
    const { requests } = this.ports
    const sent = requests.sendTo(
      host,
      { type: 'publish', channel, message },
      timeoutOf(options, this.ports),
      options.signal,
    )
    return ((await sent) as Published).receivers
  }

  /** Counts the patterns, and the subscribers of these channels or of all channels that have any. */
  async countSubscribers(channels: readonly string[] | undefined): Promise<SubscribersCounted> {
    const { requests } = this.ports
    const message = { type: 'count-subscribers', channels } as const
    return (await requests.sendTo(
      this.relayHost(),
      message,
      this.ports.timeoutMs,
      undefined,
    )) as SubscribersCounted
  }

  /** The first running node relays the messages of all channels, which keeps them in order. */
  private relayHost() {
    this.ports.requests.check(undefined)
    // The announcement that nodes have started arrives a moment after they have.
    const known = this.follower.runningNodes
    const [node] = known.length > 0 ? known : (this.ports.aliveNodes?.() ?? known)
    if (node === undefined)
      throw new RingspunError('unavailable', 'no node is running that could accept the message')
    return singleAddress('host', node)
  }

  /** Calls the subscribers of `atClose`, which ends the application's watches and subscriptions. */
  announceClose(): void {
    if (this.isClosed) return
    this.isClosed = true
    for (const end of [...this.onClose]) end()
    this.onClose.clear()
  }

  close(): void {
    this.announceClose()
    this.endSweeping?.()
    this.follower.stop()
  }
}
