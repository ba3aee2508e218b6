// The session of this host with its home. It starts with a handshake, and continues with a watch and one
// heartbeat a second. It starts again when the connection is lost, when the home was rolled back, or when
// heartbeats stop arriving on the watch, because a watch can fail silently.
//
//     phase:  closed or opening             open                    caught-up
//             join --> handshake --> watch, heartbeats --> own heartbeat returns --> heartbeats
//               ^                                                                        |
//               '------------ pause <-- `check` throws, or `ending` is set <-------------'
//
// Pending keys are uploaded only while the session is open, and not while this host is resynchronizing after
// a long absence (walks.ts).

import { RingspunError } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import { homeKeyOf, Position } from './entry.js'
import type { Exchange, Sending } from './exchange.js'
import type { Forgetting } from './forgetting.js'
import type { Hearing } from './hearing.js'
import type { HomeNews, Revision } from './home.js'
import { type Beat, parseBeat } from './hosts.js'
import { joinAgain, type Met, meet, openWatch } from './meeting.js'
import { answered, answerMsMax, backOff } from './owed-keys.js'
import type { ReplicatorParts } from './parts.js'
import type { Progress } from './progress.js'
import { Comparing, type Walks } from './walks.js'

export const beatEveryMs: Millis = 1_000
const silentMsMax: Millis = 5_000
/**
 * How many heartbeats the home may refuse in a row. If the response to a heartbeat is lost, the home refuses
 * the following ones until the watch delivers its revision. That takes long only while the watch has a large
 * backlog.
 */
const refusalsMax = 20
const compareEveryMs: Millis = 604_800_000
/** The shorter reconciliation interval that applies when there are more dead keys than fit in memory. */
const compareSoonMs: Millis = 86_400_000
const pauseMsMin: Millis = 50
/** Kept short, because writes with `home: true` wait for the session. */
const pauseMsMax: Millis = 2_000
/** A session that has lasted this long resets the backoff. */
const steadyMs: Millis = 30_000
/** How long to assume that another host has this host's name, after receiving its last heartbeat. */
const twinMs: Millis = 60_000
const skewMsMax: Millis = 1_000
/**
 * A host resynchronizes after this fraction of `hostAwayMs`, shortly before the others start purging without
 * it.
 */
const awayShare = 0.9
const joinedLookMs: Millis = 10
const never = Number.POSITIVE_INFINITY
const notJoined = new Error('the handshake with the home has not completed yet')

export interface ContactParts extends ReplicatorParts {
  readonly exchange: Exchange
  readonly sending: Sending
  readonly walks: Walks
  readonly hearing: Hearing
  readonly forgetting: Forgetting
  readonly progress: Progress
}

/**
 * - opening: the home has just responded, and the session will open unless something fails.
 * - caught-up: the session is open, and this host has received everything that the home had when it started.
 */
type Phase = 'closed' | 'opening' | 'open' | 'caught-up'

export class Contact {
  phase: Phase = 'closed'
  /** This host's clock minus the home's. */
  clockSkewMs: Millis = 0
  /**
   * When the latest returned heartbeat was sent. This host has received everything that the home had at that
   * time.
   */
  heardUntil: Millis
  private readonly parts: ContactParts
  /** If set, the reason why this host must not accept anything from the home. */
  private refusal: Error | undefined = notJoined
  private begunAt: Millis = 0
  private toldAt: Millis = 0
  /** When the watch last delivered an entry. */
  private entryAt: Millis = 0
  /** The last time at which the receiver was seen applying backpressure. */
  private fullUntil: Millis = 0
  private refusals = 0
  /** True if the home has reused a revision number. */
  private isSetBack = false
  /** The phase to enter when the open session ends, or undefined while it should continue. */
  private ending: 'closed' | 'opening' | undefined
  private twin: { readonly position: Revision; readonly heardAt: Millis } | undefined

