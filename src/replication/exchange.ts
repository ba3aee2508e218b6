// Synchronizes a single key: uploads it to the home, or merges an entry from the home.
//
// THE RULE: whenever the home shows a host less than that host has, the host must upload the difference. A
// home may accept two puts for one revision, or lose entries, and still no write is lost: some host has the
// write, and will see that the home is missing it.

import type { Millis } from '../base/units.js'
import { conflictsOf } from '../core/versions/mode.js'
import type { StoredObject, Timestamp } from '../core/versions/object.js'
import { covers } from '../core/versions/vector.js'
import { encodeEntry, homeKeyOf, type KeyedObject, leastStamp, readEntry, versionsOf } from './entry.js'
import { deathOf } from './forgetting.js'
import type { Home, HomedKey, HomeEntry, HomeKey, Revision } from './home.js'
import type { KnownEntry } from './known-entries.js'
import { answered, answerMsMax, backOff, type Debt, type ReplicatorClock } from './owed-keys.js'
import type { ReplicatorParts } from './parts.js'
import { type Pacing, withoutForgotten } from './walks.js'

/**
 * The result of an upload attempt.
 *
 * - again: the home's entry has changed, and this host already knows the new one.
 * - ask: the home's entry must be fetched first.
 * - full: too many bytes are in flight, so other puts must finish first.
 */
type Outcome = 'carried' | 'again' | 'ask' | 'too-large' | 'full'

/**
 * A put starts only while fewer bytes are in flight. This keeps responses within their timeout on a 5 Mbit/s
 * link.
 */
const sentBytesMax = 2_097_152
/** A merge takes longer than this only if the disk is failing. */
const mergeMsMax: Millis = 5_000
/**
 * The delay before restoring what the home is missing. If another host restores it first, this host need not.
 */
const othersFirstMs: Millis = 20
const othersFirstRandomMs: Millis = 80

export class Exchange {
  /** Set while this host is resynchronizing after a long absence (walks.ts). */
  renewSince: Timestamp | undefined
  readonly ownPuts: OwnPuts
  private readonly parts: ReplicatorParts

  constructor(parts: ReplicatorParts) {
    this.parts = parts
    this.ownPuts = new OwnPuts(parts.home, parts.clock)
  }

  async carry(key: HomedKey, mustAsk: boolean): Promise<Outcome> {
    const { home, local, known } = this.parts
    if (mustAsk) await this.ask(key)
    // Look up the known entry before the read, so that the home refuses the put if a newer entry is merged in
    // between.
    const before = known.get(key)
    const object = await local.read(key)
    if (object === undefined) return 'carried'
    const versions = versionsOf(object)
    if (before?.versions === versions) return 'carried'
    if (!mustAsk && before !== undefined && !hasSeen(object, before)) return 'ask'
    const bytes = encodeEntry(key, object)
    if (bytes.length > home.entryBytesMax) return 'too-large'
    if (this.ownPuts.bytesUnderWay >= sentBytesMax) return 'full'
    const name = before?.name ?? homeKeyOf(key)
    const answer = await this.ownPuts.put(
      name,
      { key, bytes, diesAt: deathOf(object) },
      before?.revision ?? 0,
    )
    const now = known.get(key)
    if (answer === 'changed') return now === before ? 'ask' : 'again'
    // Ignore a late response: the watch has delivered a newer entry, which may be missing these versions.
    if (answer > (now?.revision ?? 0))
      known.set(key, { name, revision: answer, versions, clock: object.clock })
    return 'carried'
  }

