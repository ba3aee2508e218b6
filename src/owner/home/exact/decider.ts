// The host's decider for exact buckets with a home. It runs beside the replicator in the owning thread, and
// serves the requests of all threads and processes. docs/internals/exact-homes.md explains the design.
//
// Invariant: a version reaches this host's copy only after the home has accepted it.

import { RingspunError } from '../../../base/errors.js'
import { bucketOf, withoutGeneration } from '../../../base/internal-key.js'
import { limits } from '../../../base/limits.js'
import type { Millis } from '../../../base/units.js'
import { homeLocksBucket } from '../../../client/catalog/internal-buckets.js'
import { type ExactRequest, type ExactResponse, failedResponse } from '../../../client/home/exact/route.js'
import type { StoredObject } from '../../../core/versions/object.js'
import { homeKeyOf, readEntry } from '../../../replication/entry.js'
import { exactName, plainName } from '../../../replication/exact-names.js'
import type { HomedKey, HomeNews, Revision } from '../../../replication/home.js'
import type { AllParts } from '../../../replication/replicator.js'
import { heartbeatEveryMs } from '../../../replication/session.js'
import type { HandshakeResult, HomePause, SessionObserver } from '../../../replication/session-observer.js'
import { withTimeout } from '../../../replication/timing.js'
import { partsOf } from '../local-copies.js'
import { announcementIn } from './announcement.js'
import { BucketKinds, type HomedBuckets } from './bucket-kinds.js'
import { isComplete } from './completeness.js'
import { Confirmations } from './confirmations.js'
import { KeyDecider, type KeyParts } from './key-decider.js'
import { homeFailed, Obstacle } from './obstacle.js'
import { mustOverrule, overrule } from './overrule.js'
import { Recovery } from './recovery.js'
import { Turns } from './turns.js'

/** Two hosts within this distance of the home's clock stay within the safety margin of a default lease. */
export const lockSkewMsMax: Millis = limits.homeLeaseMsMax / 20

const notConnected = 'this host is not connected to the home'

export class HomeDecider implements SessionObserver {
  private readonly parts: KeyParts
  private readonly keys = new Map<HomedKey, KeyDecider>()
  private readonly bucketsAtStart: readonly string[]
  readonly kinds: BucketKinds
  /** The wait for the next session, which all keys share. */
  private reconnection: Promise<void> | undefined
  private endReconnection: () => void = () => {}
  /** The messages of the pauses that were in effect at the last heartbeat. */
  private logged: readonly string[] = []

  constructor(
    parts: AllParts,
    private readonly buckets: HomedBuckets,
    readCopy: KeyParts['readCopy'],
  ) {
    this.bucketsAtStart = this.exactBuckets()
    this.kinds = new BucketKinds(parts, buckets)
    const confirmations = new Confirmations(parts)
    this.parts = {
      ...parts,
      confirmations,
      recovery: new Recovery(parts, this.kinds),
      turns: new Turns(parts, confirmations),
      readCopy,
      untilReconnected: () => this.untilReconnected(),
      checkGuards: (bucket, grantsLock) => this.checkGuards(bucket, grantsLock),
    }
    parts.progress.observe(this)
    parts.sync.mayReplace = (key, copy, revision) => this.mayReplace(key, copy, revision)
  }

  /** Resolves by the deadline. A failure is a response too. */
  decide(request: ExactRequest, deadline: Millis): Promise<ExactResponse> {
    const { session, clock } = this.parts
    const { outageMs } = session
    // The short attempts of a lock belong to a longer wait.
    if (outageMs > 0 && outageMs > deadline - clock.now() && bucketOf(request.key) !== homeLocksBucket) {
      const reason = `the home has been unreachable for ${Math.round(outageMs)} ms, which exceeds the timeout`
      return Promise.resolve(failedResponse(request, 'unavailable', reason))
    }
    const key = exactName(withoutGeneration(request.key))
    const running = this.keys.get(key)
    if (running !== undefined) return running.add(request, deadline)
    const decider = new KeyDecider(this.parts, bucketOf(request.key), key)
    this.keys.set(key, decider)
    const response = decider.add(request, deadline)
    void decider.run(() => this.keys.delete(key))
    return response
  }

  /** Resolves when a session opens, or after a second, so that the deciders can drop their expired calls. */
  private untilReconnected(): Promise<void> {
    this.reconnection ??= new Promise<void>((resolve) => {
      this.endReconnection = resolve
      void this.parts.pauses.for(heartbeatEveryMs).then(resolve)
    }).then(() => {
      this.reconnection = undefined
    })
    return this.reconnection
  }

  /** Called when an exact bucket that may have data is given a home (seeding.ts). */
  seed(bucket: string): void {
    this.parts.recovery.seed(bucket)
    this.classifyJoins()
    void this.parts.confirmations.confirm()
  }

  /** Call this before anything that could follow this host's own uploads. */
  private classifyJoins(): void {
    const { session, recovery, progress } = this.parts
    const { seeding } = recovery
    if (seeding.buckets.size > 0 && session.phase === 'caught-up' && seeding.classify()) void progress.save()
  }

  /** Keeps the replicator from uploading a joining bucket's versions over those of the home. */
  private async mayReplace(key: HomedKey, copy: StoredObject, revision: Revision): Promise<boolean> {
    const { home, clock, recovery, confirmations } = this.parts
    const { losses } = recovery
    if (!recovery.doesHomeWin(partsOf(plainName(key)).bucket)) return true
    const entry = await withTimeout(clock, 'a get', () => home.get(homeKeyOf(key)))
    if (entry?.revision !== revision) return false
    const remote = readEntry(entry.bytes)
    if (remote?.key !== key || !mustOverrule(copy, remote)) return true
    // The entry may be all that is left after a rollback.
    const isConfirmed = (await confirmations.confirm()) !== 'failed' && losses === recovery.losses
    if (isConfirmed && this.pauseOf(undefined) === undefined)
      await overrule(this.parts, copy, remote, revision)
    return false
  }

