// Records when Next.js revalidated each tag, for both of its caches.
//
// Invariant: an entry that a tag has invalidated never becomes fresh again. A memory-only bucket may evict a
// tag's marks before an old entry, so this thread also keeps the marks that it has set. If it has to drop one
// of them, all entries older than that mark count as expired.

import type { Millis } from '../base/units.js'
import type { AdapterBucket } from './adapter-bucket.js'
import { boundedKey } from './checked-bucket.js'

/**
 * One revalidation. Entries created before `before` are stale, and are served while being regenerated. From
 * `expiresAt` on, they are expired.
 */
interface Mark {
  readonly before: Millis
  readonly expiresAt: Millis
}

/**
 * An old format, which buckets may still contain. Both fields are timestamps, and `expired`
 * is later than `stale` if the entries expire in the future.
 */
interface TagTimes {
  readonly expired: Millis
  readonly stale: Millis
}

/** The maximum number of marks per tag. Beyond it, the two oldest are merged, and take the earlier expiry. */
const marksMax = 8
/** How long marks are stored, which is longer than Next.js keeps any entry. */
const keptMs: Millis = 10 * 366 * 86_400_000

/** The clock that Next.js uses for the timestamps of its entries. */
export function nextTime(): Millis {
  return performance.timeOrigin + performance.now()
}

export class RevalidatedTags {
  private readonly own = new Map<string, readonly Mark[]>()
  private forgottenAt: Millis = 0

  /** `tagsMax` is the number of tags whose marks this thread keeps. */
  constructor(
    private readonly bucket: AdapterBucket<readonly Mark[] | TagTimes>,
    private readonly tagsMax = 100_000,
  ) {}

  /**
   * Without `durations`, the tags expire immediately. With it, they become stale now, and expire after
   * `durations.expire` seconds if that is given.
   */
  async revalidate(tags: readonly string[], durations?: { readonly expire?: number }): Promise<void> {
    const before = nextTime()
    const expireMs = durations === undefined ? 0 : (durations.expire ?? Number.POSITIVE_INFINITY) * 1000
    const mark = { before, expiresAt: before + expireMs }
    for (const tag of tags) this.remember(tag, withMark(this.own.get(tag) ?? [], mark))
    const keys = tags.map(keyOf)
    await this.bucket.write(keys, (bucket) =>
      Promise.all(
        keys.map((key) => bucket.update(key, (old) => withMark(marksOf(old), mark), { ttl: keptMs })),
      ),
    )
  }

  async stateOf(tags: readonly string[], createdAt: Millis): Promise<'fresh' | 'stale' | 'expired'> {
    if (createdAt <= this.forgottenAt) return 'expired'
    const stored = await this.bucket.getMany(tags.map(keyOf))
    const own = tags.flatMap((tag) => this.own.get(tag) ?? [])
    const marks = [...own, ...stored.flatMap(({ value }) => marksOf(value))].filter(
      ({ before }) => before > createdAt,
    )
    const now = nextTime()
    if (marks.some(({ expiresAt }) => expiresAt <= now)) return 'expired'
    return marks.length > 0 ? 'stale' : 'fresh'
  }

  private remember(tag: string, marks: readonly Mark[]): void {
    this.own.delete(tag)
    this.own.set(tag, marks)
    if (this.own.size <= this.tagsMax) return
    const [[oldest, forgotten]] = this.own as unknown as [[string, readonly Mark[]]]
    this.own.delete(oldest)
    this.forgottenAt = Math.max(this.forgottenAt, ...forgotten.map(({ before }) => before))
  }
}

/** Adds a mark and drops the marks it supersedes: those that cover fewer entries and expire no sooner. */
function withMark(marks: readonly Mark[], mark: Mark): readonly Mark[] {
  const kept = marks.filter(
    ({ before, expiresAt }) => before > mark.before || Math.max(expiresAt, mark.before) < mark.expiresAt,
  )
  if (kept.length < marksMax) return [...kept, mark]
  const [first, second, ...others] = kept as [Mark, Mark, ...Mark[]]
  const both = {
    before: Math.max(first.before, second.before),
    expiresAt: Math.min(first.expiresAt, second.expiresAt),
  }
  return [both, ...others, mark]
}

function marksOf(stored: readonly Mark[] | TagTimes | undefined): readonly Mark[] {
  if (stored === undefined) return []
  if (!('expired' in stored)) return stored
  const { expired, stale } = stored
  return [
    { before: expired > nextTime() ? stale : expired, expiresAt: expired },
    { before: stale, expiresAt: Number.POSITIVE_INFINITY },
  ]
}

function keyOf(tag: string): string {
  return boundedKey(`tag:${tag}`)
}
