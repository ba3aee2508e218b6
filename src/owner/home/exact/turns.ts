// Makes the hosts take turns on a contended key. Otherwise the last writer would win every race, because it
// is the first to know the key's revision. A host that keeps losing announces the key in its heartbeats, and
// the hosts that started to wait later hold their writes back.
//
// Invariant: turns only delay writes, and by a bounded time. The home alone decides which write succeeds.

import type { Millis } from '../../../base/units.js'
import type { HomeKey, Revision } from '../../../replication/home.js'
import type { AllParts } from '../../../replication/replicator.js'
import type { Announcement } from './announcement.js'
import type { Confirmations } from './confirmations.js'

/** A place expires unless it is renewed within this many round trips, so a dead host delays no one long. */
const placeRoundTrips = 8
const placeMsMin: Millis = 400
const placeMsMax: Millis = 2_000
const announceEveryMs: Millis = 100
/** A single conflict is usually the last one, and not worth a heartbeat. */
const lossesMin = 2
/** Bounds the size of a heartbeat. Further keys compete without a place. */
const placesMax = 64

interface Place {
  readonly since: Revision
  losses: number
  renewedAt: Millis
  announcedAt: Millis | undefined
}

interface OtherHost {
  readonly waiting: NonNullable<Announcement['waiting']>
  readonly placeMs: Millis
  readonly receivedAt: Millis
}

export class Turns {
  private readonly places = new Map<HomeKey, Place>()
  private readonly others = new Map<string, OtherHost>()

  constructor(
    private readonly parts: Pick<AllParts, 'clock' | 'known'>,
    private readonly confirmations: Confirmations,
  ) {}

  /** Returns the places to announce, and removes those that have expired. */
  announcement(): Announcement {
    const now = this.parts.clock.now()
    const placeMs = Math.round(
      Math.min(placeMsMax, Math.max(placeMsMin, placeRoundTrips * this.confirmations.roundTripMs)),
    )
    const waiting: [HomeKey, Revision][] = []
    for (const [name, { since, renewedAt, announcedAt }] of this.places) {
      if (now - renewedAt > placeMs) this.places.delete(name)
      else if (announcedAt !== undefined) waiting.push([name, since])
    }
    return waiting.length === 0 ? {} : { waiting: Object.fromEntries(waiting), placeMs }
  }

  received(host: string, { waiting, placeMs = placeMsMin }: Announcement): void {
    if (waiting) this.others.set(host, { waiting, placeMs, receivedAt: this.parts.clock.now() })
    else this.others.delete(host)
  }

  /** Records that this host wanted to write the key, and could not. */
  lost(name: HomeKey): void {
    const { clock, known } = this.parts
    const now = clock.now()
    if (this.places.size >= placesMax && !this.places.has(name)) return
    const place = this.places.get(name) ?? {
      since: known.latest,
      losses: 0,
      renewedAt: now,
      announcedAt: undefined,
    }
    this.places.set(name, place)
    place.renewedAt = now
    const isAnnounced = place.announcedAt !== undefined && now - place.announcedAt < announceEveryMs
    if (++place.losses < lossesMin || isAnnounced) return
    place.announcedAt = now
    void this.confirmations.confirm()
  }

  won(name: HomeKey): void {
    const wasAnnounced = this.places.get(name)?.announcedAt !== undefined
    this.places.delete(name)
    if (wasAnnounced) void this.confirmations.confirm()
  }

  /** Whether a write that has been ready since `readyAt` should still wait for another host. */
  mustYield(name: HomeKey, readyAt: Millis): boolean {
    if (this.others.size === 0) return false
    const now = this.parts.clock.now()
    const own = this.places.get(name)?.since ?? Number.POSITIVE_INFINITY
    for (const [host, { waiting, placeMs, receivedAt }] of this.others) {
      if (now - receivedAt > placeMs) this.others.delete(host)
      else if ((waiting[name] ?? own) < own && now - readyAt <= placeMs) return true
    }
    return false
  }
}
