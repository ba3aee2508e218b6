// Purges dead entries from the home: those whose values are all deleted or expired. If an entry were purged
// too early, a host that has an older value and has not received the entry would resurrect that value.
//
// - An expired entry is purged soon after its `lastExpiry` (lifetime.ts), whichever hosts have received it.
// - Any other dead entry is purged once it has been dead for `forgetAfterMs`, and every host has received it.
//   A home with one replica also keeps it until its `lastExpiry`, if it has one, unless the home is full.
//
// Those times must have passed on both this host's clock and the home's. The hosts divide the work among
// themselves. The session's watch reports most entries, and a *sweep* reads the home to find the others.

import type { Millis } from '../base/units.js'
import { readEntry } from './entry.js'
import type { HomeKey, HomeNews, HomeUsage, Revision } from './home.js'
import { parseHeartbeat } from './hosts.js'
import { deathOf, graceOf, hasTombstone } from './lifetime.js'
import type { ReplicatorParts } from './parts.js'
import { PurgePace, yieldMsMax } from './purge-pace.js'
import { PurgeQueue, type Queued } from './purge-queue.js'
import { withTimeout } from './timing.js'
import { readUntil } from './watches.js'

const never = Number.POSITIVE_INFINITY
const inFlightMax = 32
/** A host remembers another host's expired entries for this long, and takes over if that host stops. */
const takeoverMs: Millis = 15_000
const usageEveryMs: Millis = 5_000
/** A sweep is followed by a pause of at least this length, and of several times its own duration. */
const sweepPauseMs: Millis = 10_000
const sweepPauseFactor = 4
/** A sweep yields after this many entries, so that it does not crowd out other responses of the home. */
const sweepBatch = 256

export class Purger {
  /** The home's last report of its size. */
  usage: HomeUsage | undefined
  /** The host that has not received an entry that is otherwise due. */
  heldBackBy: string | undefined
  /** The queues are separate, so that entries that wait for an offline host do not displace the others. */
  private readonly expiring = new PurgeQueue()
  private readonly retained = new PurgeQueue()
  /** The purges that may start before the next tick, last first. */
  private due: (readonly [PurgeQueue, HomeKey, Queued])[] = []
  private readonly inFlight = new Set<Queued>()
  private readonly pace: PurgePace
  /** True until a sweep has found the entries that an earlier run or a full queue has left out. */
  private needsSweep: boolean
  private sweepAt: Millis = 0
  private usageAt: Millis = 0
  private rollbacks = 0

  constructor(private readonly parts: ReplicatorParts) {
    this.needsSweep = parts.record?.hasExpiring === true
    this.pace = new PurgePace(parts)
  }

  /** True if a sweep is running, or is about to start. */
  get isSweeping(): boolean {
    return this.sweepAt === never || (this.needsSweep && this.parts.clock.now() >= this.sweepAt)
  }

  /** True if the next run must search the home for expiring entries. */
  get hasExpiring(): boolean {
    return this.needsSweep || this.expiring.entries.size > 0 || this.expiring.horizon < never
  }

  /** Records an entry. `diesAt` is the result of `deathOf`. */
  track(
    key: HomeKey,
    revision: Revision,
    diesAt: Millis,
    lastExpiry: Millis = never,
    isDeleted = false,
  ): void {
    const { parts, expiring, retained } = this
    const receivedAt = parts.clock.now()
    const dueAt = diesAt + parts.forgetAfterMs
    expiring.entries.delete(key)
    retained.entries.delete(key)
    if (parts.home.replicas === 1 && dueAt < lastExpiry && lastExpiry < never)
      retained.add(key, { revision, dueAt: lastExpiry + graceOf(parts), dueIfFullAt: dueAt, receivedAt })
    else if (isDeleted || lastExpiry < diesAt || lastExpiry >= dueAt)
      retained.add(key, { revision, dueAt, receivedAt })
    else expiring.add(key, { revision, dueAt: lastExpiry + graceOf(parts), receivedAt })
  }

  /** Called when the home starts to redeliver all entries, including dead ones that did not fit before. */
  restartTracking(): void {
    this.expiring.horizon = never
    this.retained.horizon = never
  }

  /** Discards all tracked entries, because the home was rolled back. */
  clear(): void {
    this.rollbacks++
    this.expiring.entries.clear()
    this.retained.entries.clear()
    this.restartTracking()
  }

  /**
   * Call this every second. `at` is the time on the home's clock, or undefined unless the host is caught up.
   * `merged` is the revision up to which it has merged all entries. Never rejects.
   */
  async tick(at: Millis | undefined, merged: Revision): Promise<void> {
    const { hosts, host, known } = this.parts
    this.due = []
    if (at !== undefined) {
      this.purgeDue(at)
      this.needsSweep ||= this.needsRefill(at)
      if (this.needsSweep) void this.sweep(known.latest)
    }
    const usage = await this.readUsage()
    // A full home refuses heartbeats, so no host has a session until something is purged.
    if (at !== undefined || !usage?.isFull || usage.at === undefined || !(await this.sweep())) return
    hosts.advance(host, merged)
    this.purgeDue(usage.at, true)
  }

  /** Whether untracked entries are due, and there is room for them. */
  needsRefill(at: Millis): boolean {
    return this.expiring.needsRefill(at) || this.retained.needsRefill(at)
  }

