// What one thread announces to all others: the buckets in which it may hold locks, and its open snapshots.
// Both are kept in the holder's memory, so they need no write and end with the thread's attachment.
//
// Invariant: under a new holder, the thread announces its locks again before it sends any request.

import { crc32 } from '../base/crc.js'
import { RingspunError } from '../base/errors.js'
import { limits } from '../base/limits.js'

/** An entry of the snapshot table. Transactions on the buckets in `scope` save images under `id`. */
export interface SnapshotEntry {
  readonly id: string
  readonly scope: number
}

/** The scopes other than a single bucket. A bridge covers all buckets (runtime/snapshot-keeper.ts). */
export const scopes = { all: -1, bridge: -2, none: -3 } as const

/** Two buckets with the same scope merely cause needless images. */
export function scopeOf(bucket: string | undefined): number {
  return bucket === undefined ? scopes.all : crc32(Buffer.from(bucket, 'latin1')) >>> 1
}

export function covers({ scope }: SnapshotEntry, bucketScope: number): boolean {
  return scope === bucketScope || scope === scopes.all || scope === scopes.bridge
}

export interface OpenSnapshot {
  readonly scope: number
  /** The IDs of its images, oldest first. Each change of holder adds one. Empty if the snapshot is lost. */
  ids: readonly string[]
}

/** Only the last ID receives new images. The other entries protect existing ones from the sweeper. */
export function entriesOf({ ids, scope }: OpenSnapshot): SnapshotEntry[] {
  return ids.map((id, at) => ({ id, scope: at === ids.length - 1 ? scope : scopes.none }))
}

/** The snapshots of a thread, and the token by which holders know it. It is a request and its response. */
export interface Resumption {
  readonly token: string | undefined
  readonly snapshots: readonly OpenSnapshot[]
}

/** The tables of one holder, as one thread sees them: in shared memory, or through the socket. */
export interface ActivityTables {
  /**
   * Returns 0 for a bucket that has never had a transaction, a negative number if it may contain locks, and a
   * positive one otherwise. Every `enter`, `leave` and `countUnlock` of any thread changes the number.
   */
  stateOf(bucket: string): number
  /** The buckets that have had a transaction. */
  names(): Iterable<string>
  enter(bucket: string): void
  /** Unless `isUnlocked`, the sweeper must search the bucket for locks. */
  leave(bucket: string, isUnlocked: boolean): void
  countUnlock(bucket: string): void
  snapshots(): readonly SnapshotEntry[]
  /** Returns false if the table is full, and undefined if the thread is not attached. */
  register(entry: SnapshotEntry): boolean | undefined | Promise<boolean | undefined>
  unregister(entry: SnapshotEntry): void
  /** Brings this view up to date. Returns false if the thread is not attached. */
  refresh(): boolean | Promise<boolean>
}

export class Activity {
  tables!: ActivityTables
  /** Counts the holders, so that nothing has to retain the memory of an earlier one. */
  private holder = 0
  /** The number of this thread's attempts in each bucket. */
  private readonly attempts = new Map<string, number>()
  private readonly open = new Set<OpenSnapshot>()
  private token: string | undefined
  private isResuming = false

  /** Switches to the tables of a holder. It must be called before any other method. */
  use(tables: ActivityTables): this {
    this.tables = tables
    this.holder++
    for (const [bucket, count] of this.attempts) for (let left = count; left > 0; left--) tables.enter(bucket)
    return this
  }

  /** Asks the holder to continue the open snapshots. A thread that can outlive it calls this after `use`. */
  async resume(ask: (request: Resumption) => Promise<Resumption>): Promise<void> {
    const { holder, token } = this
    const snapshots = [...this.open]
    this.isResuming = true
    // If the holder exits first, the next one is asked.
    const resumed = await ask({ token, snapshots }).catch(() => undefined)
    if (resumed === undefined || holder !== this.holder) return
    this.token = resumed.token
    this.isResuming = false
    for (const [at, snapshot] of snapshots.entries()) {
      snapshot.ids = resumed.snapshots[at]?.ids ?? []
      if (!this.open.has(snapshot)) this.release(snapshot)
    }
  }

  /** Returns a function that tells whether the bucket has left this state, which the current holder gave. */
  watch(bucket: string, state: number): () => boolean {
    const { holder } = this
    // A new holder starts its counts over.
    return () => this.tables.stateOf(bucket) !== state || (state !== 0 && holder !== this.holder)
  }

  /** Call this before an attempt's first lock in a bucket. */
  enter(bucket: string): void {
    this.attempts.set(bucket, (this.attempts.get(bucket) ?? 0) + 1)
    this.tables.enter(bucket)
  }

  leave(bucket: string, isUnlocked: boolean): void {
    this.attempts.set(bucket, (this.attempts.get(bucket) as number) - 1)
    this.tables.leave(bucket, isUnlocked)
  }

  /** Throws a temporary error while the IDs of the open snapshots may be incomplete. */
  checkResumed(): void {
    if (this.isResuming) throw noHolder()
  }

  async refresh(): Promise<void> {
    if (!(await this.tables.refresh())) throw noHolder()
  }

  /** After an error, the ID must not be used again, because its images may have gaps. */
  async register(entry: SnapshotEntry): Promise<OpenSnapshot> {
    const { holder } = this
    this.checkResumed()
    const isRegistered = await this.tables.register(entry)
    if (isRegistered === undefined || holder !== this.holder) throw noHolder()
    if (!isRegistered) {
      const limit = limits.snapshotsMax
      const reason = `ranges, listings and backups hold ${limit} open snapshots, which is the limit`
      throw new RingspunError('overloaded', reason, { limit })
    }
    const snapshot = { scope: entry.scope, ids: [entry.id] }
    this.open.add(snapshot)
    return snapshot
  }

  unregister(snapshot: OpenSnapshot): void {
    if (this.open.delete(snapshot) && !this.isResuming) this.release(snapshot)
  }

  private release(snapshot: OpenSnapshot): void {
    for (const entry of entriesOf(snapshot)) this.tables.unregister(entry)
  }
}

function noHolder(): RingspunError {
  return new RingspunError('unavailable', 'the read needs a snapshot, and the holder process is changing')
}
