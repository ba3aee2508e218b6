// Events for `node:diagnostics_channel`, in the thread where they happen. Without a subscriber they cost one look.

import { channel, tracingChannel } from 'node:diagnostics_channel'
import type { Millis } from '../base/units.js'
import { isBytes } from './call-arguments.js'
import { isCacheBucket } from './keys.js'

const calls = tracingChannel<unknown, object>('ringspun:request')

/** The methods that `observe` publishes. A `deleteMany` is a `delete` for each key. */
const methods = {
  bucket: [
    'get',
    'put',
    'update',
    'delete',
    'expire',
    'getMany',
    'putMany',
    'scan',
    'range',
    'count',
    'clear',
  ],
  cache: ['getOrSet', 'getOrSetMany', 'get', 'set', 'delete', 'invalidate', 'clear'],
  /** The waits for the home of a bucket, as calls of their own. */
  homed: ['refreshFromHome', 'carryToHome'],
}

interface Observed {
  readonly name: string
}

type Method = (...args: readonly unknown[]) => Promise<unknown>

/**
 * Publishes the calls of a class, for tracers that draw spans: `{ operation, bucket or cache, key or keys }`, to which the channel adds
 * `result` or `error`.
 */
export function observe(type: { readonly prototype: Observed }, kind: keyof typeof methods): void {
  const prototype = type.prototype as unknown as Record<string, Method>
  const owner = kind === 'cache' ? 'cache' : 'bucket'
  for (const operation of methods[kind]) {
    const method = prototype[operation] as Method
    // Three parameters, because an array of them would be allocated for each call.
    prototype[operation] = function (this: Observed, first?: unknown, second?: unknown, third?: unknown) {
      if (!calls.hasSubscribers || isCacheBucket(this.name)) return method.call(this, first, second, third)
      const call = { operation, [owner]: this.name, ...keysIn(first) }
      let made: Promise<unknown> | undefined
      const traced = calls.tracePromise(() => {
        made = method.call(this, first, second, third)
        return made
      }, call)
      return operation === 'range' ? withEntries(traced, made) : traced
    }
  }
}

/** A range is both a promise of its first page and an async iterable of its entries. */
function withEntries(traced: Promise<unknown>, made: unknown): Promise<unknown> {
  const value = () => {
    // The loop reports a failure of the first page, so the traced promise must not report it again.
    traced.catch(() => {})
    return (made as AsyncIterable<unknown>)[Symbol.asyncIterator]()
  }
  return Object.defineProperty(traced, Symbol.asyncIterator, { value })
}

function keysIn(argument: unknown): object {
  if (typeof argument === 'string' || isBytes(argument)) return { key: argument }
  return Array.isArray(argument) ? { keys: argument } : {}
}

const loads = channel('ringspun:cache:load')
const invalidations = channel('ringspun:cache:invalidate')
const tiers = channel('ringspun:cache:tier-failed')

/** `error`: that of a load that has failed. */
export function loadEnded(cache: string, key: string, ms: Millis, error: unknown): void {
  if (loads.hasSubscribers) loads.publish({ cache, key, ms, error })
}

/** `tags`: undefined for the whole cache. */
export function invalidated(cache: string, tags: readonly string[] | undefined, how: 'stale' | 'gone'): void {
  if (invalidations.hasSubscribers) invalidations.publish({ cache, tags, how })
}

/** A function of the tier has failed, and the cache went on without it. */
export function tierFailed(cache: string, operation: 'get' | 'set' | 'delete', error: unknown): void {
  if (tiers.hasSubscribers) tiers.publish({ cache, operation, error })
}
