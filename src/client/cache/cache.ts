// The cache object that applications use. It serves hits from shared memory, and starts or joins a load on a
// miss (key-load.ts).
//
// Invariant: every method classifies an entry with `Entry.stateAt`, so all of them agree on whether it is
// usable.

import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { type How, wholeSlot } from '../../runtime/shared/invalidations.js'
import { cacheWall } from '../../runtime/threads/clock.js'
import type { BucketOptions, KeyInput } from '../api.js'
import { checkBatch } from '../bucket/batch.js'
import type { ClusterBucket } from '../bucket/bucket.js'
import { printed } from '../bucket/results.js'
import type { ClusterCore } from '../core.js'
import { invalidated, traced } from '../diagnostics.js'
import { explainLoad } from '../explain.js'
import { cacheBucket, describe, isBucketName } from '../keys.js'
import { checkOneOf, checkOptions, noOptions, unsupported } from '../option-checks.js'
import { encodeValue } from '../values/codec.js'
import type {
  Cache,
  CachedFunction,
  CachedOptions,
  CacheGetOptions,
  CacheSetOptions,
  CacheStats,
  Hit,
  Loader,
  ManyLoader,
} from './api.js'
import { cachedFunction } from './cached-function.js'
import type { CacheContext, Call } from './context.js'
import { isDueEarly, type Timed } from './early-refresh.js'
import { Entry, type EntryState, headBytes, kinds } from './entry.js'
import { abortedCall, type CallKind, KeyLoad, untilAborted } from './key-load.js'
import { isPrefix, loaderKeyOf, tagName, tagNames } from './key-space.js'
import { LoadBatch } from './load-batch.js'
import { checkGetOptions, checkTags, setShape } from './options.js'
import type { LoadRequest } from './outcome.js'
import { type TierChanges, tierWrite } from './tier-link.js'

/** A cache that can be reopened. `open` binds it to the current nodes. */
export interface ReopenedCache {
  readonly open: () => void
}

/** The cluster that a cache belongs to, either opened or attached. */
export interface CacheCluster {
  readonly core: ClusterCore
  /** Returns whether a bucket has ever been used, in this process or an earlier one. */
  hasBucket(name: string): boolean
  /** Opens a bucket by its stored name. */
  storedBucket<T>(name: string, options: BucketOptions<T>): ClusterBucket<T>
  /** Registers the cache to be reopened when another process takes over the nodes, if that can happen. */
  cacheOpened?(cache: ReopenedCache): void
}

const ignore = () => {}

export class ClusterCache<T> implements Cache<T>, TierChanges {
  readonly name: string
  /** Set by `open`. */
  declare context: CacheContext<T>
  /** Binds the cache to the current nodes. Called initially, and whenever another process takes over. */
  readonly open: () => void
  private readonly cluster: CacheCluster
  private readonly core: ClusterCore

  constructor(cluster: CacheCluster, name: string, open: (cache: ClusterCache<T>) => void) {
    this.cluster = cluster
    this.core = cluster.core
    this.name = name
    this.open = () => {
      // If reopening fails, the cache must not keep serving values that it decoded from the previous nodes.
      if (this.context !== undefined) this.context = { ...this.context, decoded: undefined }
      open(this)
    }
    this.open()
    cluster.cacheOpened?.(this)
  }

  namespace(name: string): Cache<T> {
    if (!isBucketName(name)) {
      const reason = `the name of a namespace must be 1 to 64 characters of A-Z a-z 0-9 _ . : -, got ${describe(name)}`
      throw new RingspunError('bucket-invalid', reason)
    }
    return new ClusterCache<T>(this.cluster, this.name, (cache) => {
      const { context } = this
      const keys = context.keys.namespace(name)
      const scopeSlots = [...context.scopeSlots, wholeSlot(`${this.name}\0${keys.prefix}`)]
      cache.context = { ...context, keys, scopeSlots }
    })
  }

  /** A summary for `console.log`. The full object is large, and contains the cluster's secret. */
  [printed](): object {
    const { name, context, core } = this
    const { keys } = context
    const { memory } = core.propertiesOf(cacheBucket(name))
    const options = { ...context.settings.plain, ...(memory !== undefined && { memory }) }
    return keys.names === '' ? { name, options } : { name, namespace: keys.names, options }
  }

