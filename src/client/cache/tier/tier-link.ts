// Connects a cache to its tier. The tier is read before the loader is called, and receives the values that
// the cache stores.
//
// Invariant: a failure of the tier is not a failure of the cache, unless the tier would keep a value that the
// application has replaced or removed.

import { RingspunError } from '../../../base/errors.js'
import { getOrInsert } from '../../../base/maps.js'
import { withinOn } from '../../../base/retry.js'
import type { Millis } from '../../../base/units.js'
import type { How } from '../../../runtime/shared/invalidations.js'
import { backgroundClock, cacheWall } from '../../../runtime/threads/clock.js'
import type { Lease } from '../../../runtime/threads/leases.js'
import { tierFailed } from '../../cluster/diagnostics.js'
import type { KeepOptions, Tier, TierEntry } from '../api/api.js'
import { checkTags } from '../api/options.js'
import type { Head } from '../store/entry.js'
import { plainTag } from '../store/key-space.js'
import { type InvalidationPlace, type TierWrite, type TierWriter, voidTag } from './tier-writer.js'

/** The longest time that a load waits for its write to the tier. */
const writeMsMax: Millis = 1_000

/** The callbacks that notify a cache of changes made by other hosts. */
export interface TierChanges {
  keyChanged(key: string, isMissing: boolean): Promise<void>
  tagsChanged(tags: readonly string[] | 'all', how: How): void
  lost(): void
}

export function tierWrite<T>(
  value: T,
  { createdAt, ttl }: Pick<Head, 'createdAt' | 'ttl'>,
  tags: readonly string[],
  isLoaded: boolean,
): TierWrite<T> {
  return { value, tags, isLoaded, expiresAt: ttl === Number.POSITIVE_INFINITY ? undefined : createdAt + ttl }
}

/** Returns the lifetime and tags of a tier's entry, or undefined unless it expires after `newerThan`. */
export function keptFrom(known: TierEntry<unknown> | undefined, newerThan: Millis): KeepOptions | undefined {
  if (known === undefined) return undefined
  const { expiresAt = Number.POSITIVE_INFINITY, tags } = known
  const ttl = expiresAt - cacheWall()
  // The value may have expired in transit, or while it was waiting to be written.
  if (!(expiresAt > newerThan && ttl > 0)) return undefined
  return { ttl: known.expiresAt === undefined ? undefined : ttl, tags }
}

export interface FoundEntry<T> extends TierEntry<T> {
  readonly hasPlainTag: boolean
}

interface TierRead<T> {
  /** Never rejects: a failure is reported, and counts as a miss. */
  readonly found: Promise<FoundEntry<T> | undefined>
  /** The number of the last invalidation before the read. */
  readonly startNumber: number
  readonly lease: Lease | undefined
}

export class TierLink<T> {
  /** The keys for which a `get` has made other calls wait, and then found nothing (tier-get.ts). */
  readonly contestedMisses = new Set<string>()
  /** The read of each key whose lease this thread holds. */
  private readonly reads = new Map<string, TierRead<T>>()
  /** The keys with a `set` in flight, and how often the tier has reported each as changed or missing. */
  private readonly setting = new Map<string, { calls: number; changes: number; misses: number }>()
  private changes: TierChanges | undefined
  private unwatch: (() => void) | undefined

  constructor(
    private readonly cache: string,
    private readonly tier: Tier<T>,
    readonly writer: TierWriter<T>,
  ) {}

  /** Whether the tier has ever reported changes through this link. */
  get wasWatched(): boolean {
    return this.changes !== undefined
  }

  get isWatched(): boolean {
    return this.unwatch !== undefined
  }

  get canInvalidate(): boolean {
    return this.tier.invalidate !== undefined
  }

  isOf(tier: unknown): boolean {
    return this.tier === tier
  }

  watch(changes: TierChanges, process: string, warn: (text: string) => void): void {
    const { tier } = this
    if (tier.watch === undefined) return
    const keyChanged = (key: string, isMissing: boolean) => {
      const setting = this.setting.get(key)
      if (setting !== undefined) setting[isMissing ? 'misses' : 'changes']++
      void changes.keyChanged(key, isMissing)
    }
    this.unwatch = tier.watch(
      ({ keys = [], missing = [], tags = [], how = 'stale' }) => {
        for (const key of keys) keyChanged(key, false)
        for (const key of missing) keyChanged(key, true)
        if (tags.length > 0) changes.tagsChanged(tags, how)
      },
      () => changes.lost(),
      process,
      warn,
    )
    this.changes = changes
  }

