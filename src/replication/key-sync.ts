// Synchronizes a single key: uploads it to the home, or merges an entry from the home.
//
// THE RULE: whenever the home shows a host less than that host has, the host must upload the difference. A
// home may accept two puts for one revision, or lose entries, and still no write is lost: some host has the
// write, and will see that the home is missing it.

import type { Millis } from '../base/units.js'
import { conflictsOf } from '../core/versions/mode.js'
import type { StoredObject, Timestamp } from '../core/versions/object.js'
import { covers } from '../core/versions/vector.js'
import { encodeEntry, homeKeyOf, type KeyedObject, leastTimestamp, readEntry, versionsOf } from './entry.js'
import type { HomedKey, HomeKey, Revision } from './home.js'
import type { KnownEntry } from './known-entries.js'
import { OwnPuts } from './own-puts.js'
import type { ReplicatorParts } from './parts.js'
import { deathOf } from './purger.js'
import type { Throttle } from './throttle.js'
import { backOff, withTimeout } from './timing.js'
import type { UnsentKey } from './unsent-keys.js'
import { withoutPurged } from './walks.js'

/**
 * The result of an upload attempt.
 *
 * - again: the home's entry has changed, and this host already knows the new one.
 * - fetch: the home's entry must be fetched first.
 * - full: too many bytes are in flight, so other puts must finish first.
 */
type Outcome = 'uploaded' | 'again' | 'fetch' | 'too-large' | 'full'

/** A put starts only while fewer bytes are in flight, so responses do not time out on a 5 Mbit/s link. */
const sentBytesMax = 2_097_152
/** A merge takes longer than this only if the disk is failing. */
const mergeMsMax: Millis = 5_000
/** The delay before restoring what the home is missing. If another host does so first, this host need not. */
const othersFirstMs: Millis = 20
const othersFirstRandomMs: Millis = 80

export class KeySync {
  /** Set while this host is resynchronizing after a long absence (walks.ts). */
  renewSince: Timestamp | undefined
  readonly ownPuts: OwnPuts
  private readonly parts: ReplicatorParts

  constructor(parts: ReplicatorParts) {
    this.parts = parts
    this.ownPuts = new OwnPuts(parts.home, parts.clock)
  }

  async upload(key: HomedKey, mustFetch: boolean): Promise<Outcome> {
    const { home, local, known } = this.parts
    if (mustFetch) await this.fetch(key)
    // Look up the known entry before the read, so that the home refuses the put if a newer entry is merged in
    // between.
    const before = known.get(key)
    const object = await local.read(key)
    if (object === undefined) return 'uploaded'
    const versions = versionsOf(object)
    if (before?.versions === versions) return 'uploaded'
    if (!mustFetch && before !== undefined && !hasSeen(object, before)) return 'fetch'
    const bytes = encodeEntry(key, object)
    if (bytes.length > home.entryBytesMax) return 'too-large'
    if (this.ownPuts.bytesInFlight >= sentBytesMax) return 'full'
    const name = before?.name ?? homeKeyOf(key)
    const response = await this.ownPuts.put(
      name,
      { key, bytes, diesAt: deathOf(object) },
      before?.revision ?? 0,
    )
    const now = known.get(key)
    if (response === 'changed') return now === before ? 'fetch' : 'again'
    // Ignore a late response: the watch has delivered a newer entry, which may be missing these versions.
    if (response > (now?.revision ?? 0))
      known.set(key, { name, revision: response, versions, clock: object.clock })
    return 'uploaded'
  }

  /**
   * Fetches and merges the home's current entry. The response overrides the known entry, because the home may
   * have been rolled back. Returns the lowest timestamp that the home may be missing, or Infinity if it has
   * everything.
   */
  private async fetch(key: HomedKey): Promise<Timestamp> {
    const { home, clock, known } = this.parts
    const name = homeKeyOf(key)
    const entry = await withTimeout(clock, 'a get', () => home.get(name))
    if (entry === undefined) {
      known.delete(key)
      return Number.POSITIVE_INFINITY
    }
    const { revision } = entry
    const remote = readEntry(entry.bytes)
    if (remote?.key !== key) {
      // The entry is corrupt in the home. The next put replaces it.
      known.set(key, { name, revision, versions: '', clock: [] })
      return 0
    }
    const versions = versionsOf(remote.object)
    const merged = await this.merge(key, remote.object)
    // If the entry is older than the known one, either the response is late or the home was rolled back. The
    // next put will reveal which.
    const isEarlier = revision < (known.get(key)?.revision ?? 0)
    known.set(key, { name, revision, versions: isEarlier ? '' : versions, clock: remote.object.clock })
    return this.needsUpload(versions, merged) ? leastTimestamp(merged) : Number.POSITIVE_INFINITY
  }

