// A single-flight load of one key, shared by all calls in this thread that want the value. It either takes
// the key's lease and calls the loader, or waits for the thread that holds the lease and reads its result. If
// there is no result because that thread has exited or stalled, it tries again. A load of
// `getOrSetMany` does not call the loader itself: it is suspended until its batch resumes it (load-batch.ts).
//
// Invariant: the number of the last invalidation is read before the loader starts. A value whose origin
// changed during the load is therefore invalid from the start.

import { onAbort } from '../../base/abort.js'
import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { cacheWall, clearInterval, clearTimeout, now, setTimeout } from '../../runtime/threads/clock.js'
import type { Lease } from '../../runtime/threads/leases.js'
import { within } from '../../runtime/threads/within.js'
import { checkOptions } from '../arguments/option-checks.js'
import { loadEnded } from '../cluster/diagnostics.js'
import { pace } from '../requests/pace.js'
import { type EncodedValue, encodeTransient } from '../values/codec.js'
import type { KeepOptions, Load, Loader } from './api.js'
import { storeWaitMsMax } from './batch-stores.js'
import { CacheEntry, headBytes, isInFuture, kinds } from './entry.js'
import { tagNames } from './key-space.js'
import { backgroundStallMs, foregroundStallMs, outwaitLease, startHeartbeat } from './lease-heartbeat.js'
import type { LoadBatch, Loaded, SuspendedLoad } from './load-batch.js'
import { loaderEmpty, loaderTimeout } from './loader-error.js'
import { checkTags, keepShape } from './options.js'
import {
  isUncacheable,
  type LoadContext,
  type LoadOutcome,
  type LoadRequest,
  type LoadSuccess,
  outcomeOf,
  storeOutcome,
  withCacheRemedy,
} from './outcome.js'
import type { LoadInFlight } from './tables.js'
import { tierWrite } from './tier-link.js'

/** The statistic that counts the call that started a load. It is reported as soon as it is known. */
type CallKind = 'hits' | 'misses' | 'joined'

/** How long after the load's timeout another thread may take over the lease. */
const overdueMs: Millis = 500
const noValue = { encoding: 0, bytes: Buffer.alloc(0) }
/** Stands in for the loader of a batch while the tier is consulted. */
const noLoader = () => undefined as never
/** `loads` are this thread's loads that other calls may join, by key. */
type JoinableContext<T> = LoadContext<T> & { readonly loads: Map<string, KeyLoad<T>> }

export class KeyLoad<T> implements LoadInFlight, SuspendedLoad<T> {
  private readonly batch: LoadBatch<T> | undefined
  private outcome: LoadOutcome<T> | undefined
  /** Created by the first `wait`. */
  private ended: Promise<LoadOutcome<T>> | undefined
  private onEnded: ((outcome: LoadOutcome<T>) => void) | undefined
  private onAwaited: (() => void) | undefined
  /** Created on first use, which takes microseconds. Most loaders never ask for the signal. */
  private controller: AbortController | undefined
  private heartbeat: NodeJS.Timeout | undefined
  /** The number of the last invalidation before the loader started. */
  private number = 0
  private isClassified = false
  private cancellation: RingspunError | undefined
  private rejectLoader: ((reason: RingspunError) => void) | undefined
  /** The number of waiting calls. */
  private calls = 0
  private isBackground: boolean
  private lease: Lease | undefined
  private hasWaited = false
  /** When the loader times out. An idle thread runs its next calls before the overdue timer. */
  private dueAt: Millis = Number.POSITIVE_INFINITY
  private previous: CacheEntry | undefined
  /** The decoded value of `previous`, once the loader has accessed it. */
  private decodedPrevious: { readonly value: unknown } | undefined
  private hasFailedBefore = false
  /** True if the value is being refreshed before expiry. The tier's identical value must not be reused. */
  private isEarly = false