  constructor(parts: ContactParts) {
    this.parts = parts
    this.heardUntil = parts.clock.now()
  }

  get isOpen(): boolean {
    return this.phase === 'open' || this.phase === 'caught-up'
  }

  /** The current time on the home's clock. Undefined unless this host has caught up. */
  get homeTime(): Millis | undefined {
    const { clock, progress } = this.parts
    return this.phase === 'caught-up' ? progress.beatAt + clock.now() - this.heardUntil : undefined
  }

  /** Runs one session after another until the replicator is closed. Never rejects. */
  async keepUp(): Promise<void> {
    const { clock, pauses, random, failed } = this.parts
    for (let failures = 0; !pauses.isOver; failures++) {
      const begunAt = clock.now()
      try {
        await this.talk()
        failures = 0
      } catch (error) {
        this.phase = 'closed'
        // Closing the replicator makes all calls fail, which is not worth reporting.
        if (!pauses.isOver) failed(error)
        if (clock.now() - begunAt > steadyMs) failures = 0
      }
      await pauses.for(backOff(failures, pauseMsMin, pauseMsMax, random))
    }
  }

  /**
   * Waits until the home has confirmed its identity. Rejects if it does not respond, or is a different home.
   */
  async joined(): Promise<void> {
    const { clock, pauses } = this.parts
    const until = clock.now() + answerMsMax
    while (this.refusal === notJoined && clock.now() < until && !pauses.isOver) await pauses.for(joinedLookMs)
    if (this.refusal !== undefined) throw this.refusal
  }

  private async join(): Promise<void> {
    try {
      await joinAgain(this.parts, this.parts.progress.identity)
      this.refusal = undefined
    } catch (error) {
      if (error instanceof RingspunError) this.refusal = error
      throw error
    }
  }

  /** Ends the session within a second, and starts a new one. */
  beginAgain(): void {
    this.ending = this.isOpen ? 'opening' : 'closed'
  }

  private async talk(): Promise<void> {
    const { home, clock, pauses, progress, hearing, known, sending, exchange, forgetting } = this.parts
    await this.join()
    this.judge(await meet(this.parts, (isAfterLoss) => this.beatText(isAfterLoss)))
    await progress.save()
    const { comparing, position } = hearing
    if (comparing?.stage === 'waiting') {
      comparing.stage = 'hearing'
      forgetting.hearAll()
    }
    const isHearingAll = comparing?.stage === 'hearing'
    const after = isHearingAll ? comparing.told : position.settled
    for (const [key, revision] of known.later(after)) hearing.untold.set(key, revision)
    this.ending = undefined
    this.refusals = 0
    this.begunAt = clock.now()
    this.toldAt = this.begunAt
    const watch = await openWatch(
      home,
      clock,
      after,
      (news) => this.hear(news),
      () => {
        this.ending ??= 'closed'
      },
    )
    this.phase = 'open'
    if (exchange.renewSince === undefined) sending.open()
    try {
      while (this.ending === undefined && !pauses.isOver) {
        void this.beat()
        await pauses.for(beatEveryMs)
        this.check()
      }
    } finally {
      this.phase = this.ending ?? 'closed'
      sending.hold()
      watch.close()
    }
  }

  /** Decides from the handshake's result whether this host must reconcile or resynchronize. */
  private judge({ revision, at, isSetBack, isOldDirectory }: Met): void {
    const { hostAwayMs, log, progress, hearing, exchange, known } = this.parts
    const awayMs = progress.beatAt === 0 ? 0 : at - progress.beatAt
    if (isSetBack || this.isSetBack) {
      this.isSetBack = false
      log(
        'warn',
        'the home has lost entries: this host is comparing all keys, and will upload the missing ones',
      )
      this.startOver()
    } else if ((isOldDirectory || awayMs >= hostAwayMs * awayShare) && hearing.comparing?.since !== 0) {
      log(
        'warn',
        'this host was offline for too long, or was restored from a backup: it is downloading everything from the home again',
      )
      exchange.renewSince ??= progress.through
      hearing.position = new Position(0)
      hearing.comparing = new Comparing(never)
    } else if (this.isCompareDue(at)) {
      hearing.comparing ??= new Comparing(never)
    }
    // The home still has the last heartbeat, but may have lost later entries and reused their revisions.
    if (hearing.position.settled > progress.beat) hearing.position = new Position(progress.beat)
    const { comparing } = hearing
    if (comparing !== undefined) comparing.told = Math.min(comparing.told, progress.beat)
    progress.beat = revision
    progress.beatAt = at
    known.latest = Math.max(known.latest, revision)
  }