  /** Resolves once this host has what the home held for the key at the time of the call. */
  async refresh(key: HomedKey): Promise<void> {
    const { pending, clock } = this.parts
    const stamp = await this.fetch(key)
    const now = clock.now()
    if (stamp < Number.POSITIVE_INFINITY)
      pending.markUnsent(key, now, { stamp, due: now + this.othersFirst() })
  }

  /** Merges an entry that the watch has delivered. */
  async receive(name: HomeKey, revision: Revision, { key, object }: KeyedObject): Promise<void> {
    const { clock, pending, known } = this.parts
    const versions = versionsOf(object)
    const before = known.get(key)
    // This entry was delivered before.
    if (before?.revision === revision && before.versions === versions) return
    // The nodes report the merge as a local write, possibly before it is durable. Postpone the upload,
    // because the home would refuse a put until then.
    known.postpone(key, clock.now() + mergeMsMax)
    const merged = await this.merge(key, object)
    if (revision > (known.get(key)?.revision ?? 0))
      known.set(key, { name, revision, versions, clock: object.clock })
    const due = clock.now() + this.othersFirst()
    known.postpone(key, due)
    if (this.needsUpload(versions, merged))
      pending.markUnsent(key, clock.now(), { stamp: leastTimestamp(merged), due })
    else pending.expedite(key, due)
  }

  private othersFirst(): Millis {
    return othersFirstMs + this.parts.random() * othersFirstRandomMs
  }

  /** Applies the rule: true if the merged object differs from the versions that the home has. */
  private needsUpload(remote: string, merged: StoredObject): boolean {
    return versionsOf(merged) !== remote
  }

  private async merge(key: HomedKey, object: StoredObject): Promise<StoredObject> {
    const { local, nextDot } = this.parts
    const merged = await local.merge(key, object)
    if (this.renewSince === undefined) return merged
    const rest = withoutPurged(merged, object, this.renewSince, nextDot)
    return rest === undefined ? merged : local.merge(key, rest)
  }

  /** Drops the old versions of a key that the home does not have, during a resynchronization. */
  async drop(key: HomedKey, since: Timestamp): Promise<void> {
    const { local, nextDot } = this.parts
    const held = await local.read(key)
    const rest = held && withoutPurged(held, undefined, since, nextDot)
    if (rest !== undefined) await local.merge(key, rest)
  }
}

/**
 * Whether the object has seen everything in the home's entry. It has not if this host purged a tombstone and
 * then wrote the key again, while the home still keeps the tombstone for hosts that have not received it. The
 * new object must then inherit the tombstone's clock. With last-write-wins that is unnecessary, because the
 * new write wins anyway.
 */
function hasSeen(object: StoredObject, { clock }: KnownEntry): boolean {
  return conflictsOf(object) === 'last-write-wins' || covers(object.clock, clock)
}

// The uploader sends the unsent keys that are due, many at a time. After several consecutive failures it
// backs off and then probes with a single key, so an unreachable home costs almost nothing, however large the
// backlog.
//
// Keys that no caller is waiting for are uploaded in rounds. One message covers all writes to a key since the
// previous round, and the reads, messages and responses of many keys are batched, which is much cheaper.
//
// An object's size is known only once it has been read. The number of keys in flight therefore grows with
// each success, and shrinks when the link is saturated.

/** Time between two rounds. */
const roundEveryMs: Millis = 25
/** The delay of the first round after an idle period. */
const gatherMs: Millis = 2
const inFlightMax = 256
const initialWindow = 16
const failuresMax = 8
const changedMsMin: Millis = 2
const failedMsMin: Millis = 100
const pauseMsMax: Millis = 10_000
/** When to retry an oversized object. A write may shrink it, and makes it due immediately. */
const tooLargeMs: Millis = 60_000

interface UploaderParts extends ReplicatorParts {
  readonly sync: KeySync
  readonly throttle: Throttle
}