  peek(key: KeyInput): Hit<T> | undefined {
    const { decoded, keys } = this.context
    const stored = keys.storedKey(key)
    if (!decoded?.find(stored)) return this.peekEntry(stored)
    const { at } = decoded
    return {
      value: decoded.value as T,
      state: 'fresh',
      ageMs: at - decoded.createdAt,
      freshForMs: decoded.expiresAt - at,
    }
  }

  private peekEntry(key: KeyInput): Hit<T> | undefined {
    const entry = this.context.entries.find(key)
    if (entry === undefined || entry === false) return undefined
    const at = cacheWall()
    const state = this.stateOf(entry, at)
    if (state === 'gone') return undefined
    return {
      value: this.foundValue(key, entry, state),
      state,
      ageMs: at - entry.createdAt,
      freshForMs: entry.expiresAt - at,
    }
  }

  get(key: KeyInput): Promise<T | undefined> {
    return traced('cache', this, 'get', this.find, key)
  }

  private find(key: KeyInput): Promise<T | undefined> {
    try {
      const { counts, decoded, entries, keys } = this.context
      const stored = keys.storedKey(key)
      if (decoded?.find(stored)) {
        counts.countHit()
        return this.core.pace.resolve(decoded.value as T)
      }
      const entry = entries.find(stored)
      return entry === undefined
        ? this.readValue(stored)
        : this.core.pace.resolve(this.valueOf(entry || undefined, stored))
    } catch (error) {
      return Promise.reject(error)
    }
  }

  private async readValue(key: KeyInput): Promise<T | undefined> {
    return this.valueOf(await this.context.entries.read(key))
  }

  /**
   * Counts the read and returns the value, if usable. Pass the key as `foundBy` if `Entries.find` has just
   * returned the entry.
   */
  private valueOf(entry: Entry | undefined, foundBy?: KeyInput): T | undefined {
    const { counts, entries } = this.context
    const state = this.stateOf(entry, cacheWall())
    counts.count(state === 'fresh' ? 'hits' : state === 'stale' ? 'staleHits' : 'misses')
    if (entry === undefined || !(state === 'fresh' || state === 'stale')) return undefined
    return (foundBy === undefined ? entries.valueOf(entry) : this.foundValue(foundBy, entry, state)) as T
  }

  /** Returns the value of an entry that `Entries.find` has just returned. */
  private foundValue(key: KeyInput, entry: Entry, state: EntryState): T {
    const { entries, scopeSlots } = this.context
    return (state === 'fresh' ? entries.freshValueOf(key, entry, scopeSlots) : entries.valueOf(entry)) as T
  }

  private stateOf(entry: Entry | undefined, at: Millis): EntryState {
    return entry?.stateAt(at, this.core.caches.invalidations, this.context.scopeSlots) ?? 'gone'
  }

  getOrSet(key: KeyInput, load: Loader<T>, options: CacheGetOptions = noOptions): Promise<T> {
    return traced('cache', this, 'getOrSet', this.findOrLoad, key, load, options)
  }

  private findOrLoad(key: KeyInput, load: Loader<T>, options: CacheGetOptions): Promise<T> {
    try {
      this.checkLoad(load, options)
      const { counts, decoded, entries, keys, scopeSlots } = this.context
      const stored = keys.storedKey(key)
      if (options.explain !== undefined) return explainLoad(this, this.core, stored, key, load, options)
      if (options === noOptions || options.mode === undefined || options.mode === 'normal') {
        if (decoded?.find(stored)) {
          const value = decoded.value as T
          counts.countHit()
          if (isDueEarly(decoded, decoded.at))
            this.refresh({ stored, loaderKey: loaderKeyOf(key), loader: load, options }, decoded)
          return this.core.pace.resolve(value)
        }
        const entry = entries.find(stored)
        const at = cacheWall()
        if (entry !== undefined && entry !== false && this.stateOf(entry, at) === 'fresh') {
          counts.countHit()
          const value = entries.freshValueOf(stored, entry, scopeSlots) as T
          if (isDueEarly(entry, at))
            this.refresh({ stored, loaderKey: loaderKeyOf(key), loader: load, options }, entry)
          return this.core.pace.resolve(value)
        }
      }
      const own = { ...options }
      return this.resolveCall({
        stored,
        loaderKey: loaderKeyOf(key),
        loader: load,
        options: own,
        onClassified: ignore,
      })
    } catch (error) {
      return Promise.reject(error)
    }
  }

