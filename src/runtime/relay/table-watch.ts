// Detects changes to the small shared tables, on behalf of one client that cannot map them.
//
// Invariant: a change is detected by the first `take` after it. Changes are collected after a response's
// frames and applied before them, so the client evaluates the response just as a thread with shared memory
// would. The end of a lease may be detected later (`changedLeases`).

import type { NodeId } from '../../base/units.js'
import { threadsMax } from '../../core/protocol/address.js'
import { CacheOptionsTable } from '../shared/cache-options.js'
import { DeciderTable } from '../shared/decider-table.js'
import { Generations } from '../shared/generations.js'
import { Invalidations, KnownInvalidations } from '../shared/invalidations.js'
import { LockTable } from '../shared/lock-table.js'
import { SnapshotTable } from '../shared/snapshot-table.js'
import type { StatusTable } from '../shared/status-table.js'
import { queueMicrotask } from '../threads/clock.js'
import type { Lease, Leases } from '../threads/leases.js'
import type { SharedState } from '../threads/shared-state.js'
import { changedParts } from './counter-parts.js'
import { type CountersPart, idOf, type TableChanges } from './messages.js'

export class TableWatch {
  private readonly generations: Generations
  private readonly locks: LockTable
  private lockChanges = 0
  private readonly knownLockEvents = new Map<string, number>()
  private readonly snapshots: SnapshotTable
  private knownSnapshots: TableChanges['snapshots']
  private readonly invalidations: Invalidations
  private readonly cacheOptions: CacheOptionsTable
  private readonly deciders: DeciderTable
  private readonly knownDeciders: number[] = []
  private readonly clock: Float64Array
  private statusChanges = -1
  private wasAwake = true
  private generationChanges = 0
  private readonly knownGenerations = new Map<string, number>()
  private lastInvalidation = 0
  private readonly knownInvalidations = new KnownInvalidations()
  private cacheOptionChanges = 0
  private clockMovedMs = 0
  private readonly knownCounters: Float64Array[] = []
  /** The leases that the client knows and believes to be valid. */
  private readonly validLeases = new Map<number, Lease>()
  /** The client's own leases move here after one check. A batch has too many to check at every response. */
  private readonly ownLeases = new Map<number, Lease>()
  private revocations = 0
  /** True from a check of the leases until the end of the callback, which may answer many requests. */
  private hasCheckedLeases = false

  constructor(
    shared: SharedState,
    private readonly status: StatusTable,
    private readonly thread: NodeId,
    private readonly leases: Leases,
  ) {
    this.generations = new Generations(shared.generations)
    this.locks = new LockTable(shared.locks)
    this.snapshots = new SnapshotTable(shared.snapshots)
    this.invalidations = new Invalidations(shared.invalidations)
    this.cacheOptions = new CacheOptionsTable(shared.cacheOptions)
    this.deciders = new DeciderTable(shared.deciders)
    this.clock = new Float64Array(shared.clock, 0, 1)
  }

  /** Starts tracking a lease that was reported to the client. */
  watchLease(lease: Lease): void {
    this.validLeases.set(idOf(lease), lease)
  }

  /** Stops tracking a lease that the client has released. */
  forgetLease(lease: Lease): void {
    this.validLeases.delete(idOf(lease))
    this.ownLeases.delete(idOf(lease))
  }

  /** Returns all changes since the last call, or undefined if there are none. */
  take(withDeciders = true): TableChanges | undefined {
    const news = {
      ...this.changedStatus(),
      ...this.changedGenerations(),
      ...this.changedLocks(),
      ...this.changedSnapshots(),
      ...this.changedInvalidations(),
      ...this.changedCacheOptions(),
      ...(withDeciders ? this.changedDeciders() : undefined),
      ...this.changedClock(),
      ...this.changedLeases(),
    }
    return Object.keys(news).length === 0 ? undefined : news
  }

  private changedStatus(): TableChanges | undefined {
    const changes = this.status.changes()
    const { isAwake } = this.status
    if (changes === this.statusChanges && isAwake === this.wasAwake) return undefined
    this.wasAwake = isAwake
    this.statusChanges = changes
    return { status: this.status.copy() }
  }