  exactBuckets(): string[] {
    return this.buckets.names().filter((bucket) => this.buckets.isExact(bucket))
  }

  pauses(): HomePause[] {
    const { session, recovery } = this.parts
    const buckets = this.buckets.names()
    return [
      ...buckets.flatMap((bucket) => this.kinds.mismatchOf(bucket) ?? []),
      ...(session.phase === 'closed' ? [{ reason: 'unreachable', message: notConnected } as const] : []),
      ...recovery.pauses(),
      ...(buckets.includes(homeLocksBucket) ? this.lockPauses() : []),
    ]
  }

  /** Returns a pause that stops the decisions of this bucket, or of all. Exact keys are refilled first. */
  private pauseOf(name: string | undefined): HomePause | undefined {
    return this.parts.recovery
      .pauses()
      .find(({ reason, bucket = name }) => reason !== 'refill' && bucket === name)
  }

  private lockPauses(): HomePause[] {
    const { session, recovery } = this.parts
    const bucket = homeLocksBucket
    if (recovery.areLocksPaused) {
      const message = 'the home has lost entries, and earlier leases may still be in use'
      return [{ reason: 'lost-leases', bucket, message }]
    }
    if (Math.abs(session.clockSkewMs) <= lockSkewMsMax) return []
    const message = `the clock of this host differs from the home's clock by over ${lockSkewMsMax} ms: synchronize it`
    return [{ reason: 'clock-skew', bucket, message }]
  }

  private checkGuards(bucket: string, grantsLock: boolean): void {
    const { home, pauses, session } = this.parts
    if (pauses.isOver) throw new RingspunError('closed', 'the cluster was closed')
    if (home.checkAtomicPuts === undefined) {
      const reason =
        'exact buckets and locks need a home with atomic puts: use jetstream(), or implement checkAtomicPuts'
      throw new RingspunError('home-invalid', reason)
    }
    try {
      home.checkAtomicPuts()
    } catch (error) {
      homeFailed(error)
    }
    if (!session.isSteady) throw new Obstacle(notConnected)
    const mismatch = this.kinds.mismatchOf(bucket)
    if (mismatch !== undefined) throw new RingspunError('option-invalid', mismatch.message)
    const pause = this.pauseOf(bucket) ?? (grantsLock ? this.lockPauses()[0] : undefined)
    if (pause !== undefined) throw new Obstacle(pause.message)
    this.kinds.record(bucket)
    if (this.kinds.of(bucket) === undefined) throw new Obstacle('the home has not recorded the bucket yet')
  }

  get announcement(): object | undefined {
    this.classifyJoins()
    const { recovery, turns, progress } = this.parts
    // Before the first handshake, the kinds do not describe this home.
    const kinds = progress.beatAt === 0 ? {} : this.kinds.announcement
    const announcement = { ...kinds, ...recovery.announcement, ...turns.announcement() }
    return Object.keys(announcement).length === 0 ? undefined : announcement
  }

  get checkpoint(): object | undefined {
    return { ...this.parts.recovery.checkpoint, ...this.kinds.checkpoint }
  }

  homeChanged(): void {
    this.parts.recovery.homeChanged()
  }

  replacing(heartbeat: string, revision: Revision): boolean {
    const announcement = announcementIn(heartbeat)
    this.parts.recovery.gather(announcement, revision)
    return announcement.evidence !== undefined && !isComplete(announcement.evidence)
  }

  handshaken(result: HandshakeResult): void {
    const { confirmations, recovery, progress } = this.parts
    const isFirst = progress.beatAt === 0
    confirmations.restart()
    recovery.handshaken(result)
    this.kinds.handshaken(isFirst, result.isRolledBack)
    // These buckets may have data that another home has decided.
    if (isFirst) for (const bucket of this.bucketsAtStart) recovery.seed(bucket)
  }

  delivered(news: HomeNews): void {
    const { confirmations, recovery, turns, host } = this.parts
    confirmations.delivered(news.type === 'entry' ? news.entry.revision : news.revision)
    this.classifyJoins()
    if (news.type === 'entry') return this.kinds.delivered(news.key, news.entry)
    if (news.host === host) return
    const announcement = announcementIn(news.text)
    this.kinds.received(announcement)
    recovery.received(news.host, announcement, news.revision, news.at)
    turns.received(news.host, announcement)
  }

  heartbeatDue(): void {
    const { confirmations, recovery, session, log } = this.parts
    const missing = recovery.advance()
    this.endReconnection()
    this.logPauses()
    const buckets = this.exactBuckets()
    if (buckets.length === 0) return void session.beat()
    void confirmations.confirm()
    if (session.phase === 'caught-up' && recovery.pauses().every(({ bucket }) => bucket !== undefined))
      for (const bucket of buckets) this.kinds.record(bucket)
    if (missing.length === 0) return
    log(
      'warn',
      `exact buckets continue without the copies of ${missing.join(', ')}: writes that reached no other host may be lost`,
    )
  }

  private logPauses(): void {
    const messages = this.pauses().flatMap(({ reason, message }) => (reason === 'catching-up' ? [] : message))
    for (const message of messages) if (!this.logged.includes(message)) this.parts.log('warn', message)
    this.logged = messages
  }
}
