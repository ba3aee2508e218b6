// Takes one key to the home, or one entry from it.
//
// THE RULE: a host that hears from the home less than it has owes the home the difference. A home may accept two puts for one revision, or
// lose entries, and no put is lost for that: some host has it, and hears that the home lacks it.

import type { Millis } from '../base/units.js'
import { conflictsOf } from '../core/versions/mode.js'
import type { Stamp, StoredObject } from '../core/versions/object.js'
import { covers } from '../core/versions/vector.js'
import { encodeEntry, homeKeyOf, type KeyedObject, leastStamp, readEntry, versionsOf } from './entry.js'
import { deathOf } from './forgetting.js'
import type { Home, HomedKey, HomeEntry, HomeKey, Revision } from './home.js'
import type { KnownEntry } from './known-entries.js'
import { answered, answerMsMax, backOff, type CarrierClock, type Debt } from './owed-keys.js'
import type { CarrierParts } from './parts.js'
import { type Pacing, withoutForgotten } from './walks.js'

/** again: the home has changed, and what it has now is known. ask: it is not known. full: other puts must end before this one. */
type Outcome = 'carried' | 'again' | 'ask' | 'too-large' | 'full'

/** Puts begin while less is under way. So the answers are in time on a line of 5 Mbit/s. */
const sentBytesMax = 2_097_152
/** A merge takes longer only on a disk in trouble. */
const mergeMsMax: Millis = 5_000
/** What one host brings back, the others need not. */
const othersFirstMs: Millis = 20
const othersFirstRandomMs: Millis = 80

export class Exchange {
  /** Set while this host begins anew: see walks.ts. */
  renewSince: Stamp | undefined
  readonly ownPuts: OwnPuts
  private readonly parts: CarrierParts

  constructor(parts: CarrierParts) {
    this.parts = parts
    this.ownPuts = new OwnPuts(parts.home, parts.clock)
  }

  async carry(key: HomedKey, mustAsk: boolean): Promise<Outcome> {
    const { home, local, known } = this.parts
    if (mustAsk) await this.ask(key)
    // Before the read: if an entry is merged after it, the home refuses the put.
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
    // A late answer: the watch has told a later entry, which may lack what this one has.
    if (answer > (now?.revision ?? 0))
      known.set(key, { name, revision: answer, versions, clock: object.clock })
    return 'carried'
  }

  /**
   * Merges what the home has now. Its word counts, whatever was known: it may have been set back. Returns the least stamp that it lacks;
   * Infinity if it has all.
   */
  private async ask(key: HomedKey): Promise<Stamp> {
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
      // Damaged there. The next put replaces it.
      known.set(key, { name, revision, versions: '', clock: [] })
      return 0
    }
    const versions = versionsOf(came.object)
    const merged = await this.merge(key, came.object)
    // An earlier entry than was known: the answer is late, or the home was set back. The next put tells which.
    const isEarlier = revision < (known.get(key)?.revision ?? 0)
    known.set(key, { name, revision, versions: isEarlier ? '' : versions, clock: came.object.clock })
    return this.isOwed(versions, merged) ? leastStamp(merged) : Number.POSITIVE_INFINITY
  }

  /** Resolves when this host has what the home had at the call. */
  async refresh(key: HomedKey): Promise<void> {
    const { owed, clock } = this.parts
    const stamp = await this.ask(key)
    const now = clock.now()
    if (stamp < Number.POSITIVE_INFINITY) owed.owe(key, now, { stamp, due: now + this.othersFirst() })
  }

  /** Merges an entry that the watch has told. */
  async hear(name: HomeKey, revision: Revision, { key, object }: KeyedObject): Promise<void> {
    const { clock, owed, known } = this.parts
    const versions = versionsOf(object)
    const before = known.get(key)
    // It is told again.
    if (before?.revision === revision && before.versions === versions) return
    // The merge is told as a write of this host, maybe before it is durable. Until then the home would refuse a put.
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

  /** The rule. `came`: the versions that the home has. */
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

  /** The home has nothing of this key, and this host begins anew. */
  async drop(key: HomedKey, since: Stamp): Promise<void> {
    const { local, nextDot } = this.parts
    const held = await local.read(key)
    const rest = held && withoutForgotten(held, undefined, since, nextDot)
    if (rest !== undefined) await local.merge(key, rest)
  }
}

/**
 * False: this host has forgotten a tombstone that the home still has, for hosts that have not heard of it, and has written the key since.
 * The new object must take over what the tombstone has seen. Where the last write wins, it wins over all that.
 */