  getOrSetMany(
    keys: readonly KeyInput[],
    load: ManyLoader<T>,
    options: CacheGetOptions = noOptions,
  ): Promise<T[]> {
    const run = async () => {
      checkBatch(keys)
      this.checkLoad(load, options)
      if (options.explain !== undefined) unsupported('explain', options.explain)
      const own = { ...options }
      const space = this.context.keys
      const batch = new LoadBatch(load, keys.length)
      const calls = Array.from(keys, (key, index) => {
        // An invalid key is refused here, before anything is loaded.
        const { key: stored } = space.identify(space.storedKey(key))
        return {
          stored,
          loaderKey: loaderKeyOf(key),
          loader: batch.loaderOf(index),
          options: own,
          onClassified: batch.decisionCallback(),
        }
      })
      return Promise.all(calls.map((call) => this.resolveCall(call).finally(call.onClassified)))
    }
    return traced('cache', this, 'getOrSetMany', run, keys)
  }

  private checkLoad(load: unknown, options: CacheGetOptions): void {
    if (typeof load !== 'function') {
      throw new RingspunError('option-invalid', `the loader must be a function, got ${describe(load)}`)
    }
    checkGetOptions(options)
    // Check for a missing tier on hits too. Otherwise the mistake would only show at the first miss, possibly
    // in production.
    if (this.context.settings.hasTier && options.mode !== 'bypass') this.context.tier()
  }

  /**
   * The slow path: reads the entry, with messages if necessary, and loads the key if the entry is not usable.
   */
  private async resolveCall(call: Call<T>): Promise<T> {
    const { counts, entries, settings } = this.context
    const { caches } = this.core
    const { mode = 'normal', signal } = call.options
    if (signal?.aborted) throw abortedCall(signal)
    if (caches.areCopies && mode === 'load') await caches.sync()
    let startNumber = caches.invalidations.last
    const entry = mode === 'normal' ? await untilAborted(entries.read(call.stored), signal) : undefined
    // With copied tables, this thread only learns of earlier invalidations when the read's response arrives.
    if (caches.areCopies) startNumber = caches.invalidations.last
    const state = this.stateOf(entry, cacheWall())
    if (entry === undefined || state === 'gone') return this.waitForLoad(call, startNumber, false)
    if (state === 'grace' && settings.patience > 0) return this.waitForLoad(call, startNumber, true)
    counts.count(state === 'fresh' ? 'hits' : 'staleHits')
    call.onClassified()
    if (state !== 'fresh') this.refresh(call, entry)
    return entries.valueOf(entry) as T
  }

  /** Loads a key in the background, unless this thread is already loading it. */
  private refresh(call: Omit<Call<T>, 'onClassified'>, { createdAt }: Timed): void {
    const request = this.requestOf(call, createdAt)
    if (this.context.loads.get(request.text)?.isCurrent !== true) this.startLoad(request, undefined)
  }

  private requestOf(
    { stored, loaderKey, loader, options }: Omit<Call<T>, 'onClassified'>,
    newerThan: Millis,
  ): LoadRequest<T> {
    return { ...this.context.keys.identify(stored), loaderKey, loader, options, newerThan }
  }

  private startLoad(
    request: LoadRequest<T>,
    onClassified: ((how: CallKind) => void) | undefined,
  ): KeyLoad<T> {
    const { loads } = this.context
    const { text, options } = request
    const load = new KeyLoad(this.context, request, onClassified)
    if (options.mode === 'bypass') return load
    loads.set(text, load)
    void load.ended.then(() => {
      if (loads.get(text) === load) loads.delete(text)
    })
    return load
  }

