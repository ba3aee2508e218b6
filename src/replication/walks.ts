// Scans the local keys by timestamp, to find unsent keys that were never reported to the replicator. This is
// needed after a start, and after events were missed.

import type { Incarnation, Millis } from '../base/units.js'
import { byDot, latestOf } from '../core/versions/merge.js'
import type { Dot, Sibling, StoredObject, Timestamp } from '../core/versions/object.js'
import { timestampSeconds } from '../core/versions/timestamp.js'
import { advance } from '../core/versions/vector.js'
import type { HomedKey, HomeKey, Revision } from './home.js'
import { NamedKeys } from './known-entries.js'
import type { ReplicatorParts } from './parts.js'
import { backOff } from './timing.js'
import { unsentKeysMax } from './unsent-keys.js'

const never: Timestamp = Number.POSITIVE_INFINITY
const pauseMsMin: Millis = 100
const pauseMsMax: Millis = 10_000
const roomEveryMs: Millis = 50

export class Resync {
  private readonly parts: ReplicatorParts
  private requested = never
  private running = never
  /** The starting timestamps of the walks that cannot start yet. */
  private readonly later = new Set<{ readonly since: Timestamp }>()

  constructor(parts: ReplicatorParts) {
    this.parts = parts
  }

  /**
   * Keys with this timestamp or a later one may be pending even though `UnsentKeys` does not list them.
   * Infinity if there are no such keys.
   */
  get since(): Timestamp {
    let least = Math.min(this.requested, this.running)
    for (const { since } of this.later) least = Math.min(least, since)
    return least
  }

  /** Schedules a walk for when `begin` resolves. Until then, newly unsent keys may go unreported. */
  async requestAfter(begin: Promise<void>, since: Timestamp): Promise<void> {
    const walk = { since }
    this.later.add(walk)
    await begin
    this.later.delete(walk)
    this.request(since)
  }

  request(since: Timestamp): void {
    this.requested = Math.min(this.requested, since)
    if (this.running === never) void this.run()
  }

  private async run(): Promise<void> {
    while (this.requested < never && !this.parts.pauses.isOver) {
      this.running = this.requested
      this.requested = never
      const since = this.running
      await this.visit(since, (key) => this.markUnsent(key, since))
      this.running = never
    }
  }

  private markUnsent(key: HomedKey, stamp: Timestamp): void {
    const { pending, known, clock } = this.parts
    pending.markUnsent(key, clock.now(), {
      stamp,
      due: clock.now(),
      mustFetch: known.get(key) === undefined,
    })
  }

  /**
   * Visits every key with a timestamp of `since` or later, pausing while too many keys are pending. Starts
   * over after an error.
   */
  async visit(since: Timestamp, each: (key: HomedKey) => void | Promise<void>): Promise<void> {
    const { local, pending, pauses, random, failed } = this.parts
    for (let failures = 0; !pauses.isOver; failures++) {
      try {
        for await (const key of local.walk(since)) {
          while (pending.size > unsentKeysMax / 2 && !pauses.isOver) await pauses.for(roomEveryMs)
          if (pauses.isOver) return
          await each(key)
        }
        return
      } catch (error) {
        failed(error)
        await pauses.for(backOff(failures, pauseMsMin, pauseMsMax, random))
      }
    }
  }
}

// The state of a reconciliation with the home. The host receives all entries from the beginning, and every
// local key that the home did not mention then becomes pending.
//
// A reconciliation runs after the first handshake, when the home was rolled back, when a bucket is given a
// home, and once a week.

export class Reconciliation {
  readonly named = new NamedKeys()
  /** The home may be missing versions from this timestamp on. Infinity if only unsent keys are missing. */
  since: Timestamp
  /** The revision from which a later watch resumes. */
  position: Revision = 0
  /**
   * - waiting: no watch from the beginning has been opened yet.
   * - receiving: the home is delivering its entries.
   * - scanning: this host is scanning for keys that the home did not mention.
   */
  stage: 'waiting' | 'receiving' | 'scanning' = 'waiting'
  /**
   * True if a bucket was given a home after the delivery started. Its entries that were already delivered
   * must be delivered again.
   */
  isOutdated = false

  constructor(since: Timestamp) {
    this.since = since
  }

  record(key: HomeKey, revision: Revision): void {
    if (this.stage === 'waiting') return
    this.named.add(key)
    this.position = Math.max(this.position, revision)
  }
}

// Resynchronization. If a host was offline for so long that the others have purged deleted keys without it,
// it drops every version that the home does not have, unless that version may still be pending. Such a
// version must have been deleted elsewhere.
//
// Versions are dropped as if this host had deleted them, so that all its replicas agree. `since` is the
// timestamp before which the home had every version of this host.

/**
 * Returns the object to merge with `held` in order to drop what was deleted elsewhere, or undefined if there
 * is nothing to drop. `remote` is the home's object, and `dot` returns an unused event of this host.
 */
export function withoutPurged(
  held: StoredObject,
  remote: StoredObject | undefined,
  since: Timestamp,
  dot: () => Dot,
): StoredObject | undefined {
  const isKept = (sibling: Sibling) =>
    sibling.stamp >= since || remote?.siblings.some((each) => byDot(each, sibling) === 0)
  const kept = held.siblings.filter(isKept)
  if (kept.length === held.siblings.length) return undefined
  // The clock covers the dropped siblings.
  if (kept.length > 0) return { clock: held.clock, siblings: kept }
  // If the home has an older version than this host, it has lost the newer one, and this host will restore
  // it.
  if (remote !== undefined || held.siblings.every(({ deleted }) => deleted)) return undefined
  return deletedNow(held, dot())
}

/** Returns a tombstone later than the held versions, but earlier than anything another host writes now. */
function deletedNow(held: StoredObject, dot: Dot): StoredObject {
  const latest = latestOf(held)
  const stamp = latest.stamp + 1
  const { encoding } = latest
  const tombstone: Sibling = { dot, stamp, expires: 0, deleted: true, encoding, value: new Uint8Array(0) }
  return { clock: advance(held.clock, dot, timestampSeconds(stamp)), siblings: [tombstone] }
}

/** Returns a generator of events for one run of the replicator. */
export function dotsOf(random: () => number): () => Dot {
  const actor: Incarnation = 1 + Math.floor(random() * (Number.MAX_SAFE_INTEGER - 1))
  let counter = 0
  return () => ({ actor, counter: ++counter })
}