  /** A `refresh` runs in the background. A `retry` is for a call that the statistics have already counted. */
  constructor(
    private readonly context: JoinableContext<T>,
    readonly request: LoadRequest<T>,
    private readonly cause: 'call' | 'retry' | 'refresh',
  ) {
    this.isBackground = cause === 'refresh'
    this.batch = typeof request.loader === 'function' ? undefined : request.loader
    this.batch?.expect()
    context.tables.loads.add(this)
    if (request.options.mode !== 'bypass') context.loads.set(request.text, this)
    void this.endWith(this.run())
  }

  /** Ends the load with the outcome of `work`. There is no outcome if the load was suspended. */
  private async endWith(work: Promise<LoadOutcome<T> | undefined>): Promise<void> {
    let outcome: LoadOutcome<T> | undefined
    try {
      outcome = await work
    } catch (error) {
      this.release()
      outcome = { type: 'failed', error }
    }
    if (outcome === undefined) return
    const { tables, loads } = this.context
    this.classify(undefined)
    tables.loads.delete(this)
    if (loads.get(this.request.text) === this) loads.delete(this.request.text)
    this.outcome = outcome
    this.onEnded?.(outcome)
  }

  private get signal(): AbortSignal {
    this.controller ??= new AbortController()
    if (this.cancellation !== undefined) this.controller.abort(this.cancellation)
    return this.controller.signal
  }

  private get allowanceMs(): Millis {
    return this.batch?.allowanceMs ?? 0
  }

  /**
   * False if the load was cancelled, or the key has since been deleted, set or loaded. New calls must then
   * not join this load.
   */
  get isCurrent(): boolean {
    if (this.cancellation !== undefined || now() > this.dueAt + overdueMs) return false
    return this.lease === undefined || this.context.tables.leases.isValid(this.lease)
  }

  cancel(reason: RingspunError): void {
    this.cancellation ??= reason
    this.rejectLoader?.(reason)
    this.controller?.abort(reason)
    this.batch?.cancel(this, reason)
  }

  /** Counts a call as waiting. The call must then `wait`, but may do so much later. */
  join(): this {
    this.calls++
    return this
  }

  /** Waits for the outcome. After `patienceMs`, returns undefined while the load runs in the background. */
  wait(signal: AbortSignal | undefined): Promise<LoadOutcome<T>>
  wait(signal: AbortSignal | undefined, patienceMs: Millis): Promise<LoadOutcome<T> | undefined>
  wait(
    signal: AbortSignal | undefined,
    patienceMs = Number.POSITIVE_INFINITY,
  ): Promise<LoadOutcome<T> | undefined> {
    this.ended ??= new Promise((resolve) => {
      if (this.outcome === undefined) this.onEnded = resolve
      else resolve(this.outcome)
    })
    const { ended } = this
    this.onAwaited?.()
    const isPatient = patienceMs === Number.POSITIVE_INFINITY
    if (signal === undefined && isPatient) return ended
    return new Promise((resolve, reject) => {
      const late = () => {
        this.isBackground = true
        this.calls--
        if (this.lease?.isOwn) this.context.tables.leases.renew(this.lease, this.stallMs())
        end()
        resolve(undefined)
      }
      const aborted = () => {
        end()
        reject(abortedCall(signal))
        if (--this.calls === 0) this.abandon()
      }
      const timer = isPatient ? undefined : setTimeout(late, Math.min(patienceMs, timerMsMax))
      const end = () => {
        clearTimeout(timer)
        unsubscribe()
      }
      const unsubscribe = onAbort(signal, aborted)
      void ended.then((outcome) => {
        end()
        resolve(outcome)
      })
      if (signal?.aborted) aborted()
    })
  }

  /** Called when no call in this thread is waiting any more. */
  private abandon(): void {
    const { lease } = this
    const isAwaited = lease?.isOwn === true && this.context.tables.leases.isAwaited(lease)
    if (typeof isAwaited === 'boolean') this.abandonUnless(isAwaited)
    else void isAwaited.then((isIt) => this.abandonUnless(isIt))
  }

  /** Cancels the load unless it is still needed. `isAwaited` is true if another thread is waiting for it. */
  private abandonUnless(isAwaited: boolean): void {
    if (this.isBackground || isAwaited || this.calls > 0) return
    this.cancel(new RingspunError('aborted', 'all calls that waited for this loader were aborted'))
  }

