// Implements `cluster.publish`, `cluster.subscribe` and `bucket.watch`. Channel names are ordinary strings
// here, and binary strings in messages to the nodes.

import { onAbort } from '../../base/abort.js'
import { copyBytes, isBytes } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Cluster } from '../api/api.js'
import type { BucketEvent, ChannelMessage, PublishOptions, WatchedKeys, WatchOptions } from '../api/events.js'
import { describe, prefixText } from '../arguments/keys.js'
import { abortSignal, checkOptions, oneOf, onUse, requestShape } from '../arguments/option-checks.js'
import { messageBytesMaxOf } from '../bus/bus-link.js'
import { busOf, warnOfHostScope } from '../bus/host-scope.js'
import type { ClusterCore } from '../cluster/core.js'
import type { BucketWatch } from './bucket-watches.js'
import type { ClientEvents } from './client-events.js'
import { EventQueue } from './event-queue.js'
import type { ChannelListener } from './subscriptions.js'

function channelName(channel: unknown): string {
  if (typeof channel === 'string' && channel.length <= limits.keyBytesMax)
    return Buffer.from(channel, 'utf8').toString('latin1')
  const reason = `a channel must be a string of at most ${limits.keyBytesMax} characters, got ${describe(channel)}`
  throw new RingspunError('option-invalid', reason, { option: 'channel' })
}

const publishShape = { ...requestShape, home: oneOf('all', 'none') }

export async function publish(
  core: ClusterCore,
  channel: string,
  message: string | Uint8Array,
  options: PublishOptions,
): Promise<number> {
  checkOptions(options, publishShape, 'publish')
  const name = channelName(channel)
  if (typeof message !== 'string' && !isBytes(message)) {
    const reason = `a message must be a string or a Uint8Array, got ${describe(message)}`
    throw new RingspunError('value-invalid', reason)
  }
  const bytes = typeof message === 'string' ? Buffer.from(message) : message
  checkMessageBytes(bytes, core.current.valueBytesMax)
  core.current.requests.check(undefined)
  if (options.home === undefined) warnOfHostScope(core, 'channel', channel)
  if (options.home !== 'all') return core.current.events.publish(name, bytes, options)
  checkMessageBytes(bytes, messageBytesMaxOf(busOf(core, 'publish'), name))
  const own = new Uint8Array(bytes)
  // This host comes first, so that a refused call has reached no subscriber anywhere.
  const receivers = await core.current.events.publish(name, own, options)
  core.current.home?.bus.broadcast(name, own)
  return receivers
}

export function checkMessageBytes({ length }: Uint8Array, bytesMax: number): void {
  if (length <= bytesMax) return
  const reason = `a message must have at most ${bytesMax} bytes, got ${length}`
  throw new RingspunError('value-too-large', reason, { bytes: length, limit: bytesMax })
}

export async function subscribe(
  core: ClusterCore,
  channels: string | readonly string[],
  options: { readonly signal?: AbortSignal | undefined },
): Promise<AsyncIterableIterator<ChannelMessage>> {
  checkOptions(options, { signal: abortSignal }, 'subscribe')
  core.current.requests.check(options.signal)
  const names = (Array.isArray(channels) ? channels : [channels]).map(channelName)
  const queue = new EventQueue<ChannelMessage>((full) => {
    const reason = `the subscriber fell ${limits.eventsWaitingMax} messages behind, so its subscription was closed`
    full.end(new RingspunError('overloaded', reason, { limit: limits.eventsWaitingMax }))
  })
  const listener: ChannelListener = (channel, message) =>
    queue.push({ channel: Buffer.from(channel, 'latin1').toString(), message: copyBytes(message) })
  const subscribed = names.map((name) => core.current.events.subscribe('channel', name, listener))
  endWithSignal(core, queue, options.signal, () => {
    for (const name of names) core.current.events.unsubscribe('channel', name, listener)
  })
  await Promise.all(subscribed)
  return queue
}

// The private access to a cluster's events that the Redis server uses.

export type ServerEvents = Pick<
  ClientEvents,
  'watch' | 'unwatch' | 'subscribe' | 'unsubscribe' | 'publish' | 'deliver' | 'countSubscribers'
>

interface WithEvents {
  readonly core: { readonly current: { readonly events: ServerEvents } }
}

export function eventsOf(cluster: Cluster): ServerEvents {
  return (cluster as Cluster & WithEvents).core.current.events
}

// `bucket.watch`: the events of a bucket as an async iterator.

const shape = { prefix: onUse, keyType: oneOf('bytes', 'text'), signal: abortSignal }

export function watchBucket<K extends keyof WatchedKeys>(
  core: ClusterCore,
  bucket: string,
  options: WatchOptions<K>,
): AsyncIterableIterator<BucketEvent<WatchedKeys[K]>> {
  checkOptions(options, shape, 'watch')
  const { prefix, keyType, signal } = options
  const isText = keyType === 'text'
  core.current.requests.check(undefined)
  const queue = new EventQueue<BucketEvent<WatchedKeys[K]>>((full) => {
    full.empty()
    full.push({ type: 'missed', reason: 'slow' })
  })
  const watch: BucketWatch = {
    bucket,
    prefix: prefixText(prefix),
    isActive: false,
    emit(event) {
      if (event.type === 'clear') queue.push({ type: 'clear' })
      else if (event.type === 'missed') queue.push(event)
      else {
        const bytes = Buffer.from(event.key, 'latin1')
        queue.push({ type: event.type, key: (isText ? bytes.toString() : bytes) as WatchedKeys[K] })
      }
    },
  }
  void core.current.events.watch([watch])
  endWithSignal(core, queue, signal, () => core.current.events.unwatch([watch]))
  return queue
}

/** Ends the queue when its signal is aborted or the cluster closes. */
function endWithSignal(
  core: ClusterCore,
  queue: { end(): void; endWith(release: () => void): void },
  signal: AbortSignal | undefined,
  release: () => void,
): void {
  const end = () => queue.end()
  const unregister = core.atClose(end)
  const unsubscribe = onAbort(signal, end)
  queue.endWith(() => {
    unregister()
    unsubscribe()
    release()
  })
  if (signal?.aborted) end()
}
