// Makes a thread's writes to a cache's tier known to the host's other threads. Each write has a place in its
// key's waitlist (runtime/threads/leases.ts), marked with its tags. A change of the key waits for the places
// ahead of its own, and an invalidation for those with its tags.
//
// Invariant: a running thread holds its place until it leaves it, also under the next holder process. Only a
// thread that misses its renewals can be passed.

import { limits } from '../../../base/limits.js'
import { sleep, withinOn } from '../../../base/retry.js'
import type { Millis } from '../../../base/units.js'
import { hashKey } from '../../../core/ring/hash.js'
import { idOf } from '../../../runtime/relay/messages.js'
import { backgroundClock, now, setImmediate } from '../../../runtime/threads/clock.js'
import { type Lease, type LeaseKey, Leases } from '../../../runtime/threads/leases.js'
import { holder } from './circuit-breaker.js'
import { heartbeatMs, storingStallMs } from './heartbeat.js'
import type { CacheTables } from './tables.js'

/** A place ends when its thread leaves it or stalls, so it has no deadline of practical relevance. */
const placeMsMax: Millis = 2 ** 30
/** A tier that never responds must leave room in the table for the leases of loads. */
export const placesMax = limits.loadsMax / 8
const pollMsMax: Millis = 25
const lowSeed = [1, 2] as const
const highSeed = [3, 4] as const

/** The call that waits here. It stops waiting once its state is 'sent' or 'ended'. */
interface PlaceHolder {
  readonly state: string
  readonly number: number
}

/** Tells a thread's waits whether they are waiting for the tier, and whether it responds. */
export interface TierActivity {
  /** Stands for the calls that are in the tier, or are waiting for another thread's write. */
  readonly busy: Set<object>
  noteMove(number: number): void
}

/** The first step of a change, which revokes loads. It has run on `tables`, and is repeated on later ones. */
export interface Preparation {
  readonly tables: CacheTables
  prepare(): unknown
}

export class Place {
  tables: CacheTables | undefined
  lease: Lease | undefined
  /** When the place became the first. Only then does it keep its rank if it has to be taken again. */
  arrivedAt: Millis | undefined
  /** True if other threads may have changed the key without waiting for this write. */
  wasLost = false
  isLeft = false

  constructor(public key: LeaseKey) {}
}

/** Every value has the lowest bit, and each of its tags sets three others. */
function marksOf(tags: readonly string[]): number {
  let marks = 1
  for (const tag of tags) {
    const hash = hashKey(lowSeed, tag) >>> 0
    marks |= (2 << (hash % 31)) | (2 << ((hash >>> 10) % 31)) | (2 << ((hash >>> 20) % 31))
  }
  return marks
}

export class WritePlaces {
  private readonly places = new Set<Place>()
  private readonly scope: number
  /** Under a new holder, the other threads have until then to take their places again. */
  private readyAt: Millis = 0
  private stopRenewing: (() => void) | undefined
  private nextTurn: Promise<unknown> = Promise.resolve()
  private nextScan: Promise<Int32Array> | undefined

  constructor(
    private readonly cache: string,
    private tables: CacheTables,
    private readonly activity: TierActivity,
  ) {
    this.scope = hashKey(lowSeed, cache) | 1
  }

  /** Call this whenever the cache is opened, which it is again for each holder. */
  bind(tables: CacheTables): void {
    const isNew = tables.leases !== this.tables.leases
    this.tables = tables
    if (!isNew) return
    this.readyAt = now() + storingStallMs
    for (const place of this.places) this.retake(place)
  }

  /** `tags` are undefined for a removal, which cannot undo an invalidation. */
  create(key: string, tags: readonly string[] | undefined): Place {
    const name = `${this.cache}\0${key}`
    const [low, high] = [hashKey(lowSeed, name), hashKey(highSeed, name)]
    return new Place({ low, high, isLine: true, scope: this.scope, marks: tags ? marksOf(tags) : 0 })
  }

  leave(place: Place): void {
    place.isLeft = true
    if (this.places.delete(place) && place.lease !== undefined) place.tables?.leases.release(place.lease)
  }

  /** Keeps the place for a removal that follows the write. */
  unmark(place: Place): void {
    place.key = { ...place.key, marks: 0 }
    void this.take(place)
  }

  /** Joins the waitlist, or checks the place. Undefined if there is no room, or no holder responds. */
  async take(place: Place): Promise<Lease | undefined> {
    const { tables, places } = this
    const { leases } = tables
    if (!places.has(place) && places.size >= placesMax) return undefined
    places.add(place)
    this.stopRenewing ??= tables.heartbeat.add(() => this.renew())
    const key = { ...place.key, arrivedAt: place.arrivedAt }
    const lease =
      leases instanceof Leases
        ? leases.take(key, placeMsMax, storingStallMs)
        : await tables.takeLease(key, placeMsMax, storingStallMs)
    if (lease === undefined) return undefined
    if (place.isLeft || leases !== this.tables.leases) return void leases.release(lease)
    if (place.lease !== undefined && idOf(place.lease) !== idOf(lease)) place.wasLost = true
    if (lease.ahead === undefined) place.arrivedAt ??= now()
    place.tables = tables
    place.lease = lease
    return lease
  }

