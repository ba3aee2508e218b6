// The bucket watches of one thread. It turns the changes that nodes report into events, and detects clears
// and changes of the conflict mode itself.

import { bucketPrefix, withoutGeneration } from '../../base/internal-key.js'
import type { Key, Millis } from '../../base/units.js'
import { readChanges } from '../../core/protocol/changes-codec.js'
import type { Changes, Follow } from '../../core/protocol/watch.js'
import type { Conflicts, Timestamp } from '../../core/versions/object.js'
import type { Generations } from '../../runtime/shared/generations.js'
import { ChangeCoalescer, type KeyChange } from './coalescer.js'
import type { Timing } from './event-clock.js'

/** An event for a watch. Keys are binary strings, without the bucket's prefix. */
export type KeyEvent =
  | {
      readonly type: 'put' | 'delete' | 'expire'
      readonly bucket: string
      readonly key: string
      readonly stamp: Timestamp
    }
  | { readonly type: 'clear'; readonly bucket: string }
  | { readonly type: 'missed'; readonly reason: 'begun' | 'slow' | 'node-ended' | 'mode-changed' }

export interface BucketWatch {
  readonly bucket: string
  /** The prefix of the watched keys, as a binary string. */
  readonly prefix: string
  /** While this is false, the watch gets no events. It becomes true once all nodes are reporting changes. */
  isActive: boolean
  readonly emit: (event: KeyEvent) => void
  /**
   * Makes this a watch on replicas, which is much cheaper. The function is called with the key, including its
   * bucket, whenever a node has stored a new version. Reads see the version no later than the call for the
   * last replica. `emit` then receives puts and deletes only from repairs, or while another watch in this
   * thread wants the bucket's events.
   */
  readonly copied?: (key: Key, stamp: Timestamp) => void
}

/** The interval between checks for clears and new modes, and for events that wait for a slow replica. */
export const sweepEveryMs: Millis = 50

interface WatchedBucket {
  readonly name: string
  readonly watches: Set<BucketWatch>
  /** The prefix of the bucket's keys in its current generation. */
  prefix: string
  /** The mode in which this thread reads the bucket, or undefined while the bucket is dropped. */
  conflicts: Conflicts | undefined
}

/** Returns the r of the default reads that must see a change after its event. */
export type ReadQuorumOf = (bucket: string, change: { readonly key: Key; readonly copies: number }) => number

export class BucketWatches {
  private readonly buckets = new Map<string, WatchedBucket>()
  private readonly byPrefix = new Map<string, WatchedBucket>()
  private lastFound: WatchedBucket | undefined
  private readonly coalescer = new ChangeCoalescer(
    (change) => this.emitChange(change, true),
    (write) => this.emitChange(write, false),
  )
  /** The value of `Generations.changes` for which the prefixes are valid. */
  private changes = 0

  constructor(
    private readonly generations: Generations,
    private readonly rOf: ReadQuorumOf,
    private readonly timing: Timing,
    private readonly conflictsOf: (bucket: string) => Conflicts | undefined = () => undefined,
  ) {}

  get size(): number {
    return this.buckets.size
  }

  add(watch: BucketWatch): void {
    this.checkForClears()
    let bucket = this.buckets.get(watch.bucket)
    if (bucket === undefined) {
      const name = watch.bucket
      const prefix = bucketPrefix(name, this.generations.of(name))
      bucket = { name, watches: new Set(), prefix, conflicts: this.conflictsOf(name) }
      this.buckets.set(name, bucket)
      this.byPrefix.set(bucket.prefix, bucket)
    }
    bucket.watches.add(watch)
  }

  remove(watch: BucketWatch): void {
    const bucket = this.buckets.get(watch.bucket)
    bucket?.watches.delete(watch)
    if (bucket === undefined || bucket.watches.size > 0) return
    this.lastFound = undefined
    this.buckets.delete(bucket.name)
    this.byPrefix.delete(bucket.prefix)
    if (this.buckets.size === 0) this.coalescer.clear()
  }