  private async run(): Promise<LoadOutcome<T> | undefined> {
    const { tables, settings, entries } = this.context
    const { request } = this
    const { leases } = tables
    if (request.options.mode === 'bypass') {
      this.classify('misses')
      return this.load()
    }
    for (;;) {
      // The result of the other load will be newer than this. Anything older may predate a `delete`.
      const since = cacheWall()
      const taken = leases.take(
        request.leaseKey,
        settings.timeout + overdueMs + this.allowanceMs,
        this.stallMs(),
      )
      const lease = taken instanceof Promise ? await taken : taken
      this.lease = lease
      if (lease === undefined || lease.isOwn) return this.lead(lease)
      this.classify('joined')
      this.hasWaited = true
      if (this.batch !== undefined && this.ended === undefined) await this.untilAwaited()
      const hasEnded = await outwaitLease(leases, lease, this.signal, () => this.calls > 0)
      if (!hasEnded) return this.lead(undefined)
      const isNew = ({ createdAt }: CacheEntry) => createdAt >= since && !isInFuture(createdAt, cacheWall())
      const entry = await entries.read(request.key)
      if (entry !== undefined && isNew(entry)) return { type: 'entry', entry }
      const outcome = await entries.readOutcome(request.text)
      if (outcome !== undefined && isNew(outcome)) return this.adopt(outcome) ?? this.lead(undefined)
    }
  }

  /**
   * Watching another thread's lease takes timers and signals, so a batch does it for one window at a time.
   */
  private untilAwaited(): Promise<void> {
    if (this.calls === 0 && this.isBackground) {
      this.cancellation = new RingspunError('aborted', 'another thread is refreshing the key')
      throw this.cancellation
    }
    return new Promise((resolve) => {
      this.onAwaited = resolve
    })
  }

  /** Returns another load's outcome, or undefined if this thread must load an uncacheable value itself. */
  private adopt(entry: CacheEntry): LoadOutcome<T> | undefined {
    const outcome = outcomeOf<T>(entry)
    return outcome.type === 'failed' && this.tolerates(outcome.error) ? undefined : outcome
  }

  private tolerates(error: unknown): boolean {
    return this.context.settings.uncacheable === 'return' && isUncacheable(error)
  }

  /** How long this thread's event loop may stop before other threads revoke its lease. */
  stallMs(): Millis {
    if (this.isBackground && this.calls === 0) return backgroundStallMs + this.allowanceMs
    return (this.hasWaited ? this.context.settings.timeout + overdueMs : foregroundStallMs) + this.allowanceMs
  }

  /** `how` is undefined if the load has failed before it was known. */
  private classify(how: CallKind | undefined): void {
    if (this.isClassified) return
    this.isClassified = true
    if (how !== undefined && this.cause === 'call') this.context.counts.count(how)
    this.batch?.decided()
  }

  /**
   * Loads the key as the holder of its lease. `lease` is undefined if the lease table is full or the lease
   * is stuck in another thread, and the value then goes only to the calls in this thread.
   */
  private async lead(lease: Lease | undefined): Promise<LoadOutcome<T> | undefined> {
    this.heartbeat = lease && startHeartbeat(this.context.tables.leases, lease, this, this.allowanceMs)
    const known = await this.findKnown()
    this.classify(known === undefined || known.type === 'failed' ? 'misses' : 'hits')
    if (known === undefined) return this.load()
    this.release()
    return known
  }

  private release(): void {
    clearInterval(this.heartbeat)
    this.heartbeat = undefined
    if (this.lease?.isOwn) this.context.tables.leases.release(this.lease)
  }

  /**
   * Stores the outcome, which is usually immediate. If the store is slow, this thread's calls return first,
   * and the lease makes other calls wait for the write.
   */
  private async storeAndRelease(lease: Lease, outcome: LoadOutcome<T>): Promise<void> {
    const release = () => this.release()
    const { context, request, hasFailedBefore } = this
    const store = (written?: () => void) =>
      storeOutcome(context, request, lease, outcome, hasFailedBefore, written).then(release, release)
    await within(this.batch?.stores.add(store) ?? store(), { ms: storeWaitMsMax })
  }

