// Publishes events to `node:diagnostics_channel`, in the thread where they happen. Without a subscriber, an
// event costs one check.

import { channel, tracingChannel } from 'node:diagnostics_channel'
import { isBytes } from '../../base/bytes.js'
import type { Millis } from '../../base/units.js'
import { isCacheBucket } from '../arguments/keys.js'

const calls = tracingChannel<object, object>('ringspun:request')

export function isTraced(): boolean {
  return calls.hasSubscribers
}

interface Observed {
  readonly name: string
}

/**
 * Calls a method, and publishes the call for tracers that draw spans. The message is
 * `{ operation, bucket or cache, key or keys }`, to which the channel adds `result` or `error`. The arguments
 * are passed one by one, so that a call without a tracer allocates nothing.
 */
export function traced<S extends Observed, R extends Promise<unknown>, A, B, C>(
  owner: 'bucket' | 'cache',
  self: S,
  operation: string,
  method: (this: S, first: A, second: B, third: C) => R,
  first?: A,
  second?: B,
  third?: C,
): R {
  if (!calls.hasSubscribers || isCacheBucket(self.name))
    return method.call(self, first as A, second as B, third as C)
  const call = { operation, [owner]: self.name, ...keysIn(operation, first) }
  return publish(call, method.bind(self, first as A, second as B, third as C))
}

function publish<R extends Promise<unknown>>(call: { readonly operation: string }, run: () => R): R {
  let result: R | undefined
  const promise = calls.tracePromise(() => {
    result = run()
    return result
  }, call)
  return (call.operation === 'range' ? withEntries(promise, result) : promise) as R
}

/** A range is both a promise of its first page and an async iterable of its entries. */
function withEntries(traced: Promise<unknown>, result: unknown): Promise<unknown> {
  const value = () => {
    // The loop reports a failure of the first page, so the traced promise must not report it again.
    traced.catch(() => {})
    return (result as AsyncIterable<unknown>)[Symbol.asyncIterator]()
  }
  return Object.defineProperty(traced, Symbol.asyncIterator, { value })
}

const isKey = (argument: unknown): boolean => typeof argument === 'string' || isBytes(argument)

/** Subscribers export keys, so a value must never pass for one, not even in a call that will be refused. */
function keysIn(operation: string, argument: unknown): object {
  if (!Array.isArray(argument)) return isKey(argument) ? { key: argument } : {}
  const keys =
    operation === 'putMany'
      ? argument.map((entry) => (Array.isArray(entry) ? entry[0] : undefined))
      : argument
  return { keys: keys.filter(isKey) }
}

const loads = channel('ringspun:cache:load')
const invalidations = channel('ringspun:cache:invalidate')
const tiers = channel('ringspun:cache:tier-failed')

/** Publishes a finished load. `error` is set if it failed. */
export function loadEnded(cache: string, key: string, ms: Millis, error: unknown): void {
  if (loads.hasSubscribers) loads.publish({ cache, key, ms, error })
}

/** Publishes an invalidation. `tags` is undefined for the whole cache. */
export function invalidated(cache: string, tags: readonly string[] | undefined, how: 'stale' | 'gone'): void {
  if (invalidations.hasSubscribers) invalidations.publish({ cache, tags, how })
}

/** Publishes a failed call to a tier, which the cache has tolerated. */
export function tierFailed(cache: string, operation: 'get' | 'set' | 'delete', error: unknown): void {
  if (tiers.hasSubscribers) tiers.publish({ cache, operation, error })
}
