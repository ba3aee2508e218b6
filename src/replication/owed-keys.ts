// The keys of which this host has something that the home may lack, and when each is to be carried.
//
// Invariants: one carrying of a key is under way at a time. What is written meanwhile is owed anew. `leastStamp` is at most the stamp of
// each version that is owed.

import { Heap } from '../base/heap.js'
import type { Millis } from '../base/units.js'
import type { Stamp } from '../core/versions/object.js'
import type { HomedKey } from './home.js'

/** Of further keys only the stamp is noted, and a walk finds them later (walks.ts). */
export const owedKeysMax = 262_144
/** Keys that became owed in the same span of time share one least stamp. */
const groupMs: Millis = 10_000

interface Waiter {
  resolve(): void
  reject(error: Error): void
}

interface Owing {
  /** The least stamp that the home may lack. */
  readonly stamp: Stamp
  readonly due: Millis
  /** The home probably has an entry that is not known here. */
  readonly mustAsk?: boolean
  /** Is told when the home has all that this host holds now. */
  readonly waiter?: Waiter
}

interface Group {
  keys: number
  stamp: Stamp
}

/** Something that is owed since one moment. */
interface Mark {
  readonly since: Millis
  due: Millis
  readonly waiters: Waiter[]
}

export interface Debt {
  readonly key: HomedKey
  mustAsk: boolean
  /** Tries that have failed since the last success. */
  failures: number
  /** Is being carried. */
  taken: Mark | undefined
  /** Is to be carried. */
  mark: Mark | undefined
}

interface Place {
  readonly due: Millis
  readonly number: number
  readonly debt: Debt
}

export class OwedKeys {
  /** The oldest first. */
  private readonly debts = new Map<HomedKey, Debt>()
  private readonly groups = new Map<number, Group>()
  private readonly line = new Heap<Place>((a, b) => a.due < b.due || (a.due === b.due && a.number < b.number))
  private lastNumber = 0
  private readonly whenOwed: () => void
  private readonly whenFull: (stamp: Stamp) => void

  /** `whenFull`: there is no room for a further key, of which the home may lack versions from `stamp` on. */
  constructor(whenOwed: () => void, whenFull: (stamp: Stamp) => void) {
    this.whenOwed = whenOwed
    this.whenFull = whenFull
  }

  get size(): number {
    return this.debts.size
  }

  /** When the oldest debt was made. */
  get since(): Millis | undefined {
    for (const { taken, mark } of this.debts.values()) return (taken ?? mark)?.since
    return undefined
  }

  /** Infinity when nothing is owed. */
  get leastStamp(): Stamp {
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

  /** What is owed of the key, if anything, is due at this time at the latest. */
  hasten(key: HomedKey, due: Millis): void {
    const debt = this.debts.get(key)
    if (debt?.mark === undefined || debt.mark.due <= due) return
    debt.mark.due = due
    if (debt.taken !== undefined) return
    this.queue(debt, debt.mark)
    this.whenOwed()
  }

  private join(mark: Mark, stamp: Stamp): void {
    const group = this.groups.get(groupOf(mark))
    if (group === undefined) {
      this.groups.set(groupOf(mark), { keys: 1, stamp })
      return
    }
    group.keys++
    group.stamp = Math.min(group.stamp, stamp)
  }

  /** Returns the least stamp that the mark may stand for. */
  private leave(mark: Mark): Stamp {
    const group = this.groups.get(groupOf(mark)) as Group
    if (--group.keys === 0) this.groups.delete(groupOf(mark))
    return group.stamp
  }

  private queue(debt: Debt, { due }: Mark): void {
    this.line.push({ due, number: ++this.lastNumber, debt })
  }

  /** The next debt that is due. It is under way until `paid`, `failed` or `putBack` is called. */
  take(now: Millis): Debt | undefined {
    for (;;) {
      const place = this.line.peek()
      if (place === undefined || place.due > now) return undefined
      this.line.pop()
      const { debt, due } = place
      // The debt is under way, was paid, or has another place in the line.
      if (debt.taken !== undefined || debt.mark?.due !== due) continue
      debt.taken = debt.mark
      debt.mark = undefined
      return debt
    }
  }

  /** The home has what this host held when the debt was taken. What is owed since then waits until `notBefore`. */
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

  /** The debt was not carried. Without `due` it is due as before. */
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

  /** Nothing more will be carried. */
  abandon(error: Error): void {
    for (const { taken, mark } of this.debts.values())
      for (const waiter of [...(taken?.waiters ?? []), ...(mark?.waiters ?? [])]) waiter.reject(error)
  }
}

function groupOf({ since }: Mark): number {
  return Math.floor(since / groupMs)
}

// How the carrier waits: for answers that may never come, and between tries.

export interface CarrierClock {
  /** Only goes forward. */
  now(): Millis
  /** Can be set, by any time and in both directions. */
  wall(): Millis
  /** The timer does not keep the process running. */
  after(ms: Millis, run: () => void): { cancel(): void }
}

/** Doubles with each failure, up to `msMax`. A part is random, so that hosts that fail together do not try again together. */
export function backOff(failures: number, msMin: Millis, msMax: Millis, random: () => number): Millis {
  return Math.min(msMax, msMin * 2 ** Math.min(failures, 30)) * (0.5 + random() / 2)
}

/** How long the home may take for an answer. */
export const answerMsMax: Millis = 5_000

/** Rejects when there is no answer in time. A later answer has no effect. */
export function answered<T>(
  clock: CarrierClock,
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

/** Pauses that all end at once when the carrier is closed. */
export class Pauses {
  isOver = false
  private readonly clock: CarrierClock
  private readonly open = new Set<() => void>()

  constructor(clock: CarrierClock) {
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
