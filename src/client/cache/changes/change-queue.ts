// Keeps one thread's changes of a cache's key in call order. A change that cannot end at once occupies its
// key, and later ones wait. Those that repeat each other are combined, so a hot key does not cost a round
// trip per call.
//
// Invariant: a key has at most one change in progress. Leases, tiers, retries and a change of holder
// therefore cannot reorder its changes.

import { AsyncResource } from 'node:async_hooks'
import { now } from '../../../runtime/threads/clock.js'
import type { ClusterCore } from '../../cluster/core.js'
import type { CallDeadline } from '../../requests/window/deadline.js'
import { Line } from '../../requests/window/line.js'
import type { WriteQueues } from '../../requests/write-queue.js'
import { fenceMsMax, waitFor } from './change-waits.js'

/** A delete gives whether its key existed. */
export type Applied = boolean | undefined | Promise<boolean | undefined>

export interface KeyChange {
  readonly isDelete: boolean
  readonly deadline: CallDeadline
  apply(turn: KeyTurn): Applied
  /** Called when the change has ended, or a later one has taken its place. */
  readonly onDone?: (() => void) | undefined
}

interface Caller {
  readonly deadline: CallDeadline
  /** True for a delete that directly follows another one, and so finds nothing. */
  readonly isRepeat: boolean
  readonly outcome: Promise<boolean | undefined>
  readonly resolve: (existed: boolean | undefined) => void
  readonly reject: (error: unknown) => void
  isTimed?: boolean
}

type Settlers = Pick<Caller, 'resolve' | 'reject'>

/** A change that waits, with the calls whose place it has taken. Its own call is the last. */
interface Step {
  change: KeyChange
  readonly callers: Caller[]
  /** A tier runs in the asynchronous context of the call. */
  context: AsyncResource
}

/** The changes of a key that is occupied. */
class ChangeLine extends Line {
  /** They alternate between the two kinds, because a tier may support only one. There are at most four. */
  readonly steps: Step[] = []
  turn: KeyTurn | undefined

  constructor(readonly key: string) {
    super()
  }

  get deadlines(): CallDeadline[] {
    return this.steps.flatMap(({ callers }) => callers.map(({ deadline }) => deadline))
  }
}

/** The time during which a change is in progress. */
export class KeyTurn {
  line: ChangeLine | undefined
  isInTier = false

  constructor(readonly deadlines: readonly CallDeadline[]) {}

  get isLate(): boolean {
    return !this.isInTier && this.deadlines.every((deadline) => now() >= deadline.endsAt(now()))
  }

  /** Waits for a call of the tier. That time counts neither for this change nor for those behind it. */
  inTier(call: Promise<void>): Promise<void> {
    this.setInTier(true)
    return call.finally(() => this.setInTier(false))
  }

  setInTier(isInTier: boolean): void {
    if (isInTier === this.isInTier) return
    this.isInTier = isInTier
    for (const deadline of this.deadlines.concat(this.line?.deadlines ?? []))
      if (isInTier) deadline.suspend(now())
      else deadline.resume(now())
  }
}

/** How the previous change of a key has ended. */
type Ending = 'applied' | 'failed'

export class ChangeQueue {
  /** Counts the invalidations that this thread has called while a change was in progress. */
  invalidations = 0
  /** The line of each change in progress, by cache and key. */
  private readonly lines = new Map<string, ChangeLine>()
  /** The count of `invalidations` at which each slot was last raised. */
  private readonly raisedAt = new Map<number, number>()

  /** Applies the change when its turn comes. `text` is the stored key. */
  run(cache: string, text: string, change: KeyChange): Applied {
    const line = this.lines.size === 0 ? undefined : this.lines.get(`${cache}\0${text}`)
    if (line !== undefined) return enqueue(line, change)
    const turn = new KeyTurn([change.deadline])
    const applied = change.apply(turn)
    if (!(applied instanceof Promise)) return applied
    const occupied = new ChangeLine(`${cache}\0${text}`)
    this.lines.set(occupied.key, occupied)
    change.deadline.line = occupied
    this.hold(occupied, change, turn, applied)
    return applied
  }