  private retake(place: Place): void {
    place.wasLost = true
    place.lease = undefined
    void this.take(place)
  }

  private renew(): void {
    const { leases, isDetached } = this.tables
    for (const place of this.places) {
      if (place.lease === undefined) continue
      if (leases.isValid(place.lease)) leases.renew(place.lease, storingStallMs)
      else if (!isDetached) this.retake(place)
    }
    if (this.places.size > 0) return
    this.stopRenewing?.()
    this.stopRenewing = undefined
  }

  /** Whether another thread may have passed the write. */
  async wasLost(place: Place): Promise<boolean> {
    // A socket client that was paused has yet to learn of it.
    if (this.tables.areCopies && now() - (place.arrivedAt ?? 0) >= storingStallMs) await this.tables.catchUp()
    const { lease, wasLost } = place
    return wasLost || lease === undefined || this.tables.isBehind || !this.tables.leases.isValid(lease)
  }

  /** Waits for the other threads' writes of the key. Without a `change`, it does not wait for a holder. */
  async waitForKey(place: Place, call: PlaceHolder, change: Preparation | undefined): Promise<void> {
    let tables = change?.tables ?? this.tables
    let position = 0
    let awaited: { id: number; wait: AbortController; ended: Promise<unknown> } | undefined
    while (isWaiting(call)) {
      if (change !== undefined && !this.isCurrent(tables)) {
        tables = await this.nextTables(tables, change)
        continue
      }
      const { leases, breaker } = this.tables
      const lease = await (awaited ? this.whileAsking(this.take(place)) : this.take(place))
      const ahead = lease?.ahead
      if (ahead === undefined) {
        const isUnknown = !this.isCurrent(tables) || (lease === undefined && breaker.isOpen(holder))
        if (change === undefined || !isUnknown) break
        await sleep(backgroundClock, pollMsMax)
        continue
      }
      if ((lease?.position ?? 0) < position) this.activity.noteMove(call.number)
      position = lease?.position ?? 0
      if (awaited?.id !== idOf(ahead)) {
        awaited?.wait.abort()
        const wait = new AbortController()
        awaited = { id: idOf(ahead), wait, ended: leases.wait(ahead, wait.signal).then(() => true) }
      }
      leases.revokeIfStalled(ahead, () => {})
      // A wait also ends when the tables are closed. The place is then only polled.
      if (await this.whileBusy(withinOn(backgroundClock, awaited.ended, { ms: heartbeatMs })))
        awaited.ended = new Promise(() => {})
    }
    awaited?.wait.abort()
  }

  /** Waits for the values with any of these tags, or for all, that other threads are writing by now. */
  async waitForTags(
    tags: readonly string[] | undefined,
    call: PlaceHolder,
    change: Preparation,
  ): Promise<void> {
    const wanted = tags?.map((tag) => marksOf([tag])) ?? [1]
    let { tables } = change
    let arrivals: Set<number> | undefined
    for (let pollMs = 1; isWaiting(call); pollMs = Math.min(2 * pollMs, pollMsMax)) {
      if (!this.isCurrent(tables)) {
        tables = await this.nextTables(tables, change)
        arrivals = undefined
        continue
      }
      const marked = await (arrivals?.size ? this.whileAsking(this.scan()) : this.scan())
      const left = new Set<number>()
      for (let at = 0; at < marked.length; at += 2) {
        const [marks, arrival] = [marked[at] as number, marked[at + 1] as number]
        if (arrivals?.has(arrival) !== false && wanted.some((each) => (marks & each) === each))
          left.add(arrival)
      }
      if (left.size < (arrivals?.size ?? 0)) this.activity.noteMove(call.number)
      if (left.size === 0 && this.isCurrent(tables)) return
      arrivals = left
      await this.whileBusy(sleep(backgroundClock, pollMs))
    }
  }

  private whileBusy<R>(wait: Promise<R>): Promise<R> {
    this.activity.busy.add(wait)
    return wait.finally(() => this.activity.busy.delete(wait))
  }

  /** A holder that misses a heartbeat is holding up the change itself, so its deadline runs again. */
  private async whileAsking<R>(reply: Promise<R>): Promise<R> {
    await this.whileBusy(withinOn(backgroundClock, reply, { ms: heartbeatMs }))
    return reply
  }

  /** Scans once per event-loop turn. A load that takes its place later knows of the invalidation. */
  private scan(): Promise<Int32Array> {
    this.nextScan ??= this.nextTurn.then(async () => {
      this.nextTurn = new Promise((resolve) => setImmediate(resolve))
      this.nextScan = undefined
      const { tables } = this
      const [, marked] = await Promise.all([tables.sync(), tables.leases.marked(this.scope)])
      return marked
    })
    return this.nextScan
  }

  private isCurrent({ leases }: CacheTables): boolean {
    return leases === this.tables.leases && !this.tables.isBehind && now() >= this.readyAt
  }

  private async nextTables(known: CacheTables, change: Preparation): Promise<CacheTables> {
    const { tables } = this
    if (tables.leases === known.leases) await sleep(backgroundClock, pollMsMax)
    else await change.prepare()
    return tables
  }
}

function isWaiting({ state }: PlaceHolder): boolean {
  return state !== 'sent' && state !== 'ended'
}
