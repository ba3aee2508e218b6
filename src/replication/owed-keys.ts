// The pending keys: those for which this host has versions that the home may be missing, and when each is due
// for upload.
//
// Invariants: at most one upload per key is in flight, and a write during an upload makes the key pending
// again. No pending version has a timestamp below `leastStamp`.

import { Heap } from '../base/heap.js'
import type { Millis } from '../base/units.js'
import type { Timestamp } from '../core/versions/object.js'
import type { HomedKey } from './home.js'

/** Beyond this many keys, only the timestamp is recorded, and a walk finds the keys later (walks.ts). */
export const owedKeysMax = 262_144
/** Keys that became pending within the same interval of this length share one lowest timestamp. */
const groupMs: Millis = 10_000

interface Waiter {
  resolve(): void
  reject(error: Error): void
}

interface Owing {
  /** The lowest timestamp that the home may be missing. */
  readonly stamp: Timestamp
  readonly due: Millis
  /** True if the home probably has an entry that this host does not know. */
  readonly mustAsk?: boolean
  /** Notified once the home has everything that this host now holds for the key. */
  readonly waiter?: Waiter
}

interface Group {
  keys: number
  stamp: Timestamp
}

/** The writes to a key that have been pending since one point in time. */
interface Mark {
  readonly since: Millis
  due: Millis
  readonly waiters: Waiter[]
}

export interface Debt {
  readonly key: HomedKey
  mustAsk: boolean
  /** The number of failed attempts since the last success. */
  failures: number
  /** The writes that are being uploaded. */
  taken: Mark | undefined
  /** The writes that are waiting for an upload. */
  mark: Mark | undefined
}

interface Place {
  readonly due: Millis
  readonly number: number
  readonly debt: Debt
}

export class OwedKeys {
  /** The pending keys, oldest first. */
  private readonly debts = new Map<HomedKey, Debt>()
  private readonly groups = new Map<number, Group>()
  private readonly line = new Heap<Place>((a, b) => a.due < b.due || (a.due === b.due && a.number < b.number))
  private lastNumber = 0
  private readonly whenOwed: () => void
  private readonly whenFull: (stamp: Timestamp) => void

  /**
   * `whenFull` is called when there is no room for another key. The home may be missing that key's versions
   * from the given timestamp on.
   */
  constructor(whenOwed: () => void, whenFull: (stamp: Timestamp) => void) {
    this.whenOwed = whenOwed
    this.whenFull = whenFull
  }

  get size(): number {
    return this.debts.size
  }

  /** When the oldest key became pending. */
  get since(): Millis | undefined {
    for (const { taken, mark } of this.debts.values()) return (taken ?? mark)?.since
    return undefined
  }

  /** A lower bound on the timestamps of all pending versions, or Infinity if nothing is pending. */
  get leastStamp(): Timestamp {
    let least = Number.POSITIVE_INFINITY
    for (const { stamp } of this.groups.values()) least = Math.min(least, stamp)
    return least
  }

  get nextDue(): Millis | undefined {
    return this.line.peek()?.due
  }

  owe(key: HomedKey, now: Millis, { stamp, due, mustAsk = false, waiter }: Owing): void {
    let debt = this.debts.get(key)
    if (debt === undefined) {
      if (this.debts.size >= owedKeysMax && waiter === undefined) return this.whenFull(stamp)
      debt = { key, mustAsk, failures: 0, taken: undefined, mark: undefined }
      this.debts.set(key, debt)
    }
    if (mustAsk) debt.mustAsk = true
    let { mark } = debt
    const isSooner = mark === undefined || due < mark.due
    if (mark === undefined) {
      mark = { since: now, due, waiters: [] }
      debt.mark = mark
      this.join(mark, stamp)
    } else {
      const group = this.groups.get(groupOf(mark)) as Group
      group.stamp = Math.min(group.stamp, stamp)
      mark.due = Math.min(mark.due, due)
    }
    if (waiter !== undefined) mark.waiters.push(waiter)
    if (isSooner && debt.taken === undefined) this.queue(debt, mark)
    this.whenOwed()
  }

  /** If the key is pending, makes it due no later than `due`. */
  hasten(key: HomedKey, due: Millis): void {
    const debt = this.debts.get(key)
    if (debt?.mark === undefined || debt.mark.due <= due) return
    debt.mark.due = due
    if (debt.taken !== undefined) return
    this.queue(debt, debt.mark)
    this.whenOwed()
  }

  private join(mark: Mark, stamp: Timestamp): void {
    const group = this.groups.get(groupOf(mark))
    if (group === undefined) {
      this.groups.set(groupOf(mark), { keys: 1, stamp })
      return
    }
    group.keys++
    group.stamp = Math.min(group.stamp, stamp)
  }

