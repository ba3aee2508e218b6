// The carrier brings what this host writes to the home of its buckets, and what the home has to this host. One for each host.
//
// Invariant: no user's request fails or waits because the home is away, unless it asks for the home (`carried`, `refresh`). What the home
// lacks stays owed, also over the death of the process. docs/internals/homes.md says why it is built so.

import { RingspunError } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import type { ContactParts } from './contact.js'
import { beatEveryMs, Contact } from './contact.js'
import { Position } from './entry.js'
import { Exchange, Sending } from './exchange.js'
import { Forgetting } from './forgetting.js'
import { Hearing } from './hearing.js'
import type { Home, HomedKey } from './home.js'
import { Hosts } from './hosts.js'
import { KnownEntries } from './known-entries.js'
import { joinFirst } from './meeting.js'
import { answered, OwedKeys, Pauses } from './owed-keys.js'
import type { CarrierOptions, CarrierParts } from './parts.js'
import { Progress, WallWindow } from './progress.js'
import type { HostRecord } from './record.js'
import { randomName } from './record.js'
import { Comparing, dotsOf, Pacing, Walks } from './walks.js'

export interface CarrierStatus {
  readonly connected: boolean
  readonly owedKeys: number
  readonly oldestOwedMs: Millis
  readonly behindMs: Millis
  readonly clockSkewMs: Millis
  readonly lastError: string | undefined
}

/** An error shows so long in the status. */
const errorMs: Millis = 60_000
const closingLookMs: Millis = 10
/** The nodes tell of a write some milliseconds after its answer, and later on a busy machine. */
const toldMsMax: Millis = 50

type AllParts = ContactParts & { readonly walls: WallWindow; readonly contact: Contact }

export class Carrier {
  private readonly parts: AllParts
  private following: { close(): void } | undefined
  private keptFrom = 0
  private lastError: { readonly text: string; readonly at: Millis } | undefined

  constructor(options: CarrierOptions) {
    this.parts = newParts(options, (error) => this.failed(error))
  }

  /** Needs the home only the first time. Rejects with `home-mismatch`, `home-invalid` or `unavailable`; then the carrier is closed. */
  async start(): Promise<HostRecord> {
    const { clock, local, record, owed, known, sending, walks, walls, progress, contact } = this.parts
    try {
      local.keepFrom(0)
      const { identity, hasAnswered } = await joinFirst(this.parts, record)
      if (hasAnswered) contact.phase = 'opening'
      this.following = local.follow(
        (key, stamp) => {
          const now = clock.now()
          owed.owe(key, now, { stamp, due: Math.max(sending.nextRound(now), known.restsUntil(key)) })
        },
        (until) => {
          // Of earlier writes this host has heard.
          if (until === undefined) walks.want(walls.least)
          else void walks.wantAfter(until, walls.least)
        },
      )
      if (identity.set !== record?.set) this.forgetHome()
      progress.identity = identity
      this.resume(identity.set === record?.set ? record : undefined)
      await progress.write()
    } catch (error) {
      await this.close(0)
      throw error
    }
    void contact.keepUp()
    void this.tick()
    return progress.saved
  }

  /** The data directory joins another home than before. */
  private forgetHome(): void {
    const { known, hosts, hearing, progress } = this.parts
    known.clear()
    hosts.clear()
    hearing.position = new Position(0)
    progress.beat = 0
    progress.beatAt = 0
    progress.comparedAt = 0
    progress.proven = 0
  }

  private resume(record: HostRecord | undefined): void {
    const { hearing, exchange, walks, clock } = this.parts
    // After the clock was set back, stamps do not tell what is new.
    if (record === undefined || record.through === 0 || clock.wall() < record.savedAt) {
      hearing.comparing = new Comparing(0)
      return
    }
    walks.want(record.through)
    if (record.renewSince === undefined) return
    exchange.renewSince = record.renewSince
    hearing.comparing = new Comparing(Number.POSITIVE_INFINITY)
  }

  private async tick(): Promise<void> {
    const { clock, pauses, walls, contact, hearing, progress, forgetting } = this.parts
    for (;;) {
      await pauses.for(beatEveryMs)
      if (pauses.isOver) return
      walls.note(clock.wall())
      // Before that, the home may have lost what this host knew of.
      if (contact.phase === 'caught-up') hearing.position.settle(clock.now())
      await progress.saveIfDue()
      const { homeTime } = contact
      if (homeTime !== undefined) forgetting.look(homeTime)
      this.keepTombstones()
    }
  }

  private keepTombstones(): void {
    const { through, proofs } = this.parts.progress
    const next = Math.min(through, proofs.keepFrom)
    if (next !== this.keptFrom) this.parts.local.keepFrom(next)
    this.keptFrom = next
  }

  private failed(error: unknown): void {
    const text = error instanceof Error ? error.message : String(error)
    const { lastError } = this
    const { clock, log } = this.parts
    const now = clock.now()
    if (lastError === undefined || now - lastError.at > errorMs) log('warn', text)
    this.lastError = { text, at: now }
  }

  /** Resolves when the home has all that this host held at the call. Rejects only when the carrier is closed. */
  carried(key: HomedKey): Promise<void> {
    const { owed, clock, pauses } = this.parts
    if (pauses.isOver) return Promise.reject(closedError())
    return new Promise((resolve, reject) => {
      // The nodes tell the stamp.
      const stamp = Number.POSITIVE_INFINITY
      owed.owe(key, clock.now(), { stamp, due: 0, waiter: { resolve, reject } })
    })
  }