  /**
   * Starts or joins a load and returns its value. `hasFallback` is true if the key has an entry within
   * `grace`.
   */
  private async waitForLoad(call: Call<T>, startNumber: number, hasFallback: boolean): Promise<T> {
    const { invalidations } = this.core.caches
    const { counts, entries, settings, scopeSlots } = this.context
    const { signal, mode } = call.options
    const request = this.requestOf(call, mode === 'load' ? cacheWall() - 1 : 0)
    let isCounted = false
    const count = (how: CallKind) => {
      if (!isCounted) counts.count(how)
      isCounted = true
      call.onClassified()
    }
    for (;;) {
      const known = mode === 'bypass' ? undefined : this.context.loads.get(request.text)
      const isKnown = known?.isCurrent === true
      if (isKnown) count('joined')
      const load = isKnown ? known : this.startLoad(request, count)
      let outcome = hasFallback ? await load.wait(signal, settings.patience) : undefined
      if (hasFallback && (outcome === undefined || outcome.type === 'failed')) {
        // Read the entry again, because it may have been removed or replaced since the call started.
        const entry = await untilAborted(entries.read(call.stored), signal)
        if (entry !== undefined && this.stateOf(entry, cacheWall()) !== 'gone')
          return entries.valueOf(entry) as T
      }
      outcome ??= await load.wait(signal)
      if (outcome.type === 'failed') throw outcome.error
      if (isKnown && outcome.type === 'entry' && outcome.isFound === true) {
        // The load may have found this entry before the call started, and the key may have been deleted in
        // between.
        const found = await untilAborted(entries.read(call.stored), signal)
        if (found !== undefined && this.stateOf(found, cacheWall()) === 'fresh')
          return entries.valueOf(found) as T
        continue
      }
      const { entry } = outcome
      // If the entry was invalidated after its load started, and possibly before this call, it is too old to
      // return.
      const isTooOld = startNumber > entry.number && entry.isVoid(invalidations, scopeSlots)
      if (!isTooOld) return outcome.type === 'value' ? outcome.value : (entries.valueOf(entry) as T)
    }
  }

  /**
   * Applies a change, and applies it again if another process took over the nodes in the meantime. Other
   * processes may have started loads on the new nodes before the change arrived, and their results must not
   * be stored.
   */
  private async change<R>(apply: (context: CacheContext<T>) => Promise<R>): Promise<R> {
    const { context } = this
    const result = await apply(context)
    if (context !== this.context) await apply(this.context)
    return result
  }

  set(key: KeyInput, value: T, options: CacheSetOptions = noOptions): Promise<void> {
    const run = async () => {
      checkOptions(options, setShape, 'set')
      const { settings, slotsOf, keys } = this.context
      const own = keys.storedKey(key)
      const { prefixes } = keys
      const tags = tagNames(prefixes, checkTags(options.tags))
      const slots = slotsOf(tags)
      const encoded = encodeValue(value, settings.codec, this.core.valueBytesMax - headBytes(slots.length))
      const { ttl = settings.ttl, stale = settings.stale, grace = settings.grace } = options
      await this.change(async (context) => {
        const { invalidations, leases } = context.tables
        const tier = context.tier()
        const { key: stored, text, leaseKey } = context.keys.identify(own)
        const { last: number } = invalidations
        const head = {
          kind: kinds.value,
          createdAt: cacheWall(),
          loadMs: 0,
          ttl,
          stale,
          grace,
          number,
          slots,
        }
        const entry = Entry.of(head, encoded)
        await leases.forbidStoring(leaseKey)
        if (tier !== undefined) {
          await tier.write(text, tierWrite(value, head, [...tags, ...prefixes], false))
          // A load that started in the meantime may have read the old value from the tier.
          await leases.forbidStoring(leaseKey)
        }
        await context.entries.set(stored, entry)
      })
    }
    return traced('cache', this, 'set', run, key)
  }

