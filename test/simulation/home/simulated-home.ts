// An in-memory home that several simulated hosts share. It can behave well, or show every failure that the
// `Home` interface permits: it may lose responses, accept two puts for one revision, stop responding, or be
// rolled back.

import { firstWhere } from '../../../dist/base/binary-search.js'
import { RingspunError } from '../../../dist/base/errors.js'
import type { Random } from '../../../dist/base/random.js'
import type { Millis } from '../../../dist/base/units.js'
import type {
  Home,
  HomeEntry,
  HomeKey,
  HomeNews,
  HomeWatch,
  Revision,
} from '../../../dist/replication/home.js'
import type { ReplicatorClock } from '../../../dist/replication/timing.js'

// The faults of a simulated home, each given as a probability per call. All of them have been observed in
// real engines.

export interface HomeFaults {
  /** The maximum one-way latency, to the home or back. */
  readonly latencyMsMax: Millis
  /** The home executes the call, but the response is lost. */
  readonly lost: number
  /** The call fails without any effect. */
  readonly failed: number
  /** A put is refused although it names the correct revision. */
  readonly refused: number
  /** A second put for a revision that was just replaced is also accepted. */
  readonly twice: number
  /** `get` returns the entry that was just replaced. */
  readonly late: number
  /** A watch silently stops delivering updates, and never resumes. */
  readonly deadWatch: number
}

export const noHomeFaults: HomeFaults = {
  latencyMsMax: 2,
  lost: 0,
  failed: 0,
  refused: 0,
  twice: 0,
  late: 0,
  deadWatch: 0,
}

/** Draws a random subset of the faults, each with a random probability. */
export function drawHomeFaults(random: Random): HomeFaults {
  const some = (most: number) => (random() < 0.5 ? 0 : random() * most)
  return {
    latencyMsMax: 1 + random() * 30,
    lost: some(0.1),
    failed: some(0.1),
    refused: some(0.1),
    twice: some(1),
    late: some(0.5),
    deadWatch: some(0.01),
  }
}

/** For this long after an entry is replaced, `get` may still return it and a put may replace it again. */
const recentMs: Millis = 2_000
const retryMs: Millis = 50

interface SimulatedHomeOptions {
  readonly clock: ReplicatorClock
  readonly random: Random
  readonly faults?: HomeFaults
  readonly entryBytesMax?: number
}

export class SimulatedHome {
  faults: HomeFaults
  readonly stored = new StoredHome()
  readonly entryBytesMax: number
  readonly clock: ReplicatorClock
  private readonly random: Random
  private readonly watches = new Set<SimulatedWatch>()
  private readonly cut = new Set<string>()
  private silentUntil: Millis = 0
  private watchesSilentUntil: Millis = 0
  private confusedUntil: Millis = 0

  constructor({ clock, random, faults = noHomeFaults, entryBytesMax = 1_000_000 }: SimulatedHomeOptions) {
    this.clock = clock
    this.random = random
    this.faults = faults
    this.entryBytesMax = entryBytesMax
  }

  /** Returns one host's connection to the home. */
  connect(host: string): Home {
    return new Connection(this, host)
  }

  /** Blocks all traffic between this host and the home until `reconnect`. */
  cutOff(host: string): void {
    this.cut.add(host)
  }

  reconnect(host: string): void {
    this.cut.delete(host)
  }

  /** Makes the home unresponsive for `ms`. With `watchesOnly`, only its watches stop delivering. */
  silence(ms: Millis, watchesOnly = false): void {
    const until = this.clock.now() + ms
    if (!watchesOnly) this.silentUntil = until
    this.watchesSilentUntil = until
  }

  /**
   * Models the time after a restart, in which `get` returns earlier entries and puts that replace the latest
   * entry are refused.
   */
  confuse(ms: Millis): void {
    this.confusedUntil = this.clock.now() + ms
  }

  /** Rolls the home back to a revision, and makes it unreachable for `awayMs`. Revision 0 leaves it empty. */
  rollBack(revision: Revision, awayMs: Millis): void {
    this.stored.rollBack(revision)
    for (const watch of this.watches) watch.isInterrupted = true
    this.silence(awayMs)
  }

  /** Ends all faults. Watches that have died stay dead. */
  heal(): void {
    this.faults = noHomeFaults
    this.cut.clear()
    this.silentUntil = 0
    this.watchesSilentUntil = 0
    this.confusedUntil = 0
  }

  get isConfused(): boolean {
    return this.clock.now() < this.confusedUntil
  }

  happens(fault: Exclude<keyof HomeFaults, 'latencyMsMax'>): boolean {
    return this.faults[fault] > 0 && this.random() < this.faults[fault]
  }

  reaches(host: string): boolean {
    return !this.cut.has(host) && this.clock.now() >= this.silentUntil
  }

