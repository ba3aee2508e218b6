// Finds owed keys that the carrier has not been told of, by their stamps: after a start, and when events were missed.

import type { Incarnation, Millis } from '../base/units.js'
import { byDot, latestOf } from '../core/versions/merge.js'
import type { Dot, Sibling, Stamp, StoredObject } from '../core/versions/object.js'
import { stampSeconds } from '../core/versions/stamp.js'
import { advance } from '../core/versions/vector.js'
import type { HomedKey, HomeKey, Revision } from './home.js'
import { NamedKeys } from './known-entries.js'
import { backOff, owedKeysMax } from './owed-keys.js'
import type { CarrierParts } from './parts.js'

const never: Stamp = Number.POSITIVE_INFINITY
const pauseMsMin: Millis = 100
const pauseMsMax: Millis = 10_000
const roomEveryMs: Millis = 50

export class Walks {
  private readonly parts: CarrierParts
  private wanted = never
  private running = never
  /** The least stamp of each walk that cannot begin yet. */
  private readonly later = new Set<{ readonly since: Stamp }>()

  constructor(parts: CarrierParts) {
    this.parts = parts
  }

  /** Keys with such a stamp or a later one may be owed although `OwedKeys` does not have them. Infinity: there are none. */
  get since(): Stamp {
    let least = Math.min(this.wanted, this.running)
    for (const { since } of this.later) least = Math.min(least, since)
    return least
  }

  /** Keys may become owed unseen until `begin` resolves. Then a walk finds them. */
  async wantAfter(begin: Promise<void>, since: Stamp): Promise<void> {
    const walk = { since }
    this.later.add(walk)
    await begin
    this.later.delete(walk)
    this.want(since)
  }

  want(since: Stamp): void {
    this.wanted = Math.min(this.wanted, since)
    if (this.running === never) void this.run()
  }

  private async run(): Promise<void> {
    while (this.wanted < never && !this.parts.pauses.isOver) {
      this.running = this.wanted
      this.wanted = never
      const since = this.running
      await this.visit(since, (key) => this.owe(key, since))
      this.running = never
    }
  }

  private owe(key: HomedKey, stamp: Stamp): void {
    const { owed, known, clock } = this.parts
    owed.owe(key, clock.now(), { stamp, due: clock.now(), mustAsk: known.get(key) === undefined })
  }

  /** Visits all keys with such a stamp or a later one, as there is room for debts. Begins again after an error. */
  async visit(since: Stamp, each: (key: HomedKey) => void | Promise<void>): Promise<void> {
    const { local, owed, pauses, random, failed } = this.parts
    for (let failures = 0; !pauses.isOver; failures++) {
      try {
        for await (const key of local.walk(since)) {
          while (owed.size > owedKeysMax / 2 && !pauses.isOver) await pauses.for(roomEveryMs)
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

// A comparison of this host with its home: the host hears all entries from the first one on. What the home has not named then, and this host
// has, is owed.
//
// It is made after the first meeting, when the home was set back, when a bucket got a home, and once a week.

export class Comparing {
  readonly named = new NamedKeys()
  /** The home may lack versions from this stamp on. Infinity: it has all that is not owed. */
  since: Stamp
  /** A later watch goes on from here. */
  told: Revision = 0
  /** waiting: for a watch from the first entry on. hearing: the home names its keys. looking: this host looks for keys that were not named. */
  stage: 'waiting' | 'hearing' | 'looking' = 'waiting'
  /** A bucket has got its home since the hearing began. Its entries that were told before must be told again. */
  isOutdated = false

  constructor(since: Stamp) {
    this.since = since
  }

  hear(key: HomeKey, revision: Revision): void {
    if (this.stage === 'waiting') return
    this.named.add(key)
    this.told = Math.max(this.told, revision)
  }
}

// A host that was away for so long that the others have forgotten deleted keys without it begins anew. It drops each version that the home
// does not have, unless it may still owe it to the home: such a version was deleted elsewhere.
//
// Versions are dropped as if this host had deleted them, so that all its replicas agree. `since`: the home had every version of this host
// with an earlier stamp.

/**
 * What to merge with `held` so that it loses what was deleted elsewhere; undefined if there is nothing to lose. `came`: what the home has.
 * `dot`: an event of this host that no version has.
 */
export function withoutForgotten(
  held: StoredObject,
  came: StoredObject | undefined,
  since: Stamp,
  dot: () => Dot,
): StoredObject | undefined {
  const isKept = (sibling: Sibling) =>
    sibling.stamp >= since || came?.siblings.some((each) => byDot(each, sibling) === 0)
  const kept = held.siblings.filter(isKept)
  if (kept.length === held.siblings.length) return undefined
  // The clock covers the others.
  if (kept.length > 0) return { clock: held.clock, siblings: kept }
  // The home has an older version than this host: it has lost one, and this host brings it back.
  if (came !== undefined || held.siblings.every(({ deleted }) => deleted)) return undefined
  return deletedNow(held, dot())
}

/** Later than the versions that are held, and earlier than any that another host writes now. */
function deletedNow(held: StoredObject, dot: Dot): StoredObject {
  const latest = latestOf(held)
  const stamp = latest.stamp + 1
  const { encoding } = latest
  const tombstone: Sibling = { dot, stamp, expires: 0, deleted: true, encoding, value: new Uint8Array(0) }
  return { clock: advance(held.clock, dot, stampSeconds(stamp)), siblings: [tombstone] }
}

/** Counts events of one run of the carrier. */
export function dotsOf(random: () => number): () => Dot {
  const actor: Incarnation = 1 + Math.floor(random() * (Number.MAX_SAFE_INTEGER - 1))
  let counter = 0
  return () => ({ actor, counter: ++counter })
}

// How many keys the carrier may take to the home while requests of this host are late: the requests go first.
//
// Invariant: no key waits longer than `waitMsMax` for that, so that the other hosts hear of it soon, whatever this one does.

/** A key that was due so long ago is carried in any case. */
const waitMsMax: Millis = 2_000
const windowMs: Millis = 25
/** Keys in a window: the least, and the most before there is no limit. */
const keysMin = 100
const keysMax = 400
const growth = 1.1

export class Pacing {
  private readonly areRequestsLate: () => boolean
  private limit = Number.POSITIVE_INFINITY
  private taken = 0
  private windowEnds: Millis = 0

  constructor(areRequestsLate: () => boolean) {
    this.areRequestsLate = areRequestsLate
  }

  /** Whether another key may be carried, that was due at `due`. */
  allows(due: Millis, now: Millis): boolean {
    if (now >= this.windowEnds) this.adjust(now)
    return this.taken < this.limit || due <= now - waitMsMax
  }

  note(): void {
    this.taken++
  }

  /** When there is room again for a key that was due at `due`. */
  nextAt(due: Millis): Millis {
    return Math.min(this.windowEnds, due + waitMsMax)
  }

  private adjust(now: Millis): void {
    this.windowEnds = now + windowMs
    if (this.areRequestsLate()) this.limit = keysMin
    else if (this.taken >= this.limit)
      this.limit = this.limit > keysMax ? Number.POSITIVE_INFINITY : this.limit * growth
    this.taken = 0
  }
}
