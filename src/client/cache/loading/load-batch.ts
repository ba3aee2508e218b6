// Combines the loads of `getOrSetMany` into one call of its loader. Each missing key has its own load and its
// own lease. The loads are suspended here until it is known which keys need loading, share one timer and one
// signal, and are resumed a window at a time.
//
// Invariant: every load that was added is resumed exactly once.

import { AsyncResource } from 'node:async_hooks'
import { types } from 'node:util'
import { RingspunError } from '../../../base/errors.js'
import { attempt } from '../../../base/system/attempt.js'
import type { Millis } from '../../../base/units.js'
import { now, setImmediate } from '../../../runtime/threads/clock.js'
import { within } from '../../../runtime/threads/within.js'
import { isPlainObject } from '../../arguments/call-arguments.js'
import { describe } from '../../arguments/keys.js'
import { pace } from '../../requests/pace.js'
import { type EncodedValue, encodeValue } from '../../values/codec.js'
import { isPrimitive } from '../../values/master.js'
import type { Load, LoadedMany, ManyLoader } from '../api/api.js'
import { BatchStores } from './batch-stores.js'
import type { Loaded } from './loaded-entry.js'
import { loaderTimeout } from './loader-error.js'
import { LoaderRun } from './loader-run.js'
import type { LoadContext } from './outcome.js'

/** The number of keys that a batch looks up, stores or waits for at the same time. */
export const windowKeys = 128
/** An unresponsive node delays each window of lookups by at most this time. */
const lookupMsMax: Millis = 50
/** Several times the CPU time that a key takes outside the loader. */
const allowanceMsPerKey: Millis = 0.5

/** A load that waits for the loader of its batch (key-load.ts). */
export interface SuspendedLoad<T> {
  readonly request: { readonly loaderKey: string; readonly position: number }
  /** Stores the result and ends the load. */
  resume(loaded: Loaded<T>): void
}

/** One call of the loader. */
interface LoaderCall<T> {
  /** The loads that have not been cancelled. */
  readonly loads: Set<SuspendedLoad<T>>
  readonly run: LoaderRun<T>
  readonly startedAt: Millis
}

export class LoadBatch<T> {
  /** The time that the batch's leases get in addition, because each key also waits for the others. */
  readonly allowanceMs: Millis
  readonly stores = new BatchStores()
  /** The lookups and loads for which it is not yet known whether they need the loader. */
  private undecided = 0
  private onDecided: (() => void) | undefined
  private isSealed = false
  private isDue = false
  private waiting = new Set<SuspendedLoad<T>>()
  private readonly calls = new Set<LoaderCall<T>>()
  private readonly cancelled = new Map<SuspendedLoad<T>, Loaded<T>>()
  /** The loader runs in its caller's asynchronous context, even if another call has triggered it. */
  private readonly caller = new AsyncResource('ringspun:getOrSetMany')

  constructor(
    private readonly loadMany: ManyLoader<T>,
    keys: number,
    private readonly context: LoadContext<T>,
  ) {
    this.allowanceMs = Math.ceil(keys * allowanceMsPerKey)
  }

  /** Delays the loader until a matching call of `decided`. */
  expect(): void {
    this.undecided++
  }

  readonly decided = (): void => {
    if (--this.undecided === 0) this.onDecided?.()
    this.loadSoon()
  }

  /** Waits briefly for the lookups in flight. */
  async whenDecided(): Promise<void> {
    if (this.undecided === 0) return
    const decided = new Promise<void>((resolve) => {
      this.onDecided = resolve
    })
    await within(decided, { ms: lookupMsMax })
  }

  /** Called when the lookups of all keys have started. */
  seal(): void {
    this.isSealed = true
    this.loadSoon()
  }

  add(load: SuspendedLoad<T>): void {
    this.waiting.add(load)
    this.loadSoon()
  }

  /** Fails a load that still waits for the loader. A loader is aborted once all its loads are cancelled. */
  cancel(load: SuspendedLoad<T>, error: RingspunError): void {
    const call = [...this.calls].find(({ loads }) => loads.has(load))
    if (!(call?.loads ?? this.waiting).delete(load)) return
    this.cancelled.set(load, { error, kept: {}, ms: call === undefined ? 0 : now() - call.startedAt })
    if (this.cancelled.size === 1) void resumeAll(drain(this.cancelled), this.stores)
    if (call?.loads.size === 0) call.run.cancel(error)
  }