  /**
   * Runs a `set`, which writes to the tier and then stores its own copy. Another host may change the key
   * between those steps, so a change that is reported meanwhile is applied again at the end.
   */
  async whileSetting(key: string, set: () => Promise<void>): Promise<void> {
    const setting = getOrInsert(this.setting, key, () => ({ calls: 0, changes: 0, misses: 0 }))
    const { changes, misses } = setting
    setting.calls++
    try {
      await set()
    } finally {
      if (--setting.calls === 0) this.setting.delete(key)
      if (setting.changes > changes) await this.changes?.keyChanged(key, false)
      else if (setting.misses > misses) await this.changes?.keyChanged(key, true)
    }
  }

  /** Stops watching the tier, and flushes all buffered writes. */
  async close(): Promise<void> {
    this.unwatch?.()
    this.unwatch = undefined
    await this.writer.flush()
  }

  /**
   * Reads a key, or joins the read of the lease's holder if that is in this thread. A second read would
   * mislead the tier about which value a running loader replaces. The holder must call `endRead`.
   */
  read(key: string, signal: AbortSignal, lease: Lease | undefined, startNumber: number): TierRead<T> {
    const known = this.reads.get(key)
    if (lease !== undefined && known?.lease?.at === lease.at && known.lease.turn === lease.turn) return known
    const read = { found: this.find(key, signal), startNumber, lease }
    if (lease?.isOwn) this.reads.set(key, read)
    return read
  }

  hasRead(key: string): boolean {
    return this.reads.has(key)
  }

  endRead(key: string, lease: Lease): void {
    if (this.reads.get(key)?.lease === lease) this.reads.delete(key)
  }

  /** Reads a key without joining another read. A failure is reported, and counts as a miss. */
  async find(key: string, signal: AbortSignal): Promise<FoundEntry<T> | undefined> {
    try {
      const { writer } = this
      if (writer.isOutdated(key)) return undefined
      const known = writer.buffered(key) ?? (await this.tier.get(key, signal))
      if (known === undefined || known === null || known.value === undefined) return undefined
      if (known.tags?.includes(voidTag)) return undefined
      const tags = checkTags(known.tags?.filter((tag) => !tag.startsWith('\0')))
      const hasPlainTag = known.tags?.includes(plainTag) === true
      return { value: known.value, expiresAt: known.expiresAt, tags, hasPlainTag }
    } catch (error) {
      tierFailed(this.cache, 'get', error)
      return undefined
    }
  }

  /** Writes a loaded value. It waits for up to `writeMsMax`, and reports a failure instead of throwing. */
  async keep(key: string, write: TierWrite<T>): Promise<void> {
    const written = this.writer
      .writeLoaded(key, write)
      .catch((error: unknown) => tierFailed(this.cache, 'set', error))
    // No call waits this long for a load's write, so the timer must not keep a closed process alive.
    const isDone = await withinOn(
      backgroundClock,
      written.then(() => true),
      { ms: writeMsMax },
    )
    if (!isDone) this.writer.followLoaded(key, write, written)
  }

  /** Removes a value invalidated while being written to the tier. Reports a failure instead of throwing. */
  async removeVoid(key: string): Promise<void> {
    await this.writer.removeLoaded(key).catch((error: unknown) => tierFailed(this.cache, 'delete', error))
  }

  /**
   * Invalidates the entries with these tags, or all entries if `tags` is undefined. `onEnded` runs before any
   * later `set` continues, even after a failure. If it returns true, such sets also wait for a repetition.
   */
  async invalidate(
    tags: readonly string[] | undefined,
    how: How,
    place: InvalidationPlace<T>,
    onEnded: () => boolean,
  ): Promise<void> {
    if (this.tier.invalidate === undefined) {
      const reason = `the tier of the cache ${this.cache} has no invalidate method, so it would keep returning old values`
      throw new RingspunError('option-invalid', reason, { option: 'tier' })
    }
    await this.writer.invalidate(tags, how, place, onEnded)
  }
}
