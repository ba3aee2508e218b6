// How far this host is with its home, and the record of it on disk.
//
// Invariants: what the record says is true whenever the process dies. Beats tell no later position than the record has.

import type { Millis } from '../base/units.js'
import type { Stamp } from '../core/versions/object.js'
import { clockStamp } from '../core/versions/stamp.js'
import type { Exchange } from './exchange.js'
import type { Hearing } from './hearing.js'
import type { Revision } from './home.js'
import { Proofs } from './hosts.js'
import type { CarrierParts } from './parts.js'
import type { HostRecord, Identity } from './record.js'
import type { Walks } from './walks.js'

/** While nothing is written or heard. */
const saveEveryMs: Millis = 30_000

interface ProgressParts extends CarrierParts {
  readonly exchange: Exchange
  readonly hearing: Hearing
  readonly walks: Walks
  readonly walls: WallWindow
}

export class Progress {
  identity: Identity
  readonly directory: string
  beat: Revision
  /** The home's clock at the last beat. */
  beatAt: Millis
  comparedAt: Millis
  /**
   * What `through` was before the last beat that came back. As long as the home has that beat, it has all that was stored before it. Of
   * later entries it may lose some, while this host is away.
   */
  proven: Stamp
  readonly proofs: Proofs
  /** What is on disk. */
  saved: HostRecord
  /** Something was written or heard since the last record. */
  isNews = false
  private savedAt: Millis = Number.NEGATIVE_INFINITY
  private isOver = false
  private readonly parts: ProgressParts

  constructor(parts: ProgressParts, record: HostRecord) {
    this.parts = parts
    this.saved = record
    this.identity = record
    this.directory = record.directory
    this.beat = record.beat
    this.beatAt = record.beatAt
    this.comparedAt = record.comparedAt
    this.proven = record.through
    this.proofs = new Proofs(parts.forgetAfterMs, record.proofs)
  }

  /**
   * The home has every version of this host with an earlier stamp. It becomes less when the clock is set back, or the home: so it is reckoned
   * anew each time.
   */
  get through(): Stamp {
    const { walls, owed, walks, hearing } = this.parts
    const comparing = hearing.comparing?.since ?? Number.POSITIVE_INFINITY
    return Math.min(walls.least, owed.leastStamp, walks.since, comparing)
  }

  private get record(): HostRecord {
    const { clock, hearing, exchange, hosts, hostAwayMs } = this.parts
    const { set, secret } = this.identity
    const { beat, beatAt, comparedAt, directory, proven, proofs } = this
    return {
      set,
      secret,
      position: hearing.position.settled,
      through: Math.min(this.through, proven),
      beat,
      beatAt,
      savedAt: clock.wall(),
      directory,
      comparedAt,
      ...(exchange.renewSince !== undefined && { renewSince: exchange.renewSince }),
      hosts: hosts.list(beatAt, hostAwayMs),
      proofs: proofs.list,
    }
  }

  /** To be called at most once a second. */
  async saveIfDue(): Promise<void> {
    if (this.isNews || this.parts.clock.now() - this.savedAt >= saveEveryMs) await this.save()
  }

  /** Tries again a second later when the disk fails. */
  async save(): Promise<void> {
    if (this.isOver) return
    try {
      await this.write()
    } catch (error) {
      this.isNews = true
      this.parts.failed(error)
    }
  }

  /** Writes the last record. After it another process may have the data directory open. */
  async end(): Promise<void> {
    const saved = this.save()
    this.isOver = true
    await saved
  }

  async write(): Promise<void> {
    const { record } = this
    this.isNews = false
    this.savedAt = this.parts.clock.now()
    await this.parts.keep(record)
    this.saved = record
  }
}

// Bounds the stamps of writes that are under way: no such write has an earlier stamp than `least`.
//
// A write takes its stamp from the wall clock when it is made, and the carrier hears of it `travelMsMax` later at most. So the least
// reading within that time counts, also after the clock was set. Readings are counted and not timed: while the thread stands still, it
// takes none, and hears of no writes.

export class WallWindow {
  private readonly readings: Millis[]
  private readonly readingsMax: number

  constructor(travelMsMax: Millis, readEveryMs: Millis, wall: Millis) {
    this.readings = [wall]
    this.readingsMax = Math.ceil(travelMsMax / readEveryMs) + 2
  }

  /** To be called every `readEveryMs`, and not more often. */
  note(wall: Millis): void {
    this.readings.push(wall)
    if (this.readings.length > this.readingsMax) this.readings.shift()
  }

  get least(): Stamp {
    return clockStamp(Math.floor(Math.min(...this.readings)))
  }
}