  watchesReach(host: string): boolean {
    return this.reaches(host) && this.clock.now() >= this.watchesSilentUntil
  }

  /** Runs `run` after a random one-way latency. */
  afterLatency(run: () => void): void {
    this.clock.after(this.random() * this.faults.latencyMsMax, run)
  }

  /** Simulates a lost connection: the call either fails or never gets a response. */
  fail(reject: (error: Error) => void): void {
    if (this.random() < 0.5) this.afterLatency(() => reject(new Error('no connection to the home')))
  }

  replace(
    subject: Subject,
    bytes: Uint8Array,
    expected: Revision,
    lastExpiry?: Millis,
  ): Revision | 'changed' {
    const { stored, clock } = this
    const last = stored.lastOf(subject)
    const isRight = expected === (last?.revision ?? 0)
    if (isRight && (this.happens('refused') || (this.isConfused && last?.previous !== undefined)))
      return 'changed'
    if (!isRight && !(this.isReplacedJustNow(last, expected) && this.happens('twice'))) return 'changed'
    const revision = stored.store(subject, bytes, clock.wall(), lastExpiry)
    for (const watch of this.watches) watch.wake()
    return revision
  }

  private isReplacedJustNow(last: Stored | undefined, expected: Revision): boolean {
    return last !== undefined && expected === (last.previous?.revision ?? 0) && this.isNew(last)
  }

  private isNew({ at }: Stored): boolean {
    return this.clock.wall() - at < recentMs
  }

  find(subject: Subject): Stored | undefined {
    const last = this.stored.lastOf(subject)
    if (last?.previous === undefined) return last
    return this.isConfused || (this.isNew(last) && this.happens('late')) ? last.previous : last
  }

  follow(watch: SimulatedWatch): void {
    this.watches.add(watch)
    watch.wake()
  }

  unfollow(watch: SimulatedWatch): void {
    this.watches.delete(watch)
  }
}

class Connection implements Home {
  entryBytesMax = 0
  private readonly watches = new Set<SimulatedWatch>()
  private isClosed = false

  constructor(
    private readonly home: SimulatedHome,
    private readonly host: string,
  ) {}

  private call<T>(work: () => T): Promise<T> {
    const { home, host } = this
    return new Promise((resolve, reject) => {
      if (this.isClosed) return reject(new Error('the home is closed'))
      if (!home.reaches(host)) return home.fail(reject)
      home.afterLatency(() => {
        if (!home.reaches(host) || home.happens('failed')) return home.fail(reject)
        const result = work()
        if (home.happens('lost')) return undefined
        return home.afterLatency(() => {
          if (home.reaches(host)) resolve(result)
        })
      })
    })
  }

  async join(proposed: string): Promise<string> {
    const text = await this.call(() => this.home.stored.join(proposed))
    this.entryBytesMax = this.home.entryBytesMax
    return text
  }

  put(
    key: HomeKey,
    bytes: Uint8Array,
    expected: Revision,
    lastExpiry?: Millis,
  ): Promise<Revision | 'changed'> {
    if (bytes.length > this.home.entryBytesMax) return Promise.reject(new Error('the entry is too large'))
    return this.call(() => this.home.replace(`key ${key}`, bytes, expected, lastExpiry))
  }

  checkAtomicPuts(): void {
    if (this.home.faults.twice > 0)
      throw new RingspunError('home-invalid', 'the home may accept two puts for one revision')
  }

  get(key: HomeKey): Promise<HomeEntry | undefined> {
    return this.call(() => {
      const found = this.home.find(`key ${key}`)
      return found && entryOf(found)
    })
  }

  watch(
    after: Revision,
    onUpdate: (news: HomeNews) => void | Promise<void>,
    interrupted: () => void = () => {},
  ): Promise<HomeWatch> {
    return this.call(() => {
      const watch = new SimulatedWatch(this.home, this.host, after, onUpdate, interrupted)
      this.watches.add(watch)
      this.home.follow(watch)
      return watch
    })
  }

  forget(key: HomeKey, revision: Revision): Promise<void> {
    return this.call(() => this.home.stored.forget(`key ${key}`, revision))
  }

  beat(text: string, expected: Revision, host = this.host): Promise<Revision | 'changed'> {
    return this.call(() => this.home.replace(`host ${host}`, Buffer.from(text), expected))
  }

  async close(): Promise<void> {
    this.isClosed = true
    for (const watch of this.watches) watch.close()
  }
}

/** Delivers entries one at a time. It resumes after an outage, unless it has died. */
class SimulatedWatch implements HomeWatch {
  /** Set when the connection was lost and the host has not yet been notified. */
  isInterrupted = false
  private isBusy = false
  private isOver = false

