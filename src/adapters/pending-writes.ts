// Orders the adapters' calls behind this thread's unfinished writes to a bucket. Their libraries were written
// for a Redis connection, on which a read sees every earlier write, awaited or not.
//
// Invariant: a read or a clear starts only after the earlier writes of its keys have settled, and a read or a
// write only after earlier clears are done with its keys (running-clear.ts). A write waits for no other
// write, because the bucket itself orders and combines the writes of a key.

import { RingspunError } from '../base/errors.js'
import type { ClusterBucket } from '../client/bucket/bucket.js'
import { resumeCall } from '../client/home/await-home.js'
import { graceMs } from '../client/requests/open-requests.js'
import { within } from '../runtime/threads/within.js'
import { type ClearedBucket, RunningClear } from './running-clear.js'

/** The keys that a call concerns. */
export type Scope = readonly string[] | { readonly prefix?: string }
/** For each key, a promise that resolves when all of its calls so far have settled. */
type Calls = Map<string, Promise<void>>

const byCluster = new WeakMap<object, Map<string, PendingWrites>>()

export class PendingWrites {
  private readonly writes: Calls = new Map()
  /** For each clear, a promise that resolves when it has settled. */
  private readonly clears = new Map<RunningClear, Promise<unknown>>()
  /** The waits of writes that have not started. Later writes of the same keys must not overtake them. */
  private readonly delays: Calls = new Map()

  private constructor(private readonly bucket: { readonly name: string }) {}

  /** Returns the instance that all `Bucket` objects of this name share. */
  static of(bucket: { readonly name: string }): PendingWrites {
    const cluster = (bucket as Partial<ClusterBucket<unknown>>).types?.core ?? bucket
    const byName = byCluster.getOrInsertComputed(cluster, () => new Map())
    return byName.getOrInsertComputed(bucket.name, () => new PendingWrites(bucket))
  }

  /** Starts the read synchronously if it has nothing to wait for. */
  read<R>(scope: Scope, start: () => R | Promise<R>): R | Promise<R> {
    if (this.writes.size + this.clears.size === 0) return start()
    const clears =
      'length' in scope ? this.overtakeClears(scope) : this.clearsOf(scope.prefix).map(([, end]) => end)
    const earlier = [...callsOf(this.writes, scope), ...clears]
    if (earlier.length === 0) return start()
    const due = Promise.all(earlier)
    // A listing, like a clear, has a timeout for each page, but none for the whole call.
    return 'length' in scope
      ? this.startAfter(due, 'read', start).result
      : continueAfter(this.bucket, due, start)
  }

  /** Once `start` has returned, `isLatest` reports whether no later write of a key has been called. */
  write<R>(keys: readonly string[], start: (isLatest: (key: string) => boolean) => Promise<R>): Promise<R> {
    const run = () => start((key) => this.writes.get(key) === settled)
    const earlier = [...callsOf(this.delays, keys), ...this.overtakeClears(keys)]
    const due = earlier.length === 0 ? undefined : Promise.all(earlier)
    const delayed = due && this.startAfter(due, 'write', run)
    const written = delayed?.work ?? run()
    if (due !== undefined) track(this.delays, keys, due)
    const settled: Promise<void> = track(this.writes, keys, written)
    return delayed?.result ?? written
  }

  clear(bucket: ClearedBucket, prefix: string): Promise<number> {
    const clear = new RunningClear(bucket, prefix)
    const others = this.clearsOf(prefix).map(([other]) => other.canBeOvertaken)
    const earlier = [...callsOf(this.writes, { prefix }), ...others]
    const run = () => clear.run()
    const cleared = earlier.length === 0 ? run() : continueAfter(this.bucket, Promise.all(earlier), run)
    const remove = () => this.clears.delete(clear)
    this.clears.set(clear, cleared.then(remove, remove))
    return cleared
  }

  private clearsOf(prefix = ''): [RunningClear, Promise<unknown>][] {
    return [...this.clears].filter(
      ([clear]) => clear.prefix.startsWith(prefix) || prefix.startsWith(clear.prefix),
    )
  }

  private overtakeClears(keys: readonly string[]): Promise<unknown>[] {
    return [...this.clears.keys()].flatMap((clear) => {
      const covered = keys.filter((key) => String(key).startsWith(clear.prefix))
      if (covered.length === 0) return []
      return continueAfter(this.bucket, clear.canBeOvertaken, () => clear.overtake(covered))
    })
  }

  /**
   * Starts a call after its wait. `result` fails once the wait and the call together exceed the cluster's
   * timeout. A call that has not started by then never starts; otherwise, its `work` continues.
   */
  private startAfter<R>(
    due: Promise<unknown>,
    kind: 'read' | 'write',
    start: () => R | Promise<R>,
  ): { readonly work: Promise<R>; readonly result: Promise<R> } {
    const { bucket } = this
    const ms = (bucket as Partial<ClusterBucket<unknown>>).types?.core.current.timeoutMs
    let hasStarted = false
    let failure: RingspunError | undefined
    const work = continueAfter(bucket, due, () => {
      if (failure !== undefined) throw failure
      hasStarted = true
      return start()
    })
    // An application's wrapper gives no access to the timeout.
    if (ms === undefined) return { work, result: work }
    const late = (): RingspunError => {
      const reason = `a ${kind} in bucket ${bucket.name} did not finish within ${ms} ms, including its wait for an earlier write or clear`
      const code = kind === 'write' && hasStarted ? 'deadline' : 'expired'
      failure = new RingspunError(code, reason, { bucket: bucket.name })
      return failure
    }
    // The second timer lets a thread that was blocked receive its responses first.
    return { work, result: within(work, { ms }).then(() => within(work, { ms: graceMs, late })) }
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
