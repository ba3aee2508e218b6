// Keeps one thread's changes of a cache's key in call order. A change that cannot end at once occupies its
// key, and later ones wait. Of those, only the last `set` and the last `delete` are applied. The others share
// their outcome, so a hot key does not cost a round trip per call.
//
// Invariant: a key has at most one change in progress. Leases, tiers, retries and a change of holder
// therefore cannot reorder its changes. Only a slow call of a tier is passed, because it may be waiting for a
// later change.

import { AsyncResource } from 'node:async_hooks'
import { getOrInsert } from '../../../base/maps.js'
import type { Millis } from '../../../base/units.js'
import { within } from '../../../runtime/threads/within.js'
import type { ClusterCore } from '../../cluster/core.js'
import type { WriteQueues } from '../../requests/write-queue.js'
import { type ChangeDeadline, fenceMsMax } from './change-deadline.js'

/** A delete gives whether its key existed. */
export type Applied = boolean | undefined | Promise<boolean | undefined>

/** How long a call of a tier holds up the changes and invalidations that follow it. */
export const tierTurnMsMax: Millis = 1_000

/** The turn of a change in a cache with a tier. */
export interface TierTurn {
  /** Set by the change while it waits for the tier. */
  isInTier: boolean
  /** Set by the queue to the change that has passed this one. It never rejects. */
  passedBy?: Promise<unknown>
}

export interface KeyChange {
  readonly isDelete: boolean
  readonly deadline: ChangeDeadline
  readonly turn?: TierTurn | undefined
  apply(): Applied
}

interface Caller {
  readonly deadline: ChangeDeadline
  /** Whether the call before this one was a `set`. */
  readonly followsSet: boolean
  readonly outcome: Promise<boolean | undefined>
  readonly resolve: (existed: boolean | undefined) => void
  readonly reject: (error: unknown) => void
  isTimed?: boolean
}

/** A change that waits, with the calls that it has superseded. Its own call is the last. */
interface Step {
  readonly change: KeyChange
  readonly callers: Caller[]
  /** A tier runs in the asynchronous context of the call. */
  readonly context: AsyncResource
}

/** The changes of a key that is occupied. */
interface Line {
  /** At most a `set` and a `delete`, in call order. Both are kept, because a tier may support only one. */
  readonly steps: Step[]
  endsWithSet: boolean
}

export class ChangeQueue {
  /** Counts the invalidations that this thread has called while a change was in progress. */
  invalidations = 0
  /** The steps that wait behind each change in progress, by cache and key. */
  private readonly waiting = new Map<string, Line>()
  /** The count of `invalidations` at which each slot was last raised. */
  private readonly raisedAt = new Map<number, number>()

  /** Applies the change when its turn comes. `text` is the stored key. */
  run(cache: string, text: string, change: KeyChange): Applied {
    const line = this.waiting.size === 0 ? undefined : this.waiting.get(`${cache}\0${text}`)
    if (line !== undefined) return enqueue(line, change)
    const applied = change.apply()
    if (applied instanceof Promise) void this.occupy(`${cache}\0${text}`, change, applied)
    return applied
  }

  /** Whether a change of the key is in progress. */
  has(cache: string, text: string): boolean {
    return this.waiting.has(`${cache}\0${text}`)
  }

  /** The steps that are waiting form a round, which later calls cannot join, or one kind could starve. */
  private async occupy(key: string, first: KeyChange, applied: Promise<unknown>): Promise<void> {
    const steps: Step[] = []
    let round: Step[] = []
    this.waiting.set(key, { steps, endsWithSet: !first.isDelete })
    const hasNext = () => round.length + steps.length > 0
    for (let [change, ended] = [first, applied.then(yes, no)]; ; ) {
      const { turn, deadline } = change
      const isSuccess = await (turn === undefined ? ended : untilPassable(turn, ended, hasNext))
      if (!hasNext()) break
      const isMoving = isSuccess === true && !deadline.hasGivenUp
      if (round.length === 0) round = steps.splice(0)
      for (const step of round) advance(step, deadline, isMoving)
      const step = round.shift() as Step
      ended = start(step).then(yes, no)
      if (turn !== undefined && isSuccess === undefined) turn.passedBy = ended
      change = step.change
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

/** Resolves like `ended`, or to undefined if a step may pass the change. */
async function untilPassable(
  turn: TierTurn,
  ended: Promise<boolean>,
  hasNext: () => boolean,
): Promise<boolean | undefined> {
  for (;;) {
    const isSuccess = await within(ended, { ms: tierTurnMsMax })
    if (isSuccess !== undefined || (turn.isInTier && hasNext())) return isSuccess
  }
}

function enqueue(line: Line, change: KeyChange): Promise<boolean | undefined> {
  const { steps, endsWithSet: followsSet } = line
  const at = steps.findIndex((step) => step.change.isDelete === change.isDelete)
  const callers = at < 0 ? [] : (steps.splice(at, 1)[0] as Step).callers
  line.endsWithSet = !change.isDelete
  steps.push({ change, callers, context: new AsyncResource('ringspun:cache-change') })
  let settlers: Pick<Caller, 'resolve' | 'reject'> | undefined
  const outcome = new Promise<boolean | undefined>((resolve, reject) => {
    settlers = { resolve, reject }
  })
  callers.push({
    deadline: change.deadline,
    followsSet,
    outcome,
    ...(settlers as NonNullable<typeof settlers>),
  })
  return outcome
}

/**
 * Updates the deadlines of a step's calls when a change before it has ended. A superseded call has an earlier
 * deadline than the change that is applied, and so needs its own timer, unless an elastic one has just moved.
 */
function advance({ change, callers }: Step, previous: ChangeDeadline, isMoving: boolean): void {
  for (const caller of callers) {
    const { deadline } = caller
    if (change.turn !== undefined) deadline.restart()
    else {
      deadline.follow(previous, isMoving)
      if (deadline === change.deadline || caller.isTimed || (isMoving && deadline.isElastic)) continue
      caller.isTimed = true
      deadline.wait(caller.outcome, 'the store', { extraMs: fenceMsMax }).catch(caller.reject)
    }
  }
}

function start({ change, callers, context }: Step): Promise<unknown> {
  const applied = context.runInAsyncScope(async () => change.apply())
  // If deletes share one write, each follows a change of this thread, which tells whether the key existed.
  for (const { followsSet, resolve, reject } of callers)
    applied.then((existed) => resolve(callers.length === 1 ? existed : followsSet), reject)
  return applied
}