  /**
   * Looks for a result that makes the load unnecessary. Another thread may have loaded the key before this
   * one got the lease, or a load may have just failed.
   */
  private async findKnown(): Promise<LoadOutcome<T> | undefined> {
    const { entries, tables, scopeSlots } = this.context
    const { key, text, newerThan, options } = this.request
    const { invalidations } = tables
    const entry = await entries.read(key)
    const state = entry?.stateAt(cacheWall(), invalidations, scopeSlots) ?? 'gone'
    // A forced load has no use for an entry that only seems newer because the clock has moved backwards.
    const isNewer = (at: Millis) => at > newerThan && (options.mode !== 'load' || at <= cacheWall())
    if (entry !== undefined && state === 'fresh' && isNewer(entry.createdAt))
      return { type: 'entry', entry, isFound: true }
    if (state !== 'gone') this.previous = entry
    this.isEarly = state === 'fresh'
    const outcome = await entries.readOutcome(text)
    if (outcome?.isFailure !== true) return undefined
    this.hasFailedBefore = true
    const isRecent = outcome.stateAt(cacheWall(), invalidations, scopeSlots) === 'fresh'
    return isRecent && options.mode !== 'load' ? this.adopt(outcome) : undefined
  }

  /** Resolves to undefined if the load now waits for its batch. */
  private async load(): Promise<LoadOutcome<T> | undefined> {
    const { context, request } = this
    const { loader } = request
    const startedAt = now()
    this.number = context.tables.invalidations.last
    let kept: KeepOptions = {}
    const keep = (options: KeepOptions) => {
      checkOptions(options, keepShape, 'keep')
      kept = { ...kept, ...options }
    }
    let isInTier = false
    const foundInTier = () => {
      isInTier = true
    }
    try {
      let value: T | undefined
      if (typeof loader === 'function') value = await this.callLoader(loader, keep, foundInTier)
      else {
        if (context.settings.hasTier) value = await this.callLoader(noLoader, keep, foundInTier)
        if (!isInTier) return this.suspend(loader)
      }
      return this.complete({ value, kept, ms: now() - startedAt }, isInTier)
    } catch (error) {
      return this.complete({ error, ms: now() - startedAt }, isInTier)
    }
  }

  private suspend(batch: LoadBatch<T>): undefined {
    if (this.cancellation !== undefined) throw this.cancellation
    this.dueAt = now() + this.context.settings.timeout + batch.allowanceMs
    // Only the read of the tier has used these.
    this.controller = undefined
    this.rejectLoader = undefined
    batch.add(this)
  }

  resume(loaded: Loaded<T>): void {
    void this.endWith(this.complete(loaded, false))
  }

  /** Encodes, counts and stores the result of the loader or the tier. */
  private async complete(loaded: Loaded<T>, isInTier: boolean): Promise<LoadOutcome<T>> {
    const { name, counts } = this.context
    let outcome: LoadOutcome<T>
    try {
      if ('error' in loaded) throw loaded.error
      outcome = this.valueLoaded(loaded.value, loaded.kept, this.number, loaded.ms)
      pace.charge(outcome.entry.end)
    } catch (error) {
      outcome = { type: 'failed', error }
    }
    if (!isInTier) {
      const failure = outcome.type === 'failed' ? outcome : undefined
      counts.countLoad(loaded.ms, failure)
      loadEnded(name, this.request.loaderKey, loaded.ms, failure?.error)
    } else if (outcome.type === 'entry') {
      // A value that came from the tier need not be written back to it.
      outcome = { ...outcome, forTier: undefined }
    }
    if (this.lease?.isOwn) await this.storeAndRelease(this.lease, outcome)
    return outcome
  }