  /**
   * Fetches and merges the home's current entry. The response overrides the known entry, because the home may
   * have been rolled back. Returns the lowest timestamp that the home may be missing, or Infinity if it has
   * everything.
   */
  private async ask(key: HomedKey): Promise<Timestamp> {
    const { home, clock, known } = this.parts
    const name = homeKeyOf(key)
    const entry = await answered(clock, 'a get', () => home.get(name))
    if (entry === undefined) {
      known.delete(key)
      return Number.POSITIVE_INFINITY
    }
    const { revision } = entry
    const came = readEntry(entry.bytes)
    if (came?.key !== key) {
      // The entry is corrupt in the home. The next put replaces it.
      known.set(key, { name, revision, versions: '', clock: [] })
      return 0
    }
    const versions = versionsOf(came.object)
    const merged = await this.merge(key, came.object)
    // If the entry is older than the known one, either the response is late or the home was rolled back. The
    // next put will reveal which.
    const isEarlier = revision < (known.get(key)?.revision ?? 0)
    known.set(key, { name, revision, versions: isEarlier ? '' : versions, clock: came.object.clock })
    return this.isOwed(versions, merged) ? leastStamp(merged) : Number.POSITIVE_INFINITY
  }

  /** Resolves once this host has what the home held for the key at the time of the call. */
  async refresh(key: HomedKey): Promise<void> {
    const { owed, clock } = this.parts
    const stamp = await this.ask(key)
    const now = clock.now()
    if (stamp < Number.POSITIVE_INFINITY) owed.owe(key, now, { stamp, due: now + this.othersFirst() })
  }

  /** Merges an entry that the watch has delivered. */
  async hear(name: HomeKey, revision: Revision, { key, object }: KeyedObject): Promise<void> {
    const { clock, owed, known } = this.parts
    const versions = versionsOf(object)
    const before = known.get(key)
    // This entry was delivered before.
    if (before?.revision === revision && before.versions === versions) return
    // The nodes report the merge as a local write, possibly before it is durable. Postpone the upload,
    // because the home would refuse a put until then.
    known.rest(key, clock.now() + mergeMsMax)
    const merged = await this.merge(key, object)
    if (revision > (known.get(key)?.revision ?? 0))
      known.set(key, { name, revision, versions, clock: object.clock })
    const due = clock.now() + this.othersFirst()
    known.rest(key, due)
    if (this.isOwed(versions, merged)) owed.owe(key, clock.now(), { stamp: leastStamp(merged), due })
    else owed.hasten(key, due)
  }

  private othersFirst(): Millis {
    return othersFirstMs + this.parts.random() * othersFirstRandomMs
  }

  /** Applies the rule: true if the merged object differs from the versions that the home has. */
  private isOwed(came: string, merged: StoredObject): boolean {
    return versionsOf(merged) !== came
  }

  private async merge(key: HomedKey, object: StoredObject): Promise<StoredObject> {
    const { local, nextDot } = this.parts
    const merged = await local.merge(key, object)
    if (this.renewSince === undefined) return merged
    const rest = withoutForgotten(merged, object, this.renewSince, nextDot)
    return rest === undefined ? merged : local.merge(key, rest)
  }