  constructor(
    private readonly home: SimulatedHome,
    private readonly host: string,
    private after: Revision,
    private readonly onUpdate: (news: HomeNews) => void | Promise<void>,
    private readonly interrupted: () => void,
  ) {}

  close(): void {
    this.isOver = true
    this.home.unfollow(this)
  }

  wake(): void {
    if (this.isBusy || this.isOver || this.home.stored.after(this.after) === undefined) return
    this.isBusy = true
    this.home.afterLatency(() => void this.deliver())
  }

  private async deliver(): Promise<void> {
    const { home, host } = this
    if (this.isOver) return
    if (!home.watchesReach(host)) {
      home.clock.after(retryMs, () => void this.deliver())
      return
    }
    if (home.happens('deadWatch')) return this.close()
    if (this.isInterrupted) {
      this.isInterrupted = false
      this.interrupted()
    }
    const found = home.stored.after(this.after)
    if (found !== undefined) {
      this.after = found.next.revision
      await this.onUpdate(newsOf(found.next, found.others))
    }
    this.isBusy = false
    this.wake()
  }
}

function entryOf({ revision, bytes, lastExpiry }: Stored): HomeEntry {
  return { revision, bytes, lastExpiry }
}

function newsOf(stored: Stored, pending: number): HomeNews {
  const { subject, revision, bytes, at } = stored
  const id = subject.slice(subject.indexOf(' ') + 1)
  if (subject.startsWith('key ')) return { type: 'entry', key: id, entry: entryOf(stored), pending }
  return { type: 'beat', host: id, text: Buffer.from(bytes).toString(), revision, at, pending }
}

// The contents of a simulated home: the latest entry of each key and the latest heartbeat of each host, with
// a single sequence of revisions. Replaced entries are kept, so that the home can be rolled back to any
// earlier state.

/** Identifies a key's entry or a host's heartbeat. */
export type Subject = `key ${HomeKey}` | `host ${string}`

export interface Stored extends HomeEntry {
  readonly subject: Subject
  readonly at: Millis
  /** The entry that this one replaced. */
  readonly previous: Stored | undefined
  /** The home's revision at the time when this entry was replaced or purged. */
  goneAt: Revision | undefined
}

class StoredHome {
  /** The description of the home that the first host to join proposed. */
  text: string | undefined
  private latest: Revision = 0
  private textAt: Revision = 0
  /** All entries ever stored, ordered by revision. */
  private all: Stored[] = []
  private readonly last = new Map<Subject, Stored>()

  get revision(): Revision {
    return this.latest
  }

  join(proposed: string): string {
    if (this.text === undefined) {
      this.text = proposed
      this.textAt = ++this.latest
    }
    return this.text
  }

  lastOf(subject: Subject): Stored | undefined {
    return this.last.get(subject)
  }

  /** The current entries of all keys. */
  get entries(): readonly Stored[] {
    return this.all.filter(({ subject, goneAt }) => goneAt === undefined && subject.startsWith('key '))
  }

  store(subject: Subject, bytes: Uint8Array, at: Millis, lastExpiry?: Millis): Revision {
    const previous = this.last.get(subject)
    const revision = ++this.latest
    if (previous !== undefined) previous.goneAt = revision
    const stored: Stored = {
      subject,
      revision,
      bytes: new Uint8Array(bytes),
      lastExpiry,
      at,
      previous,
      goneAt: undefined,
    }
    this.all.push(stored)
    this.last.set(subject, stored)
    return revision
  }

  forget(subject: Subject, revision: Revision): void {
    const last = this.last.get(subject)
    if (last === undefined || last.revision > revision) return
    last.goneAt = this.latest + 1
    this.last.delete(subject)
  }

  /** Returns the first entry or heartbeat after this revision, and the number of later ones. */
  after(revision: Revision): { readonly next: Stored; readonly others: number } | undefined {
    let next: Stored | undefined
    let others = 0
    for (let at = this.indexAfter(revision); at < this.all.length; at++) {
      const stored = this.all[at] as Stored
      if (stored.goneAt !== undefined) continue
      if (next === undefined) next = stored
      else others++
    }
    return next && { next, others }
  }

  private indexAfter(revision: Revision): number {
    return firstWhere(this.all, (stored) => stored.revision > revision)
  }

  /** Discards everything that was stored after the revision. Revision 0 discards all data. */
  rollBack(revision: Revision): void {
    this.latest = Math.min(this.latest, revision)
    if (this.textAt > revision) this.text = undefined
    this.all = this.all.slice(0, this.indexAfter(revision))
    this.last.clear()
    for (const stored of this.all) {
      if (stored.goneAt !== undefined && stored.goneAt > revision) stored.goneAt = undefined
      if (stored.goneAt === undefined) this.last.set(stored.subject, stored)
    }
  }
}