  private changedGenerations(): TableChanges | undefined {
    const { generations, knownGenerations } = this
    const { changes } = generations
    if (changes === this.generationChanges) return undefined
    this.generationChanges = changes
    return {
      generations: changedNumbers(knownGenerations, generations.names(), (name) => generations.of(name)),
    }
  }

  private changedLocks(): TableChanges | undefined {
    const { locks, knownLockEvents } = this
    const { changes } = locks
    if (changes === this.lockChanges) return undefined
    this.lockChanges = changes
    const changed = changedNumbers(knownLockEvents, locks.names(), (name) => locks.eventsIn(name))
    return { lockStates: changed.map(([name]) => [name, locks.stateOf(name)]) }
  }

  private changedSnapshots(): TableChanges | undefined {
    const snapshots = this.snapshots.entries()
    if (snapshots === this.knownSnapshots) return undefined
    this.knownSnapshots = snapshots
    return { snapshots }
  }

  private changedInvalidations(): TableChanges | undefined {
    const { invalidations, lastInvalidation } = this
    const { last } = invalidations
    const rows: (readonly [number, Uint8Array])[] = []
    invalidations.changedSince(this.knownInvalidations, (slot) => rows.push([slot, invalidations.row(slot)]))
    if (last === lastInvalidation && rows.length === 0) return undefined
    this.lastInvalidation = last
    return { lastInvalidation: last, invalidations: rows }
  }

  private changedCacheOptions(): TableChanges | undefined {
    const { changes } = this.cacheOptions
    if (changes === this.cacheOptionChanges) return undefined
    this.cacheOptionChanges = changes
    return { cacheOptions: this.cacheOptions.entries() }
  }

  private changedDeciders(): TableChanges | undefined {
    const deciders = this.deciders.changedSince(this.knownDeciders)
    return deciders.length === 0 ? undefined : { deciders }
  }

  private changedClock(): TableChanges | undefined {
    const clockMovedMs = this.clock[0] as number
    if (clockMovedMs === this.clockMovedMs) return undefined
    this.clockMovedMs = clockMovedMs
    return { clockMovedMs }
  }

  /**
   * A response must report the leases that ended before its request arrived, or that an earlier request has
   * revoked. One check therefore serves all requests that arrived together, unless a lease was revoked.
   */
  private changedLeases(): TableChanges | undefined {
    const { leases, validLeases, ownLeases } = this
    const { revocations } = leases
    if (revocations === this.revocations && (this.hasCheckedLeases || validLeases.size === 0))
      return undefined
    this.hasCheckedLeases = true
    queueMicrotask(() => {
      this.hasCheckedLeases = false
    })
    const endedLeases: number[] = []
    for (const watched of revocations === this.revocations ? [validLeases] : [ownLeases, validLeases]) {
      for (const [id, lease] of watched) {
        if (!leases.isValid(lease)) {
          watched.delete(id)
          endedLeases.push(id)
        } else if (lease.isOwn && validLeases.delete(id)) ownLeases.set(id, lease)
      }
    }
    this.revocations = revocations
    return endedLeases.length === 0 ? undefined : { endedLeases }
  }

  /**
   * Returns the counters that have changed on any thread since the last call. The first call also includes
   * the client's own counters, from which the client continues counting.
   */
  takeCounters(): CountersPart[] {
    const { status, knownCounters, thread: client } = this
    const parts: CountersPart[] = []
    for (let thread = 0; thread < threadsMax; thread++) {
      const last = knownCounters[thread]
      if (status.startCount(thread) === 0 || (thread === client && last !== undefined)) continue
      const row = status.counters.rowOf(thread)
      const known = last ?? new Float64Array(row.length)
      knownCounters[thread] = known
      parts.push(...changedParts(thread, row, known))
    }
    return parts
  }
}

/** Returns the buckets whose number differs from the known one, and updates `known`. */
function changedNumbers(
  known: Map<string, number>,
  buckets: Iterable<string>,
  numberOf: (bucket: string) => number,
): (readonly [string, number])[] {
  const changed: (readonly [string, number])[] = []
  for (const bucket of buckets) {
    const number = numberOf(bucket)
    if (known.get(bucket) === number) continue
    known.set(bucket, number)
    changed.push([bucket, number])
  }
  return changed
}