  /** Calls the loader, unless the tier has a value. In that case it calls `foundInTier`. */
  private callLoader(loader: Loader<T>, keep: Load<T>['keep'], foundInTier: () => void): Promise<T> {
    const { previous, request, context, isEarly } = this
    const signalOf = () => this.signal
    const show = () => {
      this.decodedPrevious ??= { value: previous?.value }
      return this.decodedPrevious.value as T | undefined
    }
    const { timeout } = context.settings
    this.dueAt = now() + timeout
    const { loaderKey: key, text, options } = request
    const { mode = 'normal' } = options
    const tier = mode === 'bypass' ? undefined : context.tier()
    const newerThan = mode === 'load' ? Number.POSITIVE_INFINITY : isEarly ? (previous?.expiresAt ?? 0) : 0
    const load: Load<T> = {
      key,
      get signal() {
        return signalOf()
      },
      keep,
      get previous() {
        return show()
      },
    }
    return new Promise((resolve, reject) => {
      if (this.cancellation !== undefined) throw this.cancellation
      const timer = setTimeout(() => this.cancel(loaderTimeout(key, timeout)), timeout)
      this.rejectLoader = reject
      const ended = (settle: () => void) => {
        clearTimeout(timer)
        settle()
      }
      new Promise<T>((done) =>
        done(tier === undefined ? loader(load) : tier.load(text, load, loader, newerThan, foundInTier)),
      ).then(
        (value) => ended(() => resolve(value)),
        (error: unknown) => ended(() => reject(error)),
      )
    })
  }

  private valueLoaded(
    value: T | undefined,
    kept: KeepOptions,
    number: number,
    loadMs: Millis,
  ): LoadSuccess<T> {
    if (value === undefined) throw loaderEmpty(this.request.loaderKey)
    const { settings, valueBytesMax } = this.context
    const { options } = this.request
    const { ttl = options.ttl ?? settings.ttl } = kept
    const { stale = options.stale ?? settings.stale, grace = options.grace ?? settings.grace } = kept
    const { prefixes } = this.context.keys
    const tags = tagNames(prefixes, [...checkTags(options.tags), ...(kept.tags ?? [])])
    const named = this.context.slotsOf(tags)
    const unnamed =
      kept.tags === undefined ? this.slotsOfPrevious(value).filter((slot) => !named.includes(slot)) : []
    const slots = [...named, ...unnamed]
    const kind = kinds.value
    const head = {
      kind,
      createdAt: cacheWall(),
      loadMs,
      ttl: withJitter(ttl, settings.jitter),
      stale,
      grace,
      number,
      slots,
    }
    const encoded =
      kept.store === false ? undefined : this.encode(value, valueBytesMax - headBytes(slots.length))
    if (encoded === undefined) return { type: 'value', value, entry: CacheEntry.of(head, noValue) }
    // A tier needs the names of all tags, and tags inherited from `previous` are known only by their slots.
    const forTier = unnamed.length > 0 ? undefined : tierWrite(value, head, [...tags, ...prefixes], true)
    return { type: 'entry', entry: CacheEntry.of(head, encoded), forTier }
  }

  /** Returns undefined if the value is to be returned uncached. The bytes must be copied at once. */
  private encode(value: T, bytesMax: number): EncodedValue | undefined {
    try {
      return encodeTransient(value, this.context.settings.codec, bytesMax)
    } catch (error) {
      if (this.tolerates(error)) return undefined
      throw withCacheRemedy(error)
    }
  }

  /**
   * A loader that returns `previous` inherits its tags, because a "not modified" response from the origin
   * does not repeat them.
   */
  private slotsOfPrevious(value: T): readonly number[] {
    return this.decodedPrevious?.value === value ? (this.previous?.slots ?? []) : []
  }
}

/** The longest delay that a timer supports. */
const timerMsMax: Millis = 0x7fff_ffff

function withJitter(ttl: Millis, jitter: number): Millis {
  return ttl === Number.POSITIVE_INFINITY ? ttl : ttl * (1 - jitter * Math.random())
}

export function abortedCall(signal: AbortSignal | undefined): RingspunError {
  return new RingspunError('aborted', 'the signal of the call was aborted', {}, signal?.reason)
}

/** Resolves like `work`, and rejects as soon as the signal is aborted. */
export function untilAborted<R>(work: Promise<R>, signal: AbortSignal | undefined): Promise<R> {
  return signal === undefined ? work : within(work, { signal, aborted: () => abortedCall(signal) })
}