function hasSeen(object: StoredObject, { clock }: KnownEntry): boolean {
  return conflictsOf(object) === 'last-write-wins' || covers(object.clock, clock)
}

// Carries the owed keys that are due, many at a time. After several failures in a row it rests, and goes on with one key: a home that is away
// costs next to nothing, however much is owed.
//
// Keys for which no user waits are carried in rounds: one message takes all writes of a key since the last round, and reads, messages and
// answers of many keys come together, which costs much less.
//
// The size of an object shows only when it is read. So the number of keys under way grows with each success, and shrinks when the line is
// full.

/** Time between two rounds. */
const roundEveryMs: Millis = 25
/** After a quiet time the next round comes so soon. */
const gatherMs: Millis = 2
const underWayMax = 256
const roomAtFirst = 16
const failuresMax = 8
const changedMsMin: Millis = 2
const failedMsMin: Millis = 100
const pauseMsMax: Millis = 10_000
/** An object that is too large may shrink by a write, which makes it due at once. */
const tooLargeMs: Millis = 60_000

interface SendingParts extends CarrierParts {
  readonly exchange: Exchange
  readonly pacing: Pacing
}

export class Sending {
  /** Keys whose objects the home does not take. */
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

  /** What is under way goes on. */
  hold(): void {
    this.isOpen = false
    this.timer?.cancel()
    this.timerAt = Number.POSITIVE_INFINITY
  }

  /** When a key is due that was written now, and for which no user waits. */
  nextRound(now: Millis): Millis {
    if (this.roundAt <= now) this.roundAt = Math.max(now + gatherMs, this.roundAt + roundEveryMs)
    return this.roundAt
  }

  /** To be called when something has become owed. */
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

  /** What is due already goes on when something under way ends. */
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
      // Those that fail together count once.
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
    // A key for which a user waits is then carried before all others.
    if (debt.mark !== undefined && debt.mark.waiters.length > 0)
      clock.after(ms, () => owed.hasten(debt.key, 0))
  }
}

// The puts of this host, until the watch has told their entries. The host has these entries already, so it need not decode and merge them.
//
// Invariants: each put has an answer, or fails `answerMsMax` later or so. An entry counts as that of a put only if it has the same bytes: the
// home may have given the revision to another one.

interface OwnPut {
  readonly key: HomedKey
  readonly bytes: Uint8Array
  /** When its last value dies. */
  readonly diesAt: Millis
}

interface Sent extends OwnPut {
  readonly name: HomeKey
  readonly at: Millis
  isOver: boolean
  /** 0: not stored, as far as this host knows. */
  revision: Revision
  resolve(answer: Revision | 'changed'): void
  reject(error: unknown): void
}

/** One timer serves all puts. */
const lookEveryMs: Millis = 500
/** Of those that are stored, so many are kept, and no larger ones. Others are decoded like the entries of other hosts. */
const keptMax = 2_048
const keptBytesMax = 4_096

export class OwnPuts {
  /** Of the puts that have no answer. */
  bytesUnderWay = 0
  private readonly home: Pick<Home, 'put'>
  private readonly clock: CarrierClock
  /** The oldest first. */
  private readonly sent = new Map<HomeKey, Sent>()
  private isLooking = false

  constructor(home: Pick<Home, 'put'>, clock: CarrierClock) {
    this.home = home
    this.clock = clock
  }

  /** As `Home.put`. If the watch tells the entry first, that is the answer: the home's own may be lost. */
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

  /** There may be a later put of the key. */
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

  /** The put to which an entry belongs that the watch tells. Undefined for entries of other hosts, and for what was told before. */
  told(name: HomeKey, { revision, bytes }: HomeEntry): OwnPut | undefined {
    const sent = this.sent.get(name)
    if (sent === undefined) return undefined
    const isStored = sent.revision > 0
    const isOwn = (!isStored || sent.revision === revision) && Buffer.compare(sent.bytes, bytes) === 0
    if (isOwn) this.answered(sent, revision)
    // The watch tells only the last entry of a key: one that was replaced is not told later.
    if (isOwn || (isStored && revision > sent.revision)) this.sent.delete(name)
    return isOwn ? sent : undefined
  }

  /** The home was set back, and may have lost what it has not told. */
  clear(): void {
    for (const sent of this.sent.values()) if (sent.isOver) this.sent.delete(sent.name)
  }
}
