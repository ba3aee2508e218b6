// Tracks how far each host has consumed the home, according to its heartbeats. An entry may be purged once
// every host has received it, ignoring hosts that have been offline for `hostAwayMs`, or for the shorter
// time with which they signed off (departure.ts).
//
// All times are on the home's clock, so that the hosts agree on them. Invariant: a host's recorded position
// never exceeds what it has actually received.

import { attempt } from '../base/system/attempt.js'
import type { Millis } from '../base/units.js'
import type { Timestamp } from '../core/versions/object.js'
import type { HomeKey, HomeNews, Revision } from './home.js'

/** The content of a heartbeat. */
export interface Heartbeat {
  /** Identifies the data directory, which distinguishes two hosts that have the same name. */
  readonly directory: string
  /** Identifies one run of the replicator. */
  readonly life: string
  /** When the heartbeat was sent, on the monotonic clock of that run. */
  readonly sent: Millis
  readonly position: Revision
  /** When the heartbeat was sent, the home had every version of this host older than this timestamp. */
  readonly through: Timestamp
  /** True if the home had lost the last heartbeat that this host knew, meaning that it was rolled back. */
  readonly isAfterLoss: boolean
  /**
   * Set if the host has signed off, or has never been ready. If no heartbeat follows, the others wait for it
   * only this long.
   */
  readonly awayMs?: Millis | undefined
  /**
   * Set if the host has never been ready. Its download started at this revision, so it needs no earlier
   * tombstone. 0 stands for the revision of this heartbeat.
   */
  readonly startedAt?: Revision | undefined
  /** True if the host takes a share of the expired entries. Earlier releases do not. */
  readonly purgesExpired?: boolean | undefined
  /** True while one of the host's watches may be far behind (purge-pace.ts). */
  readonly isDownloading?: boolean | undefined
}

export function parseHeartbeat(text: string): Heartbeat | undefined {
  const found: Partial<Record<keyof Heartbeat, unknown>> = attempt(() => JSON.parse(text)) ?? {}
  const { directory, life, sent, isAfterLoss } = found
  if (typeof directory !== 'string' || typeof life !== 'string' || typeof sent !== 'number') return undefined
  const position = countOf(found.position)
  const through = countOf(found.through)
  const awayMs = countOf(found.awayMs) || undefined
  return {
    ...{ directory, life, sent, position, through, isAfterLoss: isAfterLoss === true, awayMs },
    startedAt: found.startedAt === undefined ? undefined : countOf(found.startedAt),
    purgesExpired: found.purgesExpired === true || undefined,
    // Earlier releases announce only their first download.
    isDownloading: found.isDownloading === true || found.startedAt !== undefined || undefined,
  }
}

function countOf(value: unknown): number {
  return Number.isSafeInteger(value) ? (value as number) : 0
}

export interface HostSeen {
  readonly host: string
  readonly position: Revision
  /** The time of the host's last heartbeat, on the home's clock. */
  readonly at: Millis
  /** Set if that heartbeat signed off. */
  readonly awayMs?: Millis
}

/** Hosts that have sent a heartbeat within this time share the work of purging. */
const presentMs: Millis = 60_000
/** The same for expired entries, which must not wait for a host that has crashed. */
const activeMs: Millis = 5_000
/** The watch of a host that has crashed stays on the home's server for up to this long. */
const downloadMs: Millis = 12_000
/** A host that keeps running must not count as gone between two heartbeats. */
const awayMsMin: Millis = 10_000

export class Hosts {
  private readonly seen = new Map<string, HostSeen>()
  /** When each host last offered to purge expired entries. */
  private readonly purgers = new Map<string, Millis>()
  /** The time of each host's last heartbeat, if that announced a download. */
  private readonly downloads = new Map<string, Millis>()

  constructor(known: readonly HostSeen[]) {
    for (const each of known) this.seen.set(each.host, each)
  }

