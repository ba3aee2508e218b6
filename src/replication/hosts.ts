// What the beats of all hosts tell: up to where each has heard. An entry may be forgotten when every host has heard it, except hosts that
// were silent for `hostAwayMs`.
//
// All times are the home's, so that hosts agree about them. Invariant: a host's position is at most what it has really heard.

import type { Millis } from '../base/units.js'
import type { Stamp } from '../core/versions/object.js'
import { clockStamp } from '../core/versions/stamp.js'
import type { HomeKey, Revision } from './home.js'

/** The text of a beat. */
export interface Beat {
  /** Names the data directory. Two hosts by one name differ in it. */
  readonly directory: string
  /** Names one run of the carrier. */
  readonly life: string
  /** When it was sent, by the clock of that life. */
  readonly sent: Millis
  readonly position: Revision
  /** When it was sent, the home had every version of this host with an earlier stamp. */
  readonly through: Stamp
  /** The home had lost the last beat that this host knew, so it was set back. */
  readonly isAfterLoss: boolean
}

export function parseBeat(text: string): Beat | undefined {
  try {
    const found = JSON.parse(text) as Partial<Record<keyof Beat, unknown>>
    const { directory, life, sent, isAfterLoss } = found
    if (typeof directory !== 'string' || typeof life !== 'string' || typeof sent !== 'number')
      return undefined
    const position = countOf(found.position)
    const through = countOf(found.through)
    return { directory, life, sent, position, through, isAfterLoss: isAfterLoss === true }
  } catch {
    return undefined
  }
}

function countOf(value: unknown): number {
  return Number.isSafeInteger(value) ? (value as number) : 0
}

export interface HostSeen {
  readonly host: string
  readonly position: Revision
  /** The home's clock at the last beat. */
  readonly at: Millis
}

/** Hosts that beat within this time share the work. */
const presentMs: Millis = 60_000

export class Hosts {
  private readonly seen = new Map<string, HostSeen>()

  constructor(known: readonly HostSeen[]) {
    for (const each of known) this.seen.set(each.host, each)
  }

  /** `revision`: of the beat. A greater position was heard before the home was set back. */
  told(host: string, position: Revision, revision: Revision, at: Millis): void {
    this.seen.set(host, { host, position: position < revision ? position : 0, at })
  }

  /** This is another home. */
  clear(): void {
    this.seen.clear()
  }

  /** The home was set back: what hosts had heard may be lost there, and its numbers are given again. */
  doubt(): void {
    for (const [host, { at }] of this.seen) this.seen.set(host, { host, position: 0, at })
  }

  /** Every host has heard all entries up to this one. */
  heardByAll(at: Millis, hostAwayMs: Millis): Revision {
    let least = Number.POSITIVE_INFINITY
    for (const each of this.seen.values())
      if (at - each.at < hostAwayMs) least = Math.min(least, each.position)
    return least === Number.POSITIVE_INFINITY ? 0 : least
  }

  /** True for one of the hosts that are present. */
  isTaskOf(host: string, key: HomeKey, at: Millis): boolean {
    const present = [...this.seen.values()]
      .filter((each) => at - each.at < presentMs)
      .map((each) => each.host)
    present.sort()
    return present[(key.charCodeAt(0) + 31 * key.charCodeAt(1)) % present.length] === host
  }

  /** Without those that have been silent for so long that they begin anew. */
  list(at: Millis, hostAwayMs: Millis): readonly HostSeen[] {
    return [...this.seen.values()].filter((each) => at - each.at < hostAwayMs)
  }
}

// Since when the home has had the versions of this host. It says which tombstones the host keeps: a home that is restored from a backup needs
// those again that it got since.
//
// Invariant: a tombstone that this host has written stays until the home has had it for `forgetAfterMs`, also if the home got it long after
// the deletion. Only what the home tells counts as time: while it is silent, no tombstone goes.

/** From this time until that of the next proof, the home had at least every version with an earlier stamp. */
export interface Proof {
  readonly at: Millis
  readonly through: Stamp
}

/** Within `forgetAfterMs`. Beats in between change the last proof. */
const proofsMax = 8

export class Proofs {
  /** The earliest first. */
  list: readonly Proof[]
  private readonly forgetAfterMs: Millis
  private toldAt: Millis = 0

  constructor(forgetAfterMs: Millis, list: readonly Proof[]) {
    this.forgetAfterMs = forgetAfterMs
    this.list = list
  }

  /** The home tells that it is `at`, and has every version with an earlier stamp than `through`. */
  add(at: Millis, through: Stamp): void {
    const { forgetAfterMs } = this
    this.toldAt = at
    // After a clock was set back, earlier proofs count from now on.
    const list = this.list.map((proof) => ({ at: Math.min(proof.at, at), through: proof.through }))
    const last = list.at(-1)
    if (last === undefined || at - last.at >= forgetAfterMs / proofsMax) list.push({ at, through })
    else list[list.length - 1] = { at: last.at, through: Math.min(last.through, through) }
    const first = list.findLastIndex((proof) => proof.at <= at - forgetAfterMs)
    this.list = list.slice(Math.max(0, first))
  }

  /** Tombstones with this stamp or a later one stay. */
  get keepFrom(): Stamp {
    const stamp = clockStamp(Math.max(0, Math.floor(this.toldAt - this.forgetAfterMs)))
    return Math.min(stamp, ...this.list.map(({ through }) => through))
  }
}
