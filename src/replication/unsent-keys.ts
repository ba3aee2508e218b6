// The unsent keys: those for which this host has versions that the home may be missing, and when each is due
// for upload.
//
// Invariants: at most one upload per key is in flight, and a write during an upload marks the key unsent
// again. No unsent version has a timestamp below `leastTimestamp`.

import { Heap } from '../base/heap.js'
import type { Millis } from '../base/units.js'
import type { Timestamp } from '../core/versions/object.js'
import type { HomedKey } from './home.js'

/** Beyond this many keys, only the timestamp is recorded, and a scan finds them later (unsent-scans.ts). */
export const unsentKeysMax = 262_144
/** Keys that became unsent within the same interval of this length share one lowest timestamp. */
const groupMs: Millis = 10_000

interface Waiter {
  resolve(): void
  reject(error: Error): void
}

interface UnsentOptions {
  /** The lowest timestamp that the home may be missing. */
  readonly stamp: Timestamp
  readonly due: Millis
  /** True if the home probably has an entry that this host does not know. */
  readonly mustFetch?: boolean
  /** Notified once the home has everything that this host now holds for the key. */
  readonly waiter?: Waiter
}

interface Group {
  keys: number
  stamp: Timestamp
}

/** The writes to a key that have been unsent since one point in time. */
interface Mark {
  readonly since: Millis
  due: Millis
  readonly waiters: Waiter[]
}

export interface UnsentKey {
  readonly key: HomedKey
  mustFetch: boolean
  /** The number of failed attempts since the last success. */
  failures: number
  /** The writes that are being uploaded. */
  taken: Mark | undefined
  /** The writes that are waiting for an upload. */
  mark: Mark | undefined
}

interface QueueEntry {
  readonly due: Millis
  readonly number: number
  readonly item: UnsentKey
}

export class UnsentKeys {
  /** The unsent keys, oldest first. */
  private readonly items = new Map<HomedKey, UnsentKey>()
  private readonly groups = new Map<number, Group>()
  private readonly heap = new Heap<QueueEntry>(
    (a, b) => a.due < b.due || (a.due === b.due && a.number < b.number),
  )
  private lastNumber = 0

  /**
   * `onFull` is called when there is no room for another key. The home may be missing that key's versions
   * from the given timestamp on.
   */
  constructor(
    private readonly onUnsent: () => void,
    private readonly onFull: (stamp: Timestamp) => void,
  ) {}

  get size(): number {
    return this.items.size
  }

  /** When the oldest key became unsent. */
  get since(): Millis | undefined {
    for (const { taken, mark } of this.items.values()) return (taken ?? mark)?.since
    return undefined
  }

  /** A lower bound on the timestamps of all unsent versions, or Infinity if there are none. */
  get leastTimestamp(): Timestamp {
    let least = Number.POSITIVE_INFINITY
    for (const { stamp } of this.groups.values()) least = Math.min(least, stamp)
    return least
  }

  /** Returns the keys that have been unsent since `at` or longer. */
  *olderThan(at: Millis): Generator<HomedKey> {
    for (const { key, taken, mark } of this.items.values())
      if (((taken ?? mark) as Mark).since <= at) yield key
  }

  get nextDue(): Millis | undefined {
    return this.heap.peek()?.due
  }

  markUnsent(key: HomedKey, now: Millis, { stamp, due, mustFetch = false, waiter }: UnsentOptions): void {
    let item = this.items.get(key)
    if (item === undefined) {
      if (this.items.size >= unsentKeysMax && waiter === undefined) return this.onFull(stamp)
      item = { key, mustFetch, failures: 0, taken: undefined, mark: undefined }
      this.items.set(key, item)
    }
    if (mustFetch) item.mustFetch = true
    let { mark } = item
    const isSooner = mark === undefined || due < mark.due
    if (mark === undefined) {
      mark = { since: now, due, waiters: [] }
      item.mark = mark
      this.join(mark, stamp)
    } else {
      const group = this.groups.get(groupOf(mark)) as Group
      group.stamp = Math.min(group.stamp, stamp)
      mark.due = Math.min(mark.due, due)
    }
    if (waiter !== undefined) mark.waiters.push(waiter)
    if (isSooner && item.taken === undefined) this.queue(item, mark)
    this.onUnsent()
  }

  /** If the key is unsent, makes it due no later than `due`. */
  expedite(key: HomedKey, due: Millis): void {
    const item = this.items.get(key)
    if (item?.mark === undefined || item.mark.due <= due) return
    item.mark.due = due
    if (item.taken !== undefined) return
    this.queue(item, item.mark)
    this.onUnsent()
  }

  private join(mark: Mark, stamp: Timestamp): void {
    const group = this.groups.get(groupOf(mark))
    if (group === undefined) {
      this.groups.set(groupOf(mark), { keys: 1, stamp })
      return
    }
    group.keys++
    group.stamp = Math.min(group.stamp, stamp)
  }

  /** Removes the mark from its group. Returns the lowest timestamp that the mark may represent. */
  private leave(mark: Mark): Timestamp {
    const group = this.groups.get(groupOf(mark)) as Group
    if (--group.keys === 0) this.groups.delete(groupOf(mark))
    return group.stamp
  }

  private queue(item: UnsentKey, { due }: Mark): void {
    this.heap.push({ due, number: ++this.lastNumber, item })
  }

  /** Returns the next key that is due. It is in flight until `uploaded`, `failed` or `putBack` is called. */
  take(now: Millis): UnsentKey | undefined {
    for (;;) {
      const entry = this.heap.peek()
      if (entry === undefined || entry.due > now) return undefined
      this.heap.pop()
      const { item, due } = entry
      // Skip a stale queue entry: the key is in flight, has been uploaded, or was rescheduled.
      if (item.taken !== undefined || item.mark?.due !== due) continue
      item.taken = item.mark
      item.mark = undefined
      return item
    }
  }

  /**
   * Records that the home has everything that this host held when the key was taken. Later writes wait until
   * `notBefore`.
   */
  uploaded(item: UnsentKey, notBefore: Millis): void {
    const { key, taken, mark } = item
    if (taken === undefined) return
    item.taken = undefined
    item.mustFetch = false
    item.failures = 0
    this.leave(taken)
    this.items.delete(key)
    if (mark !== undefined) {
      this.items.set(key, item)
      if (mark.waiters.length === 0) mark.due = Math.max(mark.due, notBefore)
      this.queue(item, mark)
    }
    for (const waiter of taken.waiters) waiter.resolve()
  }

  failed(item: UnsentKey, due: Millis): void {
    item.failures++
    this.putBack(item, due)
  }

  /** Requeues a key that was not uploaded. Without `due`, it keeps its previous due time. */
  putBack(item: UnsentKey, due?: Millis): void {
    const { taken, mark } = item
    if (taken === undefined) return
    item.taken = undefined
    item.mark = taken
    taken.due = due ?? taken.due
    if (mark !== undefined) {
      const stamp = this.leave(mark)
      const group = this.groups.get(groupOf(taken)) as Group
      group.stamp = Math.min(group.stamp, stamp)
      taken.waiters.push(...mark.waiters)
    }
    this.queue(item, taken)
  }

  /** Rejects all waiters, because nothing more will be uploaded. */
  abandon(error: Error): void {
    for (const { taken, mark } of this.items.values())
      for (const waiter of [...(taken?.waiters ?? []), ...(mark?.waiters ?? [])]) waiter.reject(error)
  }
}

function groupOf({ since }: Mark): number {
  return Math.floor(since / groupMs)
}