  /** Records a heartbeat from a watch. `beat` is undefined if its text is corrupt. */
  received({ host, revision, at }: Extract<HomeNews, { type: 'beat' }>, beat: Heartbeat | undefined): void {
    const needsNoneUpTo = beat?.startedAt === 0 ? revision - 1 : (beat?.startedAt ?? 0)
    this.recordHeartbeat(host, Math.max(beat?.position ?? 0, needsNoneUpTo), revision, at, beat?.awayMs)
    if (beat?.purgesExpired) this.purgers.set(host, at)
    else this.purgers.delete(host)
    if (beat?.isDownloading) this.downloads.set(host, at)
    else this.downloads.delete(host)
  }

  /** Whether any host is downloading the home. */
  hasDownload(at: Millis): boolean {
    for (const [host, seenAt] of this.downloads) if (at - seenAt >= downloadMs) this.downloads.delete(host)
    return this.downloads.size > 0
  }

  lastSeenAt(host: string): Millis {
    return this.seen.get(host)?.at ?? 0
  }

  /** Records a position that the host cannot announce. */
  advance(host: string, position: Revision): void {
    const seen = this.seen.get(host)
    if (seen !== undefined && position > seen.position) this.seen.set(host, { ...seen, position })
  }

  /**
   * Records a heartbeat with the given `revision`. A position beyond that revision predates a rollback of the
   * home, and counts as 0.
   */
  recordHeartbeat(host: string, position: Revision, revision: Revision, at: Millis, awayMs?: Millis): void {
    this.seen.set(host, { host, position: position < revision ? position : 0, at, ...(awayMs && { awayMs }) })
  }

  /** Discards all hosts, when joining a different home. */
  clear(): void {
    this.seen.clear()
  }

  /** Discards the hosts that no longer delay a purge. */
  prune(at: Millis, hostAwayMs: Millis): void {
    const kept = this.list(at, hostAwayMs)
    this.seen.clear()
    for (const each of kept) this.seen.set(each.host, each)
  }

  /** Resets all positions: a rolled-back home may have lost what hosts received, and will reuse revisions. */
  resetPositions(): void {
    for (const [host, seen] of this.seen) this.seen.set(host, { ...seen, position: 0 })
  }

  /** Returns the revision up to which every host has received all entries. */
  receivedByAll(at: Millis, hostAwayMs: Millis): Revision {
    let least = Number.POSITIVE_INFINITY
    for (const each of this.list(at, hostAwayMs)) least = Math.min(least, each.position)
    return least === Number.POSITIVE_INFINITY ? 0 : least
  }

  /** Among the hosts that have not received this revision, returns the one that has been silent longest. */
  missing(revision: Revision, at: Millis, hostAwayMs: Millis): string | undefined {
    const behind = this.list(at, hostAwayMs).filter(({ position }) => position < revision)
    return behind.sort((a, b) => a.at - b.at)[0]?.host
  }

  /**
   * Returns a test for the keys that `host` must purge. Each key belongs to one of the hosts that are online.
   */
  shareOf(host: string, at: Millis): (key: HomeKey) => boolean {
    const present = this.list(at, presentMs)
      .filter((each) => each.awayMs === undefined)
      .map((each) => each.host)
    return shareAmong(present, host)
  }

  /** Like `shareOf`, for expired entries. */
  expiredShareOf(host: string, at: Millis): (key: HomeKey) => boolean {
    for (const [each, offeredAt] of this.purgers) if (at - offeredAt >= activeMs) this.purgers.delete(each)
    return shareAmong([...new Set([host, ...this.purgers.keys()])], host)
  }

  /** Lists the hosts, except those that have been offline for so long that they must resynchronize. */
  list(at: Millis, hostAwayMs: Millis): readonly HostSeen[] {
    return [...this.seen.values()].filter(
      (each) => at - each.at < Math.min(hostAwayMs, each.awayMs ?? hostAwayMs),
    )
  }
}

function shareAmong(hosts: string[], host: string): (key: HomeKey) => boolean {
  hosts.sort()
  return (key) => hosts[(key.charCodeAt(0) + 31 * key.charCodeAt(1)) % hosts.length] === host
}

/**
 * Returns the `awayMs` of a host that may never return. No later deletion is purged before `forgetAfterMs`
 * anyway, and an earlier return needs no full download.
 */
export function shortAwayMs(times: { readonly forgetAfterMs: Millis; readonly hostAwayMs: Millis }): Millis {
  return Math.min(times.hostAwayMs, Math.max(awayMsMin, times.forgetAfterMs))
}