  /** Drops the old versions of a key that the home does not have, during a resynchronization. */
  async drop(key: HomedKey, since: Timestamp): Promise<void> {
    const { local, nextDot } = this.parts
    const held = await local.read(key)
    const rest = held && withoutForgotten(held, undefined, since, nextDot)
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

// The uploader sends the pending keys that are due, many at a time. After several consecutive failures it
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
const underWayMax = 256
const roomAtFirst = 16
const failuresMax = 8
const changedMsMin: Millis = 2
const failedMsMin: Millis = 100
const pauseMsMax: Millis = 10_000
/** When to retry an oversized object. A write may shrink it, and makes it due immediately. */
const tooLargeMs: Millis = 60_000

interface SendingParts extends ReplicatorParts {
  readonly exchange: Exchange
  readonly pacing: Pacing
}

export class Sending {
  /** The keys whose objects exceed the home's size limit. */
  readonly tooLarge = new Set<HomedKey>()
  private readonly parts: SendingParts
  private isOpen = false
  private underWay = 0
  private room = roomAtFirst
  private failures = 0
  private restsUntil: Millis = 0
  private timer: { cancel(): void } | undefined
  private timerAt: Millis = Number.POSITIVE_INFINITY
  private roundAt: Millis = 0

  constructor(parts: SendingParts) {
    this.parts = parts
  }

  open(): void {
    this.isOpen = true
    this.failures = 0
    this.room = roomAtFirst
    this.pump()
  }

  /** Stops starting uploads. Those in flight continue. */
  hold(): void {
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
    if ((this.parts.owed.nextDue ?? Number.POSITIVE_INFINITY) < this.timerAt) this.pump()
  }

  private pump(): void {
    if (!this.isOpen) return
    const { owed, clock, pacing } = this.parts
    const now = clock.now()
    while (this.underWay < this.roomAt(now) && pacing.allows(owed.nextDue ?? now, now)) {
      const debt = owed.take(now)
      if (debt === undefined) break
      pacing.note()
      this.underWay++
      void this.carry(debt)
    }
    this.wakeFor(now)
  }

  private roomAt(now: Millis): number {
    if (this.failures < failuresMax) return this.room
    return now < this.restsUntil ? 0 : 1
  }

  /**
   * Sets the timer for the next due key. A key that is already due needs none: it starts when an upload
   * finishes.
   */
  private wakeFor(now: Millis): void {
    const { owed, clock, pacing } = this.parts
    const rest = this.failures < failuresMax ? 0 : this.restsUntil
    const { nextDue = Number.POSITIVE_INFINITY } = owed
    const isPaced = nextDue <= now && !pacing.allows(nextDue, now)
    const due = Math.max(isPaced ? pacing.nextAt(nextDue) : nextDue, rest)
    if (due <= now || due >= this.timerAt) return
    this.timer?.cancel()
    this.timerAt = due
    this.timer = clock.after(Math.max(1, Math.ceil(due - now)), () => {
      this.timerAt = Number.POSITIVE_INFINITY
      this.pump()
    })
  }

  private async carry(debt: Debt): Promise<void> {
    const { exchange, clock, random, failed } = this.parts
    try {
      this.ended(debt, await exchange.carry(debt.key, debt.mustAsk))
    } catch (error) {
      const now = clock.now()
      // Uploads that fail together count as one failure.
      if (now >= this.restsUntil) this.failures++
      this.restsUntil = now + backOff(this.failures - failuresMax, failedMsMin, pauseMsMax, random)
      this.tryAgain(debt, backOff(debt.failures, failedMsMin, pauseMsMax, random))
      failed(error)
    }
    this.underWay--
    this.pump()
  }

  private ended(debt: Debt, outcome: Outcome): void {
    const { owed, known, clock, random } = this.parts
    const { key } = debt
    if (outcome === 'full') {
      this.room = Math.max(1, this.underWay - 1)
      debt.mustAsk = false
      return owed.putBack(debt)
    }
    this.failures = 0
    this.room = Math.min(underWayMax, this.room + 1)
    if (outcome !== 'too-large') this.tooLarge.delete(key)
    if (outcome === 'carried') return owed.paid(debt, known.restsUntil(key))
    if (outcome === 'too-large') {
      this.tooLarge.add(key)
      return owed.failed(debt, clock.now() + tooLargeMs)
    }
    debt.mustAsk = outcome === 'ask'
    this.tryAgain(debt, backOff(debt.failures, changedMsMin, pauseMsMax, random))
  }

  private tryAgain(debt: Debt, ms: Millis): void {
    const { owed, clock } = this.parts
    owed.failed(debt, clock.now() + ms)
    // If a caller is waiting for the key, its retry goes ahead of all other keys.
    if (debt.mark !== undefined && debt.mark.waiters.length > 0)
      clock.after(ms, () => owed.hasten(debt.key, 0))
  }
}

// Remembers this host's puts until the watch delivers their entries. The host already has those entries, so
// it need not decode and merge them.
//
// Invariants: every put gets a response, or fails after about `answerMsMax`. An entry matches a put only if
// the bytes are identical, because the home may have given the same revision to another entry.

interface OwnPut {
  readonly key: HomedKey
  readonly bytes: Uint8Array
  /** When the object's last value is deleted or expires. */
  readonly diesAt: Millis
}

interface Sent extends OwnPut {
  readonly name: HomeKey
  readonly at: Millis
  isOver: boolean
  /** 0 if the put has not been stored, as far as this host knows. */
  revision: Revision
  resolve(answer: Revision | 'changed'): void
  reject(error: unknown): void
}

/** How often to check for timeouts. One timer serves all puts. */
const lookEveryMs: Millis = 500
/**
 * Limits on the number and size of acknowledged puts to remember. Other puts are decoded like the entries of
 * other hosts.
 */
const keptMax = 2_048
const keptBytesMax = 4_096

export class OwnPuts {
  /** The total size of the puts that are awaiting a response. */
  bytesUnderWay = 0
  private readonly home: Pick<Home, 'put'>
  private readonly clock: ReplicatorClock
  /** The remembered puts, oldest first. */
  private readonly sent = new Map<HomeKey, Sent>()
  private isLooking = false

  constructor(home: Pick<Home, 'put'>, clock: ReplicatorClock) {
    this.home = home
    this.clock = clock
  }

  /**
   * Calls `Home.put`. If the watch delivers the entry first, that counts as the response, since the real one
   * may be lost.
   */
  put(name: HomeKey, { key, bytes, diesAt }: OwnPut, expected: Revision): Promise<Revision | 'changed'> {
    return new Promise((resolve, reject) => {
      const at = this.clock.now()
      const sent: Sent = { name, key, bytes, diesAt, at, isOver: false, revision: 0, resolve, reject }
      this.sent.delete(name)
      this.sent.set(name, sent)
      this.bytesUnderWay += bytes.length
      this.lookLater()
      this.home.put(name, bytes, expected).then(
        (answer) => this.answered(sent, answer),
        (error: unknown) => this.failed(sent, error),
      )
    })
  }

  private answered(sent: Sent, answer: Revision | 'changed'): void {
    if (sent.isOver) return
    this.end(sent)
    if (answer !== 'changed') sent.revision = answer
    const isKept = sent.revision > 0 && this.sent.size <= keptMax && sent.bytes.length <= keptBytesMax
    if (!isKept) this.drop(sent)
    sent.resolve(answer)
  }

  private failed(sent: Sent, error: unknown): void {
    if (sent.isOver) return
    this.end(sent)
    this.drop(sent)
    sent.reject(error)
  }

  private end(sent: Sent): void {
    sent.isOver = true
    this.bytesUnderWay -= sent.bytes.length
  }

  /** Removes the put, unless a later put of the same key has replaced it. */
  private drop(sent: Sent): void {
    if (this.sent.get(sent.name) === sent) this.sent.delete(sent.name)
  }

  private lookLater(): void {
    if (this.isLooking) return
    this.isLooking = true
    this.clock.after(lookEveryMs, () => {
      this.isLooking = false
      const lateAt = this.clock.now() - answerMsMax
      for (const sent of this.sent.values()) {
        if (sent.at > lateAt) break
        this.failed(sent, new Error(`the home has not answered a put within ${answerMsMax} ms`))
      }
      if (this.bytesUnderWay > 0) this.lookLater()
    })
  }

  /**
   * Returns the put that produced an entry from the watch. Returns undefined for other hosts' entries, and
   * for entries that were delivered before.
   */
  told(name: HomeKey, { revision, bytes }: HomeEntry): OwnPut | undefined {
    const sent = this.sent.get(name)
    if (sent === undefined) return undefined
    const isStored = sent.revision > 0
    const isOwn = (!isStored || sent.revision === revision) && Buffer.compare(sent.bytes, bytes) === 0
    if (isOwn) this.answered(sent, revision)
    // The watch delivers only the latest entry of a key, so a replaced entry will never arrive.
    if (isOwn || (isStored && revision > sent.revision)) this.sent.delete(name)
    return isOwn ? sent : undefined
  }

  /**
   * Discards the finished puts after a rollback, in which the home may have lost entries that it had not yet
   * delivered.
   */
  clear(): void {
    for (const sent of this.sent.values()) if (sent.isOver) this.sent.delete(sent.name)
  }
}