  /** Whether a change of the key is in progress. */
  has(cache: string, text: string): boolean {
    return this.lines.has(`${cache}\0${text}`)
  }

  /** Starts the key's next change when this one has ended. */
  private hold(line: ChangeLine, change: KeyChange, turn: KeyTurn, applied: Promise<unknown>): void {
    line.turn = turn
    turn.line = line
    const end = (ending: Ending) => {
      change.deadline.end(ending === 'applied')
      change.onDone?.()
      this.startNext(line, ending)
    }
    applied.then(
      () => end('applied'),
      () => end('failed'),
    )
  }

  private startNext(line: ChangeLine, previous: Ending): void {
    if (line.steps.length === 0) {
      this.lines.delete(line.key)
      if (this.lines.size === 0 && this.raisedAt.size > 0) this.raisedAt.clear()
      return
    }
    const hasMoved = line.turn?.deadlines.at(-1)?.outcome === 'succeeded'
    for (const { callers } of line.steps)
      for (const caller of callers) if (!hasMoved || caller.deadline.kind !== 'elastic') keepDeadline(caller)
    const step = line.steps.shift() as Step
    const turn = new KeyTurn(step.callers.map(({ deadline }) => deadline))
    this.hold(line, step.change, turn, start(step, turn, previous))
  }

  /**
   * Call this when this thread invalidates the slots, which a `set` that it called earlier must not outlive.
   */
  noteInvalidation(slots: readonly number[]): void {
    if (this.lines.size === 0) return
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
  return queues.getOrInsertComputed(current.requests.writes, () => new ChangeQueue())
}

/**
 * A change takes the place of a previous one of its kind. A `set` and a `delete` together take that of a
 * previous such pair. Both deletes then report whether the later value existed.
 */
function enqueue(line: ChangeLine, change: KeyChange): Promise<boolean | undefined> {
  const { steps, turn } = line
  const { deadline, isDelete } = change
  const context = new AsyncResource('ringspun:cache-change')
  const isRepeat = steps.at(-1)?.change.isDelete === isDelete
  let settlers: Settlers | undefined
  const outcome = new Promise<boolean | undefined>((resolve, reject) => {
    settlers = { resolve, reject }
  })
  deadline.line = line
  if (turn?.isInTier) deadline.suspend(now())
  const caller = { deadline, isRepeat, outcome, ...(settlers as Settlers) }
  // In the holder, the change in progress may be a later one of another client.
  if (deadline.earliestEnd < (turn?.deadlines.at(-1)?.earliestEnd ?? 0)) keepDeadline(caller)
  steps.push({ change, context, callers: [caller] })
  const count = isRepeat ? 1 : isDelete && steps.length >= 4 ? 2 : 0
  for (const [at, later] of steps.splice(steps.length - count).entries()) {
    const earlier = steps.at(at - count) as Step
    earlier.change.onDone?.()
    earlier.change = later.change
    earlier.context = later.context
    for (const caller of later.callers) earlier.callers.push(caller)
  }
  return outcome
}

/**
 * Ends a waiting call at its deadline. That is unnecessary while the change in progress ends no later. The
 * call's own change is still applied in its turn, so that it removes the old value.
 */
function keepDeadline(caller: Caller): void {
  if (caller.isTimed) return
  caller.isTimed = true
  const { deadline, outcome, reject } = caller
  waitFor(deadline, outcome, 'the store', { extraMs: fenceMsMax, isPassive: true }).catch(reject)
}

function start({ change, callers, context }: Step, turn: KeyTurn, previous: Ending): Promise<unknown> {
  const applied = context.runInAsyncScope(async () => change.apply(turn))
  for (const [at, { isRepeat, resolve, reject }] of callers.entries()) {
    // If the sets between several deletes have failed, only the first delete can have found a value.
    const findsNothing = isRepeat || (at > 0 && previous === 'failed')
    const resultOf = (existed: boolean | undefined) =>
      change.isDelete ? !findsNothing && existed === true : undefined
    applied.then((existed) => resolve(resultOf(existed)), reject)
  }
  return applied
}