  private startOver(): void {
    const { known, forgetting, hosts, hearing, exchange } = this.parts
    known.clear()
    exchange.ownPuts.clear()
    hearing.untold.clear()
    forgetting.clear()
    hosts.doubt()
    exchange.renewSince = undefined
    hearing.position = new Position(0)
    hearing.comparing = new Comparing(0)
  }

  private isCompareDue(at: Millis): boolean {
    const { progress, forgetting } = this.parts
    return at - progress.comparedAt >= (forgetting.isOverfull ? compareSoonMs : compareEveryMs)
  }

  /** Throws if the session has been lost. */
  private check(): void {
    const { clock, hearing } = this.parts
    const now = clock.now()
    if (this.isSetBack) throw new Error('the home was rolled back')
    if (hearing.isFull) this.fullUntil = now
    // The watch may still deliver other hosts' heartbeats while the home refuses this host's, so those do not
    // count. Entries do count, because many of them may be queued ahead of the next heartbeat.
    const heardAt = this.phase === 'caught-up' ? Math.max(this.heardUntil, this.entryAt) : this.toldAt
    if (now - Math.max(heardAt, this.fullUntil) > silentMsMax)
      throw new Error('the watch on the home has stopped delivering changes')
    if (this.refusals > refusalsMax) throw new Error('the home refuses the heartbeats of this host')
    const { homeTime } = this
    if (homeTime !== undefined && hearing.comparing === undefined && this.isCompareDue(homeTime))
      this.ending ??= 'closed'
  }

  private beatText(isAfterLoss = false): string {
    const { clock, life, progress } = this.parts
    const { directory, saved, through } = progress
    const now = clock.now()
    // While two hosts share a name, the heartbeats report the position of the host that is further behind.
    const others = this.twin !== undefined && now - this.twin.heardAt < twinMs ? this.twin.position : never
    const position = Math.min(saved.position, others)
    const beat: Beat = { directory, life, sent: now, position, through, isAfterLoss }
    return JSON.stringify(beat)
  }

  /**
   * Sends a heartbeat, and never rejects. If it is refused or its response is lost, the watch reveals that.
   */
  private async beat(): Promise<void> {
    const { home, clock, known, progress, failed } = this.parts
    const { latest } = known
    const { begunAt } = this
    try {
      const answer = await answered(clock, 'a beat', () => home.beat(this.beatText(), progress.beat))
      if (begunAt !== this.begunAt) return
      if (answer === 'changed') this.refusals++
      else if (answer <= latest) this.isSetBack = true
      else {
        this.refusals = 0
        progress.beat = Math.max(progress.beat, answer)
      }
    } catch (error) {
      failed(error)
    }
  }

  private hear(news: HomeNews): Promise<void> | undefined {
    const { clock, known, hearing, progress } = this.parts
    this.toldAt = clock.now()
    if (news.type === 'entry') {
      const { key, entry } = news
      known.latest = Math.max(known.latest, entry.revision)
      progress.isNews = true
      this.entryAt = this.toldAt
      return hearing.hear(key, entry)
    }
    known.latest = Math.max(known.latest, news.revision)
    hearing.position.begin(news.revision)()
    this.hearBeat(news)
    return hearing.untilRoom()
  }