  /** Removes the mark from its group. Returns the lowest timestamp that the mark may represent. */
  private leave(mark: Mark): Timestamp {
    const group = this.groups.get(groupOf(mark)) as Group
    if (--group.keys === 0) this.groups.delete(groupOf(mark))
    return group.stamp
  }

  private queue(debt: Debt, { due }: Mark): void {
    this.line.push({ due, number: ++this.lastNumber, debt })
  }

  /** Returns the next key that is due. It is in flight until `uploaded`, `failed` or `putBack` is called. */
  take(now: Millis): Debt | undefined {
    for (;;) {
      const place = this.line.peek()
      if (place === undefined || place.due > now) return undefined
      this.line.pop()
      const { debt, due } = place
      // Skip a stale queue entry: the key is in flight, has been uploaded, or was rescheduled.
      if (debt.taken !== undefined || debt.mark?.due !== due) continue
      debt.taken = debt.mark
      debt.mark = undefined
      return debt
    }
  }

  /**
   * Records that the home has everything that this host held when the key was taken. Later writes wait until
   * `notBefore`.
   */
  paid(debt: Debt, notBefore: Millis): void {
    const { key, taken, mark } = debt
    if (taken === undefined) return
    debt.taken = undefined
    debt.mustAsk = false
    debt.failures = 0
    this.leave(taken)
    this.debts.delete(key)
    if (mark !== undefined) {
      this.debts.set(key, debt)
      if (mark.waiters.length === 0) mark.due = Math.max(mark.due, notBefore)
      this.queue(debt, mark)
    }
    for (const waiter of taken.waiters) waiter.resolve()
  }

  failed(debt: Debt, due: Millis): void {
    debt.failures++
    this.putBack(debt, due)
  }

  /** Requeues a key that was not uploaded. Without `due`, it keeps its previous due time. */
  putBack(debt: Debt, due?: Millis): void {
    const { taken, mark } = debt
    if (taken === undefined) return
    debt.taken = undefined
    debt.mark = taken
    taken.due = due ?? taken.due
    if (mark !== undefined) {
      const stamp = this.leave(mark)
      const group = this.groups.get(groupOf(taken)) as Group
      group.stamp = Math.min(group.stamp, stamp)
      taken.waiters.push(...mark.waiters)
    }
    this.queue(debt, taken)
  }

  /** Rejects all waiters, because nothing more will be uploaded. */
  abandon(error: Error): void {
    for (const { taken, mark } of this.debts.values())
      for (const waiter of [...(taken?.waiters ?? []), ...(mark?.waiters ?? [])]) waiter.reject(error)
  }
}

function groupOf({ since }: Mark): number {
  return Math.floor(since / groupMs)
}

// The replicator's clock, timeouts and backoff.

export interface ReplicatorClock {
  /** The monotonic clock. */
  now(): Millis
  /** The wall clock, which can jump by any amount in either direction. */
  wall(): Millis
  /** The timer does not keep the process running. */
  after(ms: Millis, run: () => void): { cancel(): void }
}

/**
 * Returns a delay that doubles with each failure, up to `msMax`. It has jitter, so that hosts that fail
 * together do not retry together.
 */
export function backOff(failures: number, msMin: Millis, msMax: Millis, random: () => number): Millis {
  return Math.min(msMax, msMin * 2 ** Math.min(failures, 30)) * (0.5 + random() / 2)
}

/** How long the home may take to respond. */
export const answerMsMax: Millis = 5_000

/** Rejects if the call does not complete in time. A late response is ignored. */
export function answered<T>(
  clock: ReplicatorClock,
  what: string,
  call: () => Promise<T>,
  ms: Millis = answerMsMax,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const timer = clock.after(ms, () =>
      reject(new Error(`the home has not answered ${what} within ${ms} ms`)),
    )
    call().then(
      (value) => {
        timer.cancel()
        resolve(value)
      },
      (error: unknown) => {
        timer.cancel()
        reject(error)
      },
    )
  })
}

/** Sleeps that all end immediately when the replicator is closed. */
export class Pauses {
  isOver = false
  private readonly clock: ReplicatorClock
  private readonly open = new Set<() => void>()

  constructor(clock: ReplicatorClock) {
    this.clock = clock
  }

  for(ms: Millis): Promise<void> {
    if (this.isOver) return Promise.resolve()
    return new Promise((resolve) => {
      const end = () => {
        timer.cancel()
        this.open.delete(end)
        resolve()
      }
      const timer = this.clock.after(ms, end)
      this.open.add(end)
    })
  }

  end(): void {
    this.isOver = true
    for (const end of this.open) end()
  }
}
