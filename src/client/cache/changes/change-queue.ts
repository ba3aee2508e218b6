// Keeps one thread's changes of a cache's key in call order. A change that cannot end at once occupies its
// key, and later ones wait. Of those, only the last `delete` and the last `set` after it are applied. The
// others share their outcome, so a hot key does not cost a round trip per call.
//
// Invariant: a key has at most one change in progress. Leases, tiers, retries and a change of holder
// therefore cannot reorder its changes.

import { getOrInsert } from '../../../base/maps.js'
import { now } from '../../../runtime/threads/clock.js'
import type { ClusterCore } from '../../cluster/core.js'
import type { WriteQueues } from '../../requests/write-queue.js'
import { type ChangeDeadline, fenceMsMax } from './change-deadline.js'

/** A delete gives whether its key existed. */
export type Applied = boolean | undefined | Promise<boolean | undefined>

export interface KeyChange {
  readonly isDelete: boolean
  readonly deadline: ChangeDeadline
  apply(): Applied
}

interface Caller {
  readonly deadline: ChangeDeadline
  /** Whether the key existed, if that follows from the change before this one, which was not applied. */
  readonly existed: boolean | undefined
  readonly settle: (outcome: Promise<boolean | undefined>) => void
}

/** A change that waits, with the calls that it has superseded. Its own call is the last. */
interface Step {
  readonly change: KeyChange
  readonly callers: Caller[]
}

export class ChangeQueue {
  /** Counts the invalidations that this thread has called while a change was in progress. */
  invalidations = 0
  /** The steps that wait behind each change in progress, by cache and key. */
  private readonly waiting = new Map<string, Step[]>()
  /** The count of `invalidations` at which each slot was last raised. */
  private readonly raisedAt = new Map<number, number>()

  /** Applies the change when its turn comes. `text` is the stored key. */
  run(cache: string, text: string, change: KeyChange): Applied {
    const steps = this.waiting.size === 0 ? undefined : this.waiting.get(`${cache}\0${text}`)
    if (steps !== undefined) return enqueue(steps, change)
    const applied = change.apply()
    if (applied instanceof Promise) void this.occupy(`${cache}\0${text}`, change, applied)
    return applied
  }

  /** Whether a change of the key is in progress. */
  has(cache: string, text: string): boolean {
    return this.waiting.has(`${cache}\0${text}`)
  }

  private async occupy(key: string, first: KeyChange, applied: Promise<unknown>): Promise<void> {
    const steps: Step[] = []
    this.waiting.set(key, steps)
    for (let [{ deadline }, running] = [first, applied]; ; ) {
      const isMoving = (await running.then(yes, no)) && now() < deadline.endsAt
      const step = steps.shift()
      if (step === undefined) break
      deadline = step.change.deadline
      running = start(step, isMoving)
    }
    this.waiting.delete(key)
    if (this.waiting.size === 0 && this.raisedAt.size > 0) this.raisedAt.clear()
  }

  /**
   * Call this when this thread invalidates the slots, which a `set` that it called earlier must not outlive.
   */
  noteInvalidation(slots: readonly number[]): void {
    if (this.waiting.size === 0) return
    this.invalidations++
    for (const slot of slots) this.raisedAt.set(slot, this.invalidations)
  }

  /** Whether this thread has invalidated any of the slots since `invalidations` had the given value. */
  hasInvalidated(slots: readonly number[], since: number): boolean {
    return slots.some((slot) => (this.raisedAt.get(slot) ?? 0) > since)
  }
}

/** A thread's handles share the queues of their writes, and pass them on to the next holder. */
const queues = new WeakMap<WriteQueues, ChangeQueue>()

export function changeQueueOf({ current }: ClusterCore): ChangeQueue {
  return getOrInsert(queues, current.requests.writes, () => new ChangeQueue())
}

const yes = () => true
const no = () => false

/** The waiting steps are at most a delete and then a set. A tier may support only one of the two. */
function enqueue(steps: Step[], change: KeyChange): Promise<boolean | undefined> {
  const last = steps.at(-1)
  const superseded = change.isDelete || last?.change.isDelete === false ? takeCallers(steps, change) : []
  return new Promise((settle) => {
    superseded.push({ deadline: change.deadline, existed: last && !last.change.isDelete, settle })
    steps.push({ change, callers: superseded })
  })
}

/** Removes the steps that the change supersedes, and returns their calls. */
function takeCallers(steps: Step[], { isDelete }: KeyChange): Caller[] {
  const [{ callers } = { callers: [] as Caller[] }, next] = steps.splice(isDelete ? 0 : -1)
  for (const caller of next?.callers ?? []) callers.push(caller)
  return callers
}

/** `isMoving` is true if the change before this step has succeeded in time. */
function start({ change, callers }: Step, isMoving: boolean): Promise<unknown> {
  for (const { deadline } of callers) {
    if (isMoving) deadline.noteProgress()
    else deadline.noteDelay()
  }
  const applied = (async () => change.apply())()
  for (const { deadline, existed, settle } of callers) {
    const endsInTime = deadline === change.deadline || (isMoving && deadline.isElastic)
    const outcome = endsInTime ? applied : deadline.wait(applied, 'the store', { extraMs: fenceMsMax })
    settle(outcome.then((found) => existed ?? found))
  }
  return applied
}