export class Uploader {
  /** The keys whose objects exceed the home's size limit. */
  readonly tooLarge = new Set<HomedKey>()
  private readonly parts: UploaderParts
  private isOpen = false
  private inFlight = 0
  private window = initialWindow
  private failures = 0
  private backoffUntil: Millis = 0
  private timer: { cancel(): void } | undefined
  private timerAt: Millis = Number.POSITIVE_INFINITY
  private roundAt: Millis = 0

  constructor(parts: UploaderParts) {
    this.parts = parts
  }

  open(): void {
    this.isOpen = true
    this.failures = 0
    this.window = initialWindow
    this.pump()
  }

  /** Stops starting uploads. Those in flight continue. */
  pause(): void {
    this.isOpen = false
    this.timer?.cancel()
    this.timerAt = Number.POSITIVE_INFINITY
  }

  /** Returns the due time for a key that was just written and that no caller is waiting for. */
  nextRound(now: Millis): Millis {
    if (this.roundAt <= now) this.roundAt = Math.max(now + gatherMs, this.roundAt + roundEveryMs)
    return this.roundAt
  }

  /** Call this when a key has become pending. */
  wake(): void {
    if ((this.parts.pending.nextDue ?? Number.POSITIVE_INFINITY) < this.timerAt) this.pump()
  }

  private pump(): void {
    if (!this.isOpen) return
    const { pending, clock, throttle } = this.parts
    const now = clock.now()
    while (this.inFlight < this.windowAt(now) && throttle.allows(pending.nextDue ?? now, now)) {
      const item = pending.take(now)
      if (item === undefined) break
      throttle.note()
      this.inFlight++
      void this.upload(item)
    }
    this.wakeFor(now)
  }

  private windowAt(now: Millis): number {
    if (this.failures < failuresMax) return this.window
    return now < this.backoffUntil ? 0 : 1
  }

  /** Sets the timer for the next due key. A key that is already due starts when an upload ends instead. */
  private wakeFor(now: Millis): void {
    const { pending, clock, throttle } = this.parts
    const rest = this.failures < failuresMax ? 0 : this.backoffUntil
    const { nextDue = Number.POSITIVE_INFINITY } = pending
    const isPaced = nextDue <= now && !throttle.allows(nextDue, now)
    const due = Math.max(isPaced ? throttle.nextAt(nextDue) : nextDue, rest)
    if (due <= now || due >= this.timerAt) return
    this.timer?.cancel()
    this.timerAt = due
    this.timer = clock.after(Math.max(1, Math.ceil(due - now)), () => {
      this.timerAt = Number.POSITIVE_INFINITY
      this.pump()
    })
  }

  private async upload(item: UnsentKey): Promise<void> {
    const { sync, clock, random, failed } = this.parts
    try {
      this.ended(item, await sync.upload(item.key, item.mustFetch))
    } catch (error) {
      const now = clock.now()
      // Uploads that fail together count as one failure.
      if (now >= this.backoffUntil) this.failures++
      this.backoffUntil = now + backOff(this.failures - failuresMax, failedMsMin, pauseMsMax, random)
      this.tryAgain(item, backOff(item.failures, failedMsMin, pauseMsMax, random))
      failed(error)
    }
    this.inFlight--
    this.pump()
  }

  private ended(item: UnsentKey, outcome: Outcome): void {
    const { pending, known, clock, random } = this.parts
    const { key } = item
    if (outcome === 'full') {
      this.window = Math.max(1, this.inFlight - 1)
      item.mustFetch = false
      return pending.putBack(item)
    }
    this.failures = 0
    this.window = Math.min(inFlightMax, this.window + 1)
    if (outcome !== 'too-large') this.tooLarge.delete(key)
    if (outcome === 'uploaded') return pending.uploaded(item, known.postponedUntil(key))
    if (outcome === 'too-large') {
      this.tooLarge.add(key)
      return pending.failed(item, clock.now() + tooLargeMs)
    }
    item.mustFetch = outcome === 'fetch'
    this.tryAgain(item, backOff(item.failures, changedMsMin, pauseMsMax, random))
  }

  private tryAgain(item: UnsentKey, ms: Millis): void {
    const { pending, clock } = this.parts
    pending.failed(item, clock.now() + ms)
    // If a caller is waiting for the key, its retry goes ahead of all other keys.
    if (item.mark !== undefined && item.mark.waiters.length > 0)
      clock.after(ms, () => pending.expedite(item.key, 0))
  }
}
