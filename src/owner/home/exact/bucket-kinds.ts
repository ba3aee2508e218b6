// Tracks whether each bucket is ordinary or exact in the home. The first entry that the watch delivers for a
// bucket decides. An exact bucket starts with a *record*: an entry with the empty key, which no application
// can write. An ordinary bucket has no record, and all its entries may expire and be purged, so the hosts
// that use it also name it in their heartbeats.
//
// Invariant: a checkpoint has the kinds of all entries up to its position, so a restart hides no mismatch.

import { encodeEntry, homeKeyOf, keyOfEntry } from '../../../replication/entry.js'
import { exactName, isExactName, plainName } from '../../../replication/exact-names.js'
import type { HomeEntry, HomeKey } from '../../../replication/home.js'
import type { ReplicatorParts } from '../../../replication/parts.js'
import type { HomePause } from '../../../replication/session-observer.js'
import { withTimeout } from '../../../replication/timing.js'
import { partsOf } from '../local-copies.js'
import { type Announcement, namesIn } from './announcement.js'
import { placeholder } from './entries.js'

/** Exact reads wait for a heartbeat, so it must stay small. Further buckets rely on their entries alone. */
const announcedMax = 32

/** `recorded` is an exact bucket that has had no key yet. */
type Kind = 'ordinary' | 'recorded' | 'exact'

/** The buckets that have a home on this host. */
export interface HomedBuckets {
  names(): string[]
  isExact(bucket: string): boolean
  /** Called when the home has turned out to have one of them as the other kind. */
  mismatched(): void
}

export class BucketKinds {
  private readonly kinds: Map<string, Kind>
  /** The buckets whose record this session has sent. */
  private readonly sent = new Set<string>()

  constructor(
    private readonly parts: ReplicatorParts,
    private readonly buckets: HomedBuckets,
  ) {
    const { kinds } = (parts.record?.exact ?? {}) as Partial<BucketKinds['checkpoint']>
    // A directory of an earlier release has consumed the first entries without noting their kinds.
    this.kinds = new Map(
      kinds ?? buckets.names().map((name) => [name, buckets.isExact(name) ? 'exact' : 'ordinary']),
    )
  }

  get checkpoint(): { readonly kinds: [string, Kind][] } {
    return { kinds: [...this.kinds] }
  }

  get announcement(): Announcement {
    const ordinary = this.buckets.names().filter((bucket) => this.of(bucket) === 'ordinary')
    return ordinary.length === 0 ? {} : { ordinary: ordinary.slice(0, announcedMax) }
  }

  of(bucket: string): Kind | undefined {
    return this.kinds.get(bucket)
  }

  handshaken(isFirst: boolean, isRolledBack: boolean): void {
    this.sent.clear()
    if (!isFirst && !isRolledBack) return
    // A refill has no order, so it must not change the kind of a bucket that this host uses.
    const kept = isFirst ? [] : this.buckets.names()
    for (const bucket of this.kinds.keys()) if (!kept.includes(bucket)) this.kinds.delete(bucket)
  }

  delivered(name: HomeKey, { bytes, revision }: HomeEntry): void {
    const key = keyOfEntry(bytes)
    if (key === undefined) return
    const isExact = isExactName(key)
    const { bucket, text } = partsOf(isExact ? plainName(key) : key)
    const exactKind = text === '' ? 'recorded' : 'exact'
    const kind = isExact ? exactKind : 'ordinary'
    const first = this.kinds.get(bucket)
    if (first === undefined) this.learn(bucket, kind)
    else if (first === 'recorded' && isExact) this.kinds.set(bucket, kind)
    // A record that has lost the race would come first once the ordinary keys have been rewritten.
    if (first === 'ordinary' && kind === 'recorded' && this.sent.has(bucket))
      this.parts.home.forget(name, revision).catch(this.parts.failed)
  }

  received({ ordinary }: Announcement): void {
    for (const bucket of namesIn(ordinary)) if (!this.kinds.has(bucket)) this.learn(bucket, 'ordinary')
  }

  private learn(bucket: string, kind: Kind): void {
    this.kinds.set(bucket, kind)
    if (this.buckets.names().includes(bucket) && this.mismatchOf(bucket)) this.buckets.mismatched()
  }

  /** Stores the record of an exact bucket, unless the home has it already, or has the bucket as ordinary. */
  record(bucket: string): void {
    const { home, clock, nextDot } = this.parts
    if (this.sent.has(bucket) || this.of(bucket) === 'ordinary') return
    this.sent.add(bucket)
    const key = exactName(`${bucket}\0`)
    const bytes = encodeEntry(key, placeholder(nextDot(), false))
    withTimeout(clock, 'a put', () => home.put(homeKeyOf(key), bytes, 0)).catch(() =>
      this.sent.delete(bucket),
    )
  }

  mismatchOf(bucket: string): HomePause | undefined {
    const kind = this.of(bucket)
    const isExact = this.buckets.isExact(bucket)
    if (kind === undefined || isExact === (kind !== 'ordinary')) return undefined
    const where = isExact ? 'on this host, but not in the home' : 'in the home, but not on this host'
    const message = `bucket ${bucket} is exact ${where}: start with an empty directory, and use the options of the other hosts or another bucket name`
    return { reason: 'bucket-mismatch', bucket, message }
  }
}
