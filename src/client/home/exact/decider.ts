// The host's decider for exact buckets with a home. It runs beside the replicator in the owning thread, and
// serves the requests of all threads and processes. docs/internals/exact-homes.md explains the design.
//
// Invariant: a version reaches this host's copy only after the home has accepted it.

import { RingspunError } from '../../../base/errors.js'
import { bucketOf, withoutGeneration } from '../../../base/internal-key.js'
import { limits } from '../../../base/limits.js'
import type { Millis } from '../../../base/units.js'
import { exactName } from '../../../replication/exact-names.js'
import type { HomedKey, HomeNews, Revision } from '../../../replication/home.js'
import type { AllParts } from '../../../replication/replicator.js'
import type { SessionObserver } from '../../../replication/session-observer.js'
import { announcementIn } from './announcement.js'
import { recordAsExact } from './bucket-record.js'
import { Confirmations } from './confirmations.js'
import type { ExactCopies } from './copies.js'
import { KeyDecider, type KeyParts } from './key-decider.js'
import { Recovery } from './recovery.js'
import type { ExactRequest, ExactResponse } from './route.js'
import { Turns } from './turns.js'

/** Two hosts within this distance of the home's clock stay within the safety margin of a default lease. */
export const lockSkewMsMax: Millis = limits.homeLeaseMsMax / 20

export class HomeDecider implements SessionObserver {
  private readonly parts: KeyParts
  private readonly keys = new Map<HomedKey, KeyDecider>()
  /** The buckets that this session has recorded in the home as exact. */
  private readonly recorded = new Set<string>()

  constructor(
    parts: AllParts,
    private readonly copies: Pick<ExactCopies, 'buckets' | 'readCopy'>,
  ) {
    const confirmations = new Confirmations(parts)
    this.parts = {
      ...parts,
      confirmations,
      recovery: new Recovery(parts),
      turns: new Turns(parts, confirmations),
      readCopy: (key) => copies.readCopy(key),
      checkGuards: (bucket, grantsLock) => this.checkGuards(bucket, grantsLock),
    }
    parts.progress.observe(this)
  }

  /** Resolves by the deadline. A failure is a response too. */
  decide(request: ExactRequest, deadline: Millis): Promise<ExactResponse> {
    const key = exactName(withoutGeneration(request.key))
    const running = this.keys.get(key)
    if (running !== undefined) return running.add(request, deadline)
    const decider = new KeyDecider(this.parts, bucketOf(request.key), key)
    this.keys.set(key, decider)
    const response = decider.add(request, deadline)
    void decider.run(() => this.keys.delete(key))
    return response
  }

  /** Makes the other hosts wait until this host has uploaded the bucket's existing data. */
  seed(bucket: string): void {
    this.parts.recovery.seed(bucket)
    void this.parts.confirmations.confirm()
  }

  private checkGuards(bucket: string, grantsLock: boolean): void {
    const { home, pauses, session, recovery } = this.parts
    if (pauses.isOver) throw new RingspunError('closed', 'the cluster was closed')
    if (home.checkAtomicPuts === undefined) {
      const reason =
        'exact buckets and locks need a home with atomic puts: use jetstream(), or implement checkAtomicPuts'
      throw new RingspunError('home-invalid', reason)
    }
    home.checkAtomicPuts()
    if (!session.isSteady) throw new Error('this host is not connected to the home')
    const obstacle = recovery.obstacle(bucket)
    if (obstacle !== undefined) throw new Error(obstacle)
    this.record(bucket)
    if (!grantsLock) return
    if (recovery.areLocksPaused)
      throw new Error('the home has lost entries, and earlier leases may still be in use')
    const skewMs = Math.abs(session.clockSkewMs)
    if (skewMs > lockSkewMsMax)
      throw new Error(`the clock of this host differs from the home's clock by ${skewMs} ms: synchronize it`)
  }

  private record(bucket: string): void {
    if (this.recorded.has(bucket)) return
    this.recorded.add(bucket)
    recordAsExact(this.parts, bucket).catch(() => this.recorded.delete(bucket))
  }

  get announcement(): object | undefined {
    const { recovery, turns } = this.parts
    const announcement = { ...recovery.announcement, ...turns.announcement() }
    return Object.keys(announcement).length === 0 ? undefined : announcement
  }

  get checkpoint(): object | undefined {
    return this.parts.recovery.checkpoint
  }

  handshaken(revision: Revision, at: Millis, isRolledBack: boolean): void {
    this.parts.confirmations.restart()
    this.parts.recovery.handshaken(revision, at, isRolledBack)
    this.recorded.clear()
  }

  delivered(news: HomeNews): void {
    const { confirmations, recovery, turns, host } = this.parts
    confirmations.delivered(news.type === 'entry' ? news.entry.revision : news.revision)
    if (news.type === 'entry') return recovery.receivedEntry()
    if (news.host === host) return
    const announcement = announcementIn(news.text)
    recovery.received(news.host, announcement, news.revision, news.at)
    turns.received(news.host, announcement)
  }

  heartbeatDue(): void {
    const { confirmations, recovery, session, log } = this.parts
    const missing = recovery.advance()
    const buckets = this.copies.buckets()
    if (buckets.length === 0) return void session.beat()
    void confirmations.confirm()
    if (session.phase === 'caught-up') for (const bucket of buckets) this.record(bucket)
    if (missing.length === 0) return
    log(
      'warn',
      `exact buckets continue without the copies of ${missing.join(', ')}: writes that reached no other host may be lost`,
    )
  }
}
