// Orders the adapters' calls behind this thread's unfinished writes to a bucket. Their libraries were written
// for a Redis connection, on which a read sees every earlier write, awaited or not.
//
// Invariant: a read or a clear starts only after the earlier writes and clears of its keys have settled. A
// write waits only for clears, because the bucket itself orders and combines the writes of a key.

import { getOrInsert } from '../base/maps.js'
import type { ClusterBucket } from '../client/bucket/bucket.js'
import { resumeCall } from '../client/home/await-home.js'

/** The keys that a call concerns. */
export type Scope = readonly string[] | { readonly prefix?: string }
/** For each key or prefix, a promise that resolves when all of its calls so far have settled. */
type Calls = Map<string, Promise<void>>

const byCluster = new WeakMap<object, Map<string, PendingWrites>>()

export class PendingWrites {
  private readonly writes: Calls = new Map()
  private readonly clears: Calls = new Map()
  /** The waits of writes that have not started. Later writes of the same keys must not overtake them. */
  private readonly delays: Calls = new Map()

  private constructor(private readonly bucket: object) {}

  /** Returns the instance that all `Bucket` objects of this name share. */
  static of(bucket: { readonly name: string }): PendingWrites {
    const cluster = (bucket as Partial<ClusterBucket<unknown>>).types?.core ?? bucket
    const byName = getOrInsert(byCluster, cluster, () => new Map())
    return getOrInsert(byName, bucket.name, () => new PendingWrites(bucket))
  }

  /** Starts the read synchronously if it has nothing to wait for. */
  read<R>(scope: Scope, start: () => R | Promise<R>): R | Promise<R> {
    if (this.writes.size + this.clears.size === 0) return start()
    const earlier = [...callsOf(this.writes, scope), ...this.clearsOf(scope)]
    return earlier.length === 0 ? start() : continueAfter(this.bucket, Promise.all(earlier), start)
  }

  /** Once `start` has returned, `isLatest` reports whether no later write of a key has been called. */
  write<R>(keys: readonly string[], start: (isLatest: (key: string) => boolean) => Promise<R>): Promise<R> {
    const run = () => start((key) => this.writes.get(key) === settled)
    const earlier = [...callsOf(this.delays, keys), ...this.clearsOf(keys)]
    const due = earlier.length === 0 ? undefined : Promise.all(earlier)
    const written = due === undefined ? run() : continueAfter(this.bucket, due, run)
    if (due !== undefined) track(this.delays, keys, due)
    const settled: Promise<void> = track(this.writes, keys, written)
    return written
  }

  clear<R>(prefix: string, start: () => Promise<R>): Promise<R> {
    const cleared = Promise.resolve(this.read({ prefix }, start))
    track(this.clears, [prefix], cleared)
    return cleared
  }

  private clearsOf(scope: Scope): Promise<void>[] {
    const overlaps = (cleared: string) =>
      'length' in scope
        ? scope.some((key) => String(key).startsWith(cleared))
        : cleared.startsWith(scope.prefix ?? '') || scope.prefix?.startsWith(cleared)
    return [...this.clears].filter(([cleared]) => overlaps(cleared)).map(([, call]) => call)
  }
}

function callsOf(calls: Calls, scope: Scope): Promise<void>[] {
  const keys =
    'length' in scope ? scope : [...calls.keys()].filter((key) => String(key).startsWith(scope.prefix ?? ''))
  return keys.map((key) => calls.get(key)).filter((call) => call !== undefined)
}

/** Records a call. It may fail before earlier calls of its keys have settled, so the record covers those. */
function track(calls: Calls, keys: readonly string[], call: Promise<unknown>): Promise<void> {
  const earlier = callsOf(calls, keys)
  const remove = () => {
    for (const key of keys) if (calls.get(key) === settled) calls.delete(key)
  }
  const settled = (earlier.length === 0 ? call : Promise.allSettled([call, ...earlier])).then(remove, remove)
  for (const key of keys) calls.set(key, settled)
  return settled
}

/** Runs a later step of a call, which a graceful shutdown waits for and does not refuse. */
export function continueAfter<V, R>(
  bucket: object,
  due: Promise<V>,
  step: (value: V) => R | Promise<R>,
): Promise<R> {
  // An application's wrapper gives no access to the cluster.
  const core = (bucket as Partial<ClusterBucket<unknown>>).types?.core
  if (core === undefined || core.current.requests.refuses(undefined)) return due.then(step)
  const allowClose = core.current.requests.delayClose()
  return due.then((value) => resumeCall(core, () => step(value))).finally(allowClose)
}