  private hearBeat({ host, text, revision, at }: Extract<HomeNews, { type: 'beat' }>): void {
    const { life, hosts, progress, clock, host: own } = this.parts
    const beat = parseBeat(text)
    hosts.told(host, beat?.position ?? 0, revision, at)
    if (host !== own) return
    const isLater = revision > progress.beat
    progress.beat = Math.max(progress.beat, revision)
    if (beat !== undefined && isLater && beat.directory !== progress.directory) this.hearTwin(beat)
    if (beat?.life !== life) return
    progress.beatAt = at
    progress.proven = beat.through
    this.heardUntil = beat.sent
    this.measureSkew(clock.wall() - (clock.now() - beat.sent), at)
    if (beat.sent >= this.begunAt && this.phase === 'open') this.caughtUp()
    // The host may have discovered since the heartbeat that the home is missing more.
    const through = Math.min(beat.through, progress.through)
    if (this.phase === 'caught-up') progress.proofs.add(Math.min(at, clock.wall()), through)
  }

  /** Reports that another host has sent a heartbeat under this host's name since the handshake. */
  private hearTwin({ position }: Beat): void {
    const { host, clock, failed } = this.parts
    this.twin = { position, heardAt: clock.now() }
    failed(new RingspunError('home-mismatch', `several hosts are named ${host}: give each its own name`))
  }

  /**
   * Estimates the clock skew. The home stored a heartbeat at `at` on its clock, which was between `sentAt`
   * and now on the local wall clock.
   */
  private measureSkew(sentAt: Millis, at: Millis): void {
    const { clock, log } = this.parts
    const skew = Math.max(0, sentAt - at) + Math.min(0, clock.wall() - at)
    const wasOff = Math.abs(this.clockSkewMs) > skewMsMax
    const isOff = Math.abs(skew) > skewMsMax
    this.clockSkewMs = Math.round(skew)
    if (isOff === wasOff) return
    if (!isOff) log('info', 'the clock of this host agrees with that of the home again')
    else
      log(
        'warn',
        `the clock of this host is ${Math.abs(this.clockSkewMs)} ms ${skew > 0 ? 'ahead of' : 'behind'} the home's clock: synchronize it, because last-write-wins compares timestamps`,
      )
  }

  private caughtUp(): void {
    const { clock, hearing, known, owed } = this.parts
    this.phase = 'caught-up'
    // The home has lost every known entry that the new watch did not deliver again.
    for (const key of hearing.untold.keys()) {
      known.delete(key)
      owed.owe(key, clock.now(), { stamp: 0, due: clock.now(), mustAsk: true })
    }
    hearing.untold.clear()
    const { comparing } = hearing
    if (comparing?.stage === 'hearing') void this.findUnnamed(comparing)
  }

  /**
   * The second half of a reconciliation: finds the local keys that the home did not mention. Never rejects.
   */
  private async findUnnamed(comparing: Comparing): Promise<void> {
    const { clock, pauses, hearing, exchange, walks, owed, known, progress, sending } = this.parts
    comparing.stage = 'looking'
    const { renewSince } = exchange
    const { beat } = progress
    await walks.visit(0, (key) => {
      if (hearing.comparing !== comparing || comparing.named.has(homeKeyOf(key))) return undefined
      if (renewSince !== undefined) return exchange.drop(key, renewSince)
      // The home had this key before the heartbeat, and has lost it.
      if ((known.get(key)?.revision ?? 0) < beat) known.delete(key)
      return owed.owe(key, clock.now(), { stamp: 0, due: clock.now() })
    })
    if (hearing.comparing !== comparing || pauses.isOver) return
    hearing.comparing = comparing.isOutdated ? new Comparing(0) : undefined
    if (comparing.isOutdated) this.beginAgain()
    exchange.renewSince = undefined
    progress.comparedAt = progress.beatAt
    await progress.save()
    if (this.isOpen) sending.open()
  }
}