  /** Returns the watched buckets and prefixes, in the form that is sent to the nodes. */
  watched(): Follow['watched'] {
    return [...this.buckets.values()].flatMap(({ name, watches }) => {
      const prefixes = new Set(Array.from(watches, ({ prefix }) => prefix))
      const how = [...watches].every(({ copied }) => copied !== undefined) ? 'copies' : 'events'
      return Array.from(prefixes.has('') ? [''] : prefixes, (prefix) => [name, prefix, how] as const)
    })
  }

  receive({ changes, areSomeLost }: Changes): void {
    this.checkForClears()
    if (areSomeLost) this.missed('slow')
    const at = this.timing.now()
    readChanges(
      changes,
      (change) => {
        const bucket = this.bucketOf(change.key)
        if (bucket !== undefined) this.coalescer.add(change, this.rOf(bucket.name, change), at)
      },
      (key, stamp) => this.emitCopy(key, stamp),
    )
  }

  private emitCopy(key: Key, stamp: Timestamp): void {
    const bucket = this.bucketOf(key)
    if (bucket === undefined) return
    const own = withoutGeneration(key) as Key
    const start = bucket.name.length + 1
    for (const { isActive, prefix, copied } of bucket.watches)
      if (isActive && copied !== undefined && own.startsWith(prefix, start)) copied(own, stamp)
  }

  private bucketOf(key: Key): WatchedBucket | undefined {
    const { lastFound } = this
    // Consecutive keys usually belong to the same bucket.
    if (lastFound !== undefined && key.startsWith(lastFound.prefix)) return lastFound
    this.lastFound = this.byPrefix.get(key.slice(0, key.indexOf('\0') + 1))
    return this.lastFound
  }

  /** A watch on replicas also needs the writes that changed no value, such as the delete of a missing key. */
  private emitChange({ kind, key, stamp }: KeyChange, isVisible: boolean): void {
    // No bucket matches if it was cleared in the meantime.
    const bucket = this.bucketOf(key)
    if (bucket === undefined) return
    const { name, prefix, watches } = bucket
    const event = { type: kind, bucket: name, key: key.slice(prefix.length), stamp }
    for (const watch of [...watches])
      if (watch.isActive && (isVisible || watch.copied !== undefined) && event.key.startsWith(watch.prefix))
        watch.emit(event)
  }

  /** Notifies all watches that events may have been lost. */
  missed(reason: 'slow' | 'node-ended'): void {
    for (const { watches } of this.buckets.values())
      for (const watch of [...watches]) if (watch.isActive) watch.emit({ type: 'missed', reason })
  }

  sweep(): void {
    this.checkForClears()
    this.checkModes()
    this.coalescer.sweep(this.timing.now())
  }

  /** The mode decides which siblings a read returns. Changing it writes no key, so no node reports it. */
  private checkModes(): void {
    for (const bucket of [...this.buckets.values()]) {
      const [before, conflicts] = [bucket.conflicts, this.conflictsOf(bucket.name)]
      bucket.conflicts = conflicts
      if (before === conflicts || before === undefined || conflicts === undefined) continue
      for (const watch of [...bucket.watches])
        if (watch.isActive) watch.emit({ type: 'missed', reason: 'mode-changed' })
    }
  }

  checkForClears(): void {
    const { changes } = this.generations
    if (changes === this.changes) return
    this.changes = changes
    for (const bucket of [...this.buckets.values()]) {
      const { name } = bucket
      const prefix = bucketPrefix(name, this.generations.of(name))
      if (prefix === bucket.prefix) continue
      this.byPrefix.delete(bucket.prefix)
      bucket.prefix = prefix
      this.byPrefix.set(prefix, bucket)
      for (const watch of [...bucket.watches]) if (watch.isActive) watch.emit({ type: 'clear', bucket: name })
    }
  }

  /** Returns all watches. */
  all(): BucketWatch[] {
    return [...this.buckets.values()].flatMap(({ watches }) => [...watches])
  }
}
