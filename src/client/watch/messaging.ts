// `cluster.publish` and `cluster.subscribe`. Channels are text here, and binary strings in the messages of the nodes.

import { copyBytes } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Cluster, RequestOptions } from '../api.js'
import type { ChannelMessage } from '../api-events.js'
import { isBytes } from '../call-arguments.js'
import type { ClusterCore } from '../core.js'
import { describe } from '../keys.js'
import { abortSignal, checkOptions, requestShape } from '../option-checks.js'
import type { ChannelListener, ClientEvents } from './client-events.js'
import { EventQueue } from './event-queue.js'
import { endWithSignal } from './watch-bucket.js'

function channelName(channel: unknown): string {
  if (typeof channel === 'string' && channel.length <= limits.keyBytesMax)
    return Buffer.from(channel, 'utf8').toString('latin1')
  const reason = `a channel must be a string of at most ${limits.keyBytesMax} characters, got ${describe(channel)}`
  throw new RingspunError('option-invalid', reason, { option: 'channel' })
}

export async function publish(
  core: ClusterCore,
  channel: string,
  message: string | Uint8Array,
  options: RequestOptions,
): Promise<number> {
  checkOptions(options, requestShape, 'publish')
  const name = channelName(channel)
  if (typeof message !== 'string' && !isBytes(message)) {
    const reason = `a message must be a string or a Uint8Array, got ${describe(message)}`
    throw new RingspunError('value-invalid', reason)
  }
  const bytes = typeof message === 'string' ? Buffer.from(message) : message
  checkMessageBytes(bytes, core.valueBytesMax)
  return core.events.publish(name, bytes, options)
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
  core.requests.check(options.signal)
  const names = (Array.isArray(channels) ? channels : [channels]).map(channelName)
  const queue = new EventQueue<ChannelMessage>((full) => {
    const reason = `the loop has not taken ${limits.eventsWaitingMax} messages, and its subscription has ended`
    full.end(new RingspunError('overloaded', reason, { limit: limits.eventsWaitingMax }))
  })
  const listener: ChannelListener = (channel, message) =>
    queue.push({ channel: Buffer.from(channel, 'latin1').toString(), message: copyBytes(message) })
  const subscribed = names.map((name) => core.events.subscribe('channel', name, listener))
  endWithSignal(core, queue, options.signal, () => {
    for (const name of names) core.events.unsubscribe('channel', name, listener)
  })
  await Promise.all(subscribed)
  return queue
}

// What the Redis server uses of the events of its cluster. It is not public.

export type ServerEvents = Pick<
  ClientEvents,
  'watch' | 'unwatch' | 'subscribe' | 'unsubscribe' | 'publish' | 'deliver' | 'countSubscribers'
>

interface WithEvents {
  readonly core: { readonly events: ServerEvents }
}

export function eventsOf(cluster: Cluster): ServerEvents {
  return (cluster as Cluster & WithEvents).core.events
}
