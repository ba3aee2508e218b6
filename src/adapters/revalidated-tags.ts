// When Next.js has revalidated which tag, for its two kinds of caches.
//
// Invariant: what a tag has invalidated is never fresh again. Under pressure a bucket in memory may lose the marks of a tag sooner than
// an old entry, so this thread keeps the marks that it has set itself. When they become too many, all entries count as expired that
// are older than a forgotten one.

import type { Millis } from '../base/units.js'
import type { AdapterBucket } from './awaited-bucket.js'

/** Entries that were made before the instant `before` are stale: still served while a new one is made. From `expiresAt` on they are expired. */
interface Mark {
  readonly before: Millis
  readonly expiresAt: Millis
}

/** What buckets still hold from ringspun 0.1.0: instants. `expired` is later than `stale` for entries that are to expire in the future. */
interface TagTimes {
  readonly expired: Millis
  readonly stale: Millis
}

/** Revalidations of a tag that end at different times. One more, and the two oldest end together, at the earlier time. */
const marksMax = 8
/** Longer than Next.js keeps anything. */
const keptMs: Millis = 10 * 366 * 86_400_000

/** The clock by which Next.js stamps its entries. */
export function nextTime(): Millis {
  return performance.timeOrigin + performance.now()
}

export class RevalidatedTags {
  private readonly bucket: AdapterBucket<readonly Mark[] | TagTimes>
  private readonly tagsMax: number
  private readonly own = new Map<string, readonly Mark[]>()
  private forgottenAt: Millis = 0

  /** `tagsMax`: tags whose marks this thread keeps. */
  constructor(bucket: AdapterBucket<readonly Mark[] | TagTimes>, tagsMax = 100_000) {
    this.bucket = bucket
    this.tagsMax = tagsMax
  }

  /** Without `durations` the tags expire now. With them they are stale now, and expire after so many seconds, if at all. */
  async revalidate(tags: readonly string[], durations?: { readonly expire?: number }): Promise<void> {
    const before = nextTime()
    const expireMs = durations === undefined ? 0 : (durations.expire ?? Number.POSITIVE_INFINITY) * 1000
    const mark = { before, expiresAt: before + expireMs }
    for (const tag of tags) this.remember(tag, withMark(this.own.get(tag) ?? [], mark))
    const write = (tag: string) =>
      this.bucket.update(keyOf(tag), (stored) => withMark(marksOf(stored), mark), { ttl: keptMs })
    await Promise.all(tags.map(write))
  }

  async stateOf(tags: readonly string[], madeAt: Millis): Promise<'fresh' | 'stale' | 'expired'> {
    if (madeAt <= this.forgottenAt) return 'expired'
    const stored = await this.bucket.getMany(tags.map(keyOf))
    const own = tags.flatMap((tag) => this.own.get(tag) ?? [])
    const marks = [...own, ...stored.flatMap(({ value }) => marksOf(value))].filter(
      ({ before }) => before > madeAt,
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

/** Adds a mark, and leaves out those that it covers: they are for fewer entries, which expire no sooner. */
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
  return `tag:${tag}`
}
