// The fake cluster's channels and watches, within one process and without nodes. Writes are reported
// synchronously.

import { globMatches } from '../../dist/base/glob.js'
import type { BucketWatch, KeyEvent } from '../../dist/client/watch/bucket-watches.js'
import type { ServerEvents } from '../../dist/client/watch/messaging.js'
import { Channels } from '../../dist/client/watch/subscriptions.js'

export interface FakeEvents extends ServerEvents {
  wrote(event: KeyEvent): void
}

export function fakeEvents(): FakeEvents {
  const channels = new Channels()
  const watches = new Set<BucketWatch>()
  return {
    async watch(more) {
      for (const watch of more) watches.add(watch)
    },
    unwatch(some) {
      for (const watch of some) watches.delete(watch)
    },
    async subscribe(kind, name, listener) {
      channels.add(kind, name, listener)
    },
    deliver: (channel, message) => channels.deliver(channel, message),
    unsubscribe: (kind, name, listener) => void channels.remove(kind, name, listener),
    async publish(channel, message) {
      channels.deliver(channel, message)
      const bytes = Buffer.from(channel, 'latin1')
      return channels
        .counts()
        .filter(([kind, name]) =>
          kind === 'channel' ? name === channel : globMatches(Buffer.from(name, 'latin1'), bytes),
        )
        .reduce((sum, [, , count]) => sum + count, 0)
    },
    async countSubscribers(wanted) {
      const counts = channels.counts()
      const known = new Map(
        counts.flatMap(([kind, name, count]) => (kind === 'channel' ? [[name, count]] : [])),
      )
      return {
        type: 'subscribers-counted',
        channels: wanted?.map((name) => [name, known.get(name) ?? 0] as const) ?? [...known],
        patterns: counts.filter(([kind]) => kind === 'pattern').length,
      }
    },
    wrote(event) {
      for (const watch of watches)
        if (!('bucket' in event) || watch.bucket === event.bucket) watch.emit(event)
    },
  }
}
