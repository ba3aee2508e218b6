// `bucket.watch`: the events of a bucket as an async iterator.

import type { BucketEvent, WatchedKeys, WatchOptions } from '../api-events.js'
import type { ClusterCore } from '../core.js'
import { keyText } from '../keys.js'
import { abortSignal, checkOptions, oneOf, onUse } from '../option-checks.js'
import type { BucketWatch } from './bucket-watches.js'
import { EventQueue } from './event-queue.js'

const shape = { prefix: onUse, keyType: oneOf('bytes', 'text'), signal: abortSignal }

export function watchBucket<K extends keyof WatchedKeys>(
  core: ClusterCore,
  bucket: string,
  options: WatchOptions<K>,
): AsyncIterableIterator<BucketEvent<WatchedKeys[K]>> {
  checkOptions(options, shape, 'watch')
  const { prefix = '', keyType, signal } = options
  const isText = keyType === 'text'
  core.requests.check(undefined)
  const queue = new EventQueue<BucketEvent<WatchedKeys[K]>>((full) => {
    full.empty()
    full.push({ type: 'missed', reason: 'slow' })
  })
  const watch: BucketWatch = {
    bucket,
    prefix: prefix.length === 0 ? '' : keyText(prefix),
    isBegun: false,
    tell(event) {
      if (event.type === 'clear') queue.push({ type: 'clear' })
      else if (event.type === 'missed') queue.push(event)
      else {
        const bytes = Buffer.from(event.key, 'latin1')
        queue.push({ type: event.type, key: (isText ? bytes.toString() : bytes) as WatchedKeys[K] })
      }
    },
  }
  void core.events.watch([watch])
  endWithSignal(core, queue, signal, () => core.events.unwatch([watch]))
  return queue
}

/** Ends the queue with its signal and with the cluster. */
export function endWithSignal(
  core: ClusterCore,
  queue: { end(): void; endWith(release: () => void): void },
  signal: AbortSignal | undefined,
  release: () => void,
): void {
  const end = () => queue.end()
  const forget = core.events.atClose(end)
  signal?.addEventListener('abort', end, { once: true })
  queue.endWith(() => {
    forget()
    signal?.removeEventListener('abort', end)
    release()
  })
  if (signal?.aborted) end()
}