  /** Purges this host's share of the entries that are due, or all of them. */
  purgeDue(at: Millis, takesAll = false): void {
    const { hosts, host, clock, hostAwayMs, transitMsMax } = this.parts
    const { expiring, retained, pace } = this
    const [time, now] = [Math.min(at, clock.wall()), clock.now()]
    const [ownsExpired, ownsRetained] = [hosts.expiredShareOf(host, at), hosts.shareOf(host, at)]
    const receivedByAll = hosts.receivedByAll(at, hostAwayMs)
    const isFull = this.usage?.isFull === true
    // The owner of an entry has yielded too, and a deployment may replace it before it has caught up.
    const rememberMs = now - pace.yieldedAt > takeoverMs ? takeoverMs : yieldMsMax + takeoverMs
    let waitedMs = 0
    this.due = []
    this.heldBackBy = undefined
    expiring.forEachDue(time, (key, entry) => {
      const overdueMs = time - entry.dueAt
      const wasLeftBehind = overdueMs - (now - entry.receivedAt) > takeoverMs
      if (takesAll || wasLeftBehind || ownsExpired(key)) {
        this.due.push([expiring, key, entry])
        waitedMs = Math.max(waitedMs, Math.min(overdueMs, now - entry.receivedAt))
      } else if (overdueMs > rememberMs) expiring.entries.delete(key)
    })
    retained.forEachDue(isFull ? never : time, (key, entry) => {
      if ((entry.dueIfFullAt ?? entry.dueAt) > time) return
      // A replica from before the deletion may still be in flight for this long.
      if (now - entry.receivedAt < transitMsMax) return
      if (entry.revision > receivedByAll) this.heldBackBy ??= hosts.missing(entry.revision, at, hostAwayMs)
      else if (takesAll || ownsRetained(key)) this.due.push([retained, key, entry])
      else retained.entries.delete(key)
    })
    this.due.reverse()
    pace.tick(time, waitedMs, isFull)
    for (let running = this.inFlight.size; running < inFlightMax; running++) void this.purge()
  }

  private async purge(): Promise<void> {
    const { home, clock, pauses, failed } = this.parts
    const { pace } = this
    while (this.inFlight.size === 0 || !pace.mustYield) {
      const next = this.due.pop()
      if (next === undefined) return
      const [{ entries }, key, entry] = next
      if (entries.get(key) !== entry || this.inFlight.has(entry) || pace.isPostponed(entry.dueAt)) continue
      this.inFlight.add(entry)
      const startedAt = clock.now()
      try {
        await withTimeout(clock, 'a purge', () => home.forget(key, entry.revision))
        if (entries.get(key) === entry) entries.delete(key)
      } catch (error) {
        // The entry stays in its queue for the next tick.
        this.due = []
        if (!pauses.isOver) failed(error)
      }
      const pauseMs = pace.purged(clock.now() - startedAt)
      if (pauseMs > 0) await pauses.for(pauseMs)
      this.inFlight.delete(entry)
    }
  }

  /** Resolves to undefined if it is too early for another report, or if the home gives none. */
  private async readUsage(): Promise<HomeUsage | undefined> {
    const { home, clock } = this.parts
    if (clock.now() < this.usageAt) return undefined
    this.usageAt = clock.now() + usageEveryMs
    // The session reports an unreachable home.
    const usage = await withTimeout(clock, 'a request for its size', async () => home.usage?.()).catch(
      () => undefined,
    )
    this.usage = usage ?? this.usage
    return usage
  }

  /** Reads the home without merging anything. Resolves to false if it was too early, or did not finish. */
  private async sweep(upTo: Revision = never): Promise<boolean> {
    const { clock, pauses, failed } = this.parts
    const { rollbacks } = this
    const startedAt = clock.now()
    if (startedAt < this.sweepAt) return false
    this.sweepAt = never
    this.restartTracking()
    let count = 0
    const isLast = (news: HomeNews) => {
      if (rollbacks === this.rollbacks) this.found(news)
      return news.pending === 0 || (news.type === 'beat' && news.revision >= upTo)
    }
    const pace = () => (++count % sweepBatch === 0 ? pauses.for(1) : undefined)
    const last = await readUntil(this.parts, 0, isLast, pace).catch((error) =>
      pauses.isOver ? undefined : failed(error),
    )
    this.sweepAt = clock.now() + Math.max(sweepPauseMs, sweepPauseFactor * (clock.now() - startedAt))
    this.needsSweep = last === undefined || rollbacks !== this.rollbacks
    return !this.needsSweep
  }

  /** Records the result of a sweep, unless the session's watch has delivered the same or a later one. */
  private found(news: HomeNews): void {
    const { hosts } = this.parts
    if (news.type === 'beat') {
      if (news.at > hosts.lastSeenAt(news.host)) hosts.received(news, parseHeartbeat(news.text))
      return
    }
    const { key, entry } = news
    const queued = this.expiring.entries.get(key) ?? this.retained.entries.get(key)
    const object = entry.revision > (queued?.revision ?? 0) ? readEntry(entry.bytes)?.object : undefined
    if (object !== undefined)
      this.track(key, entry.revision, deathOf(object), entry.lastExpiry, hasTombstone(object))
  }
}