  delete(key: KeyInput): Promise<boolean> {
    const run = async () => {
      const own = this.context.keys.storedKey(key)
      return this.change(async (context) => {
        const { entries } = context
        const { leases } = context.tables
        const tier = context.tier()
        const { key: stored, text, leaseKey } = context.keys.identify(own)
        await leases.forbidStoring(leaseKey)
        if (tier !== undefined) {
          await tier.remove(text)
          await leases.forbidStoring(leaseKey)
        }
        const [existed] = await Promise.all([entries.remove(stored), entries.removeOutcome(text)])
        return existed
      })
    }
    return traced('cache', this, 'delete', run, key)
  }

  invalidate(tags: string | readonly string[], how: How = 'stale'): Promise<void> {
    const run = async () => {
      const own = [...checkTags(Array.isArray(tags) ? tags : [tags])]
      const { keys, slotsOf } = this.context
      const names = own.map((tag) => tagName(keys.prefix, tag))
      const slots = slotsOf(names)
      checkOneOf('how', how, ['stale', 'gone'])
      await this.change((context) => this.invalidateSlots(context, slots, how, names))
      invalidated(this.name, own, how)
    }
    return traced('cache', this, 'invalidate', run, tags)
  }

  clear(how: How = 'gone'): Promise<void> {
    const run = async () => {
      checkOneOf('how', how, ['stale', 'gone'])
      await this.change((context) =>
        this.invalidateSlots(context, context.scopeSlots.slice(-1), how, undefined),
      )
      invalidated(this.name, undefined, how)
    }
    return traced('cache', this, 'clear', run)
  }

  /** Invalidates the slots here and in the tier. `names` are the tag names, or undefined for all entries. */
  private async invalidateSlots(
    context: CacheContext<T>,
    slots: readonly number[],
    how: How,
    names: readonly string[] | undefined,
  ): Promise<void> {
    const { tables, keys } = context
    const { invalidations } = tables
    const tier = context.tier()
    const { prefix } = keys
    this.core.requests.check(undefined)
    invalidations.raise(slots, how, cacheWall())
    if (tier !== undefined) {
      await tier.invalidate(names ?? (prefix === '' ? undefined : [prefix]), how)
      // A load that started in the meantime may have read an old value from the tier.
      invalidations.raise(slots, how, cacheWall())
    }
    await tables.sync()
    // Drop the entries before persisting the invalidation numbers, which are rows of the same bucket.
    if (names === undefined && prefix === '' && how === 'gone') await context.entries.dropAll()
    await context.numbers()?.keep(slots)
  }

  /** Called when another host has changed a value, or the tier has lost it. `text` is the stored key. */
  async keyChanged(text: string, isMissing: boolean): Promise<void> {
    const { invalidations, leases } = this.core.caches
    try {
      const { key, leaseKey } = this.context.keys.identify(Buffer.from(text, 'latin1'))
      await leases.forbidStoring(leaseKey)
      const { entries } = this.context
      if (!isMissing || this.stateOf(await entries.read(key), cacheWall()) === 'fresh')
        await entries.remove(key)
    } catch {
      // The old value may still be readable, so invalidate the whole cache.
      invalidations.raise(this.context.scopeSlots, 'stale', cacheWall())
    }
  }

  tagsChanged(tags: readonly string[] | 'all', how: How): void {
    const { scopeSlots, slotsOf } = this.context
    const slotOf = (name: string) => (isPrefix(name) ? [wholeSlot(`${this.name}\0${name}`)] : slotsOf([name]))
    const slots = tags === 'all' ? scopeSlots : tags.flatMap(slotOf)
    this.core.caches.invalidations.raise(slots, how, cacheWall())
  }

  lost(): void {
    this.core.caches.invalidations.raise(this.context.scopeSlots, 'stale', cacheWall())
  }

  cached<A extends readonly unknown[], R extends T>(
    run: (...args: A) => R | Promise<R>,
    options: CachedOptions<A>,
  ): CachedFunction<A, R> {
    return cachedFunction<T, A, R>(this, run, options)
  }

  stats(): CacheStats {
    const use = this.core.memoryOf(cacheBucket(this.name))
    return {
      ...this.context.counts.stats,
      entries: use?.objects,
      bytes: use?.bytes,
      evictions: use?.evictions,
      decodedBytes: this.context.decoded?.bytes ?? 0,
    }
  }
}
