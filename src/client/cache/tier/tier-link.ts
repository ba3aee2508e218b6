// Connects a cache to its tier. The tier is read before the loader is called, and receives the values that
// the cache stores.
//
// Invariant: a failure of the tier is not a failure of the cache, unless the tier would keep a value that the
// application has replaced or removed.

import { RingspunError } from '../../../base/errors.js'
import type { How } from '../../../runtime/shared/invalidations.js'
import type { Lease } from '../../../runtime/threads/leases.js'
import { tierFailed } from '../../cluster/diagnostics.js'
import type { Tier, TierEntry } from '../api/api.js'
import { checkTags } from '../api/options.js'
import type { Head } from '../store/entry.js'
import { plainTag } from '../store/key-space.js'
import type { Ordered, TierWrite, TierWriter } from './tier-writer.js'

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
  /** The keys with a `set` in flight, and whether the tier has reported each as changed or missing. */
  private readonly setting = new Map<string, { changed?: true; missing?: true }>()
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
      if (setting !== undefined) setting[isMissing ? 'missing' : 'changed'] = true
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
    this.setting.set(key, {})
    try {
      await set()
    } finally {
      const { changed, missing } = this.setting.get(key) ?? {}
      this.setting.delete(key)
      if (changed || missing) await this.changes?.keyChanged(key, !changed)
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
      if (writer.isHidden(key)) return undefined
      const known = writer.buffered(key) ?? (await this.tier.get(key, signal))
      if (known === undefined || known === null || known.value === undefined) return undefined
      const tags = checkTags(known.tags?.filter((tag) => !tag.startsWith('\0')))
      const hasPlainTag = known.tags?.includes(plainTag) === true
      return { value: known.value, expiresAt: known.expiresAt, tags, hasPlainTag }
    } catch (error) {
      tierFailed(this.cache, 'get', error)
      return undefined
    }
  }

  /** Invalidates the entries with these tags, or all entries if `tags` is undefined. */
  async invalidate(
    change: Omit<Ordered, 'call'>,
    tags: readonly string[] | undefined,
    how: How,
  ): Promise<void> {
    if (this.tier.invalidate === undefined) {
      const reason = `the tier of the cache ${this.cache} has no invalidate method, so it would keep returning old values`
      throw new RingspunError('option-invalid', reason, { option: 'tier' })
    }
    const call = this.writer.order.enter('invalidate', tags)
    await change.turn.inTier(this.writer.invalidate({ ...change, call }, tags, how))
  }
}