  /** Resolves when this host has what the home had at the call. Rejects when the home does not answer. */
  async refresh(key: HomedKey): Promise<void> {
    await this.parts.contact.joined()
    return this.parts.exchange.refresh(key)
  }

  /**
   * A bucket gets a home: its keys are owed. To be called before the bucket's property is on disk, so that a crash between the two loses
   * nothing, and again when `walk` finds its keys.
   */
  bucketJoined(): void {
    const { hearing, contact, exchange, progress } = this.parts
    const { comparing } = hearing
    // What the bucket had before was never in the home, and was not deleted elsewhere.
    exchange.renewSince = undefined
    if (comparing === undefined || comparing.stage === 'looking') {
      hearing.comparing = new Comparing(0)
      contact.beginAgain()
    } else {
      comparing.since = 0
      comparing.isOutdated = comparing.stage === 'hearing'
    }
    void progress.save()
  }

  status(): CarrierStatus {
    const { lastError } = this
    const { owed, contact, sending, clock } = this.parts
    const now = clock.now()
    const behindMs = now - contact.heardUntil
    const isRecent = lastError !== undefined && (!contact.isOpen || now - lastError.at < errorMs)
    const [large] = sending.tooLarge
    return {
      connected: contact.phase !== 'closed',
      owedKeys: owed.size,
      oldestOwedMs: owed.since === undefined ? 0 : now - owed.since,
      // Beats come back within two seconds or so.
      behindMs: behindMs < 3 * beatEveryMs ? 0 : behindMs,
      clockSkewMs: contact.clockSkewMs,
      lastError: isRecent
        ? lastError.text
        : large &&
          `the home does not accept objects of this size: ${sending.tooLarge.size} keys, one of them ${shown(large)}`,
    }
  }

  /** Carries what is owed, as far as time allows and the home answers. Closes the home. */
  async close(msMax: Millis): Promise<void> {
    const { pauses, owed, sending, contact, progress, clock, home } = this.parts
    if (pauses.isOver) return
    const until = clock.now() + msMax
    if (contact.isOpen) await pauses.for(Math.min(msMax, toldMsMax))
    while (contact.isOpen && owed.size > sending.tooLarge.size && clock.now() < until)
      await pauses.for(closingLookMs)
    this.following?.close()
    if (this.following !== undefined) await progress.end()
    pauses.end()
    sending.hold()
    owed.abandon(closedError())
    try {
      await answered(clock, 'the end', () => home.close())
    } catch (error) {
      this.failed(error)
    }
  }
}

function newParts(options: CarrierOptions, failed: CarrierParts['failed']): AllParts {
  const { clock, local, random, travelMsMax } = options
  const record = options.record ?? emptyRecord(random)
  const whenOwed = () => {
    parts.progress.isNews = true
    parts.sending.wake()
  }
  const shared: CarrierParts = {
    ...options,
    log: (level, text) => options.log(level, `home: ${text}`),
    nextDot: dotsOf(random),
    life: randomName(random),
    failed,
    pauses: new Pauses(clock),
    known: new KnownEntries(),
    owed: new OwedKeys(whenOwed, (stamp) => parts.walks.want(stamp)),
    hosts: new Hosts(record.hosts),
  }
  shared.known.latest = Math.max(record.position, record.beat)
  const exchange = new Exchange(shared)
  const forgetting = new Forgetting(shared)
  const walks = new Walks(shared)
  const walls = new WallWindow(travelMsMax, beatEveryMs, clock.wall())
  const sending = new Sending({ ...shared, exchange, pacing: new Pacing(() => local.areRequestsLate()) })
  const hearing = new Hearing({ ...shared, exchange, forgetting }, record.position)
  const progress = new Progress({ ...shared, exchange, hearing, walks, walls }, record)
  const parts = { ...shared, exchange, forgetting, walks, walls, sending, hearing, progress }
  return { ...parts, contact: new Contact(parts) }
}

function emptyRecord(random: () => number): HostRecord {
  const nothing = { position: 0, through: 0, beat: 0, beatAt: 0, savedAt: 0, comparedAt: 0 }
  return { set: '', secret: [0, 0], ...nothing, directory: randomName(random), hosts: [], proofs: [] }
}

function closedError(): RingspunError {
  return new RingspunError('home-pending', 'the cluster was closed before the write reached the home')
}

const shown = (key: HomedKey) => JSON.stringify(key.slice(0, 60).replace('\0', '/'))

// What `Cluster.open({ home })` takes: a home, and how this host uses it. `jetstream(...)` of ringspun/jetstream returns such an object.

/** The connection between a host and its home, as returned by `jetstream`. */
export interface HomeSettings {
  /** The upstream store. The cluster connects to it, and closes it when the cluster closes. */
  readonly home: Home
  /** A unique, permanent name for this host: 1 to 32 of the characters A-Z a-z 0-9 _ -. */
  readonly host: string
  /** The name by which log and error messages refer to the home. */
  readonly name?: string | undefined
  /**
   * Allows a data directory that belongs to a different home to join this one, which merges the buckets of
   * both. Otherwise, opening such a directory fails with `home-mismatch`.
   * @defaultValue false
   */
  readonly join?: boolean | undefined
  /**
   * How long deleted and expired keys of replicated buckets leave a tombstone, in milliseconds. It must
   * exceed the age of any backup of the home that you might restore.
   * @defaultValue 604800000 (7 days)
   */
  readonly forgetAfterMs?: Millis | undefined
  /**
   * How long tombstones are retained for an offline host, in milliseconds. A host that returns later
   * downloads everything from the home again.
   * @defaultValue 2592000000 (30 days)
   */
  readonly hostAwayMs?: Millis | undefined
}