  /** Aborts the signals of the running loaders, but still accepts their results. */
  abortSignals(reason: RingspunError): void {
    for (const { run } of this.calls) run.abortSignal(reason)
  }

  /**
   * Defers the load to the end of the event loop iteration, because keys that waited for another load may
   * arrive in quick succession.
   */
  private loadSoon(): void {
    if (!this.isSealed || this.undecided > 0 || this.isDue || this.waiting.size === 0) return
    this.isDue = true
    setImmediate(() => {
      this.isDue = false
      if (this.waiting.size > 0) void this.caller.runInAsyncScope(this.load, this)
    })
  }

  private async load(): Promise<void> {
    const call = { loads: this.waiting, run: new LoaderRun<T>('', undefined), startedAt: now() }
    this.waiting = new Set()
    const ordered = [...call.loads].sort((a, b) => a.request.position - b.request.position)
    const resultAt = await this.callLoader(call, ordered)
    const results = function* (): Results<T> {
      for (const [at, load] of ordered.entries()) if (call.loads.has(load)) yield [load, resultAt(at)]
    }
    await resumeAll(results(), this.stores)
  }

  private async callLoader(
    call: LoaderCall<T>,
    ordered: readonly SuspendedLoad<T>[],
  ): Promise<(at: number) => Loaded<T>> {
    const { run, startedAt } = call
    const keys = ordered.map(({ request }) => request.loaderKey)
    const [first = ''] = keys
    const { name, settings, tables } = this.context
    const { timeout } = settings
    const load = ({ signal, keep }: Load<T>) => this.loadMany(keys.slice(), { signal, keep })
    if (tables.calls.closing !== undefined) run.abortSignal(tables.calls.closing)
    this.calls.add(call)
    try {
      run.limit(timeout, () => run.cancel(loaderTimeout(name, first, timeout)))
      const returned = await run.call(load)
      const [ms, kept] = [now() - startedAt, run.kept]
      const values = inOrder(returned, keys, name)
      // The loads are resumed over several turns, during which the application may change its objects.
      const snapshots = kept.store === false ? [] : values.map((value) => this.snapshotOf(value))
      return (at) => ({ value: values[at], snapshot: snapshots[at], kept, ms })
    } catch (error) {
      const failure = { error, kept: run.kept, ms: now() - startedAt }
      return () => failure
    } finally {
      run.end()
      this.calls.delete(call)
    }
  }

  private snapshotOf(value: unknown): EncodedValue | undefined {
    if (isPrimitive(value)) return undefined
    // After a failure, the key's load encodes the value again, and handles the error.
    return attempt(() => encodeValue(value, this.context.settings.loaderCodec, this.context.valueBytesMax))
  }
}

type Results<T> = Iterable<readonly [SuspendedLoad<T>, Loaded<T>]>

/** Yields the entries of a map, including those that are added meanwhile, and then empties it. */
function* drain<K, V>(map: Map<K, V>): Generator<[K, V]> {
  yield* map
  map.clear()
}

/** Each window waits for its writes, which would otherwise time out behind each other. */
async function resumeAll<T>(results: Results<T>, stores: BatchStores): Promise<void> {
  let resumed = 0
  for (const [load, loaded] of results) {
    load.resume(loaded)
    if (++resumed % windowKeys === 0) await stores.whenWritten()
    if (pace.isSpent()) await pace.nextTurn()
  }
}

/** Returns the loaded values in the order of the keys, with undefined where a Map or object has no value. */
function inOrder<T>(
  loaded: LoadedMany<T>,
  keys: readonly string[],
  cache: string,
): readonly (T | undefined)[] {
  if (Array.isArray(loaded) && loaded.length === keys.length) return loaded.slice()
  if (types.isMap(loaded)) {
    // Database IDs are often numbers, whereas keys are strings.
    const byKey = new Map<string, T>()
    for (const [key, value] of loaded as ReadonlyMap<unknown, T>) byKey.set(String(key), value)
    return keys.map((key) => byKey.get(key))
  }
  if (isPlainObject(loaded))
    return keys.map((key) => (Object.hasOwn(loaded, key) ? (loaded[key] as T) : undefined))
  const got = Array.isArray(loaded) ? `an array of ${loaded.length}` : describe(loaded)
  const reason = `the loader returned ${got} for ${keys.length} keys of the cache ${cache}: return a Map or a plain object indexed by key`
  throw new RingspunError('loader-empty', reason, { cache })
}
