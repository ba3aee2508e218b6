// A node's part in the cleanup at a graceful shutdown (cleanup.ts). It lets the usual background tasks and
// the reaper run at full speed, for a limited time.
//
// Invariant: a sealed node never stores another object or hint, because its actors receive only the messages
// of reaping. That replaces the reaper's waits for copies in flight.

import { hasNoHints } from '../../actors/hinted-handoff/state.js'
import { continueFinalRound, startFinalRound } from '../../actors/reaper/reaper.js'
import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import type { Envelope, Message } from '../../core/protocol/envelope.js'
import type { NodeActors } from '../node-actors.js'
import type { NodePorts } from '../ports.js'
import type { StorageEngine } from '../storage-engine.js'
import type { NodeTurn } from '../turn.js'
import type { CleanupStep } from './cleanup.js'
import { Overdue } from './overdue.js'

/** Hints that take longer than this may not be deliverable at all. */
const settleMsMax: Millis = 2_000
/** How long votes may still arrive after the time is up. */
const graceMs: Millis = 100
const pollMs: Millis = 5

const acceptedWhenSealed: ReadonlySet<Message['type']> = new Set([
  'request-reap-vote',
  'reap-voted',
  'reap',
  'probe',
])

interface CleanupParts {
  readonly engine: StorageEngine
  readonly actors: NodeActors
  readonly turn: NodeTurn
  readonly isCatchingUp: () => boolean
}

/** Called in each turn. Returns the step's result, or undefined while the step continues. */
type Progress = (hasTime: boolean) => boolean | undefined

interface RunningStep {
  readonly step: CleanupStep
  readonly isCancelled: () => boolean
  readonly done: (result: boolean) => void
  progress?: Progress
}

export class NodeCleanup {
  isSealed = false
  private running: RunningStep | undefined
  private deadline: Millis = 0
  private readonly overdue: Overdue

  constructor(
    private readonly ports: NodePorts,
    private readonly parts: CleanupParts,
  ) {
    this.overdue = new Overdue(ports)
  }

  /** Starts a step in the next turn. Only `seal` ignores the deadline, as every shutdown needs its flush. */
  run(
    step: CleanupStep,
    deadline: Millis,
    isCancelled: () => boolean,
    done: (result: boolean) => void,
  ): void {
    this.deadline = deadline
    this.running = { step, isCancelled, done }
    this.ports.wake()
  }

  /** True if the dispatcher must drop this envelope. */
  blocks({ to, message }: Envelope): boolean {
    if (!this.isSealed || acceptedWhenSealed.has(message.type)) return false
    return to.kind !== 'reaper' || message.type !== 'rows-read'
  }

  nextDue(): Millis | undefined {
    return this.running && this.parts.turn.now + pollMs
  }

  pump(): void {
    const { running } = this
    if (running === undefined) return
    const { engine, turn } = this.parts
    let result: boolean | undefined = false
    if (!engine.journal.isEnding) {
      running.progress ??= this[running.step]()
      if (running.isCancelled()) this.deadline = Math.min(this.deadline, turn.now)
      result = running.progress(turn.now < this.deadline)
    }
    if (result === undefined) return
    this.running = undefined
    running.done(result)
  }

  /** Objects that died by this time are overdue, even if the clock of this run is wrong. */
  private get diedBy(): Millis {
    const { confirmedWall, reapAfterMs } = this.parts.turn
    return confirmedWall - reapAfterMs
  }

  private sweep(): Progress {
    const { engine, turn, actors } = this.parts
    const { drops, rowCensus, warming, cacheDisk } = engine
    cacheDisk?.prepareToClose()
    warming.isOver = true
    const reaps = turn.reapAfterMs > 0 && turn.uptimeMs < limits.shortRunMsMax
    const sweeps = drops.isPending(turn.now) && this.overdue.hasClearedObjects()
    let isSampling = false
    let isOverdue: boolean | undefined
    return (hasTime) => {
      if (!hasTime) return false
      if ((sweeps && drops.isPending(turn.now)) || (reaps && rowCensus.isPending(turn.now)))
        return void this.runAtFullSpeed()
      if (cacheDisk?.isPending) return undefined
      if (!reaps) return false
      if (!isSampling) {
        isSampling = true
        this.overdue.sample(actors.reaper.ring, this.diedBy, (found) => {
          isOverdue = found
        })
      }
      return isOverdue
    }
  }

  private runAtFullSpeed(): void {
    const { admission, drops } = this.parts.engine
    admission.liftLimit()
    drops.runAtFullSpeed()
  }

  private settle(): Progress {
    const { actors, turn, isCatchingUp } = this.parts
    const until = turn.now + settleMsMax
    this.runAtFullSpeed()
    return (hasTime) => {
      if (!hasTime) return false
      if (this.isFreeOfHints() && !isCatchingUp()) return true
      return actors.hintedHandoff.paused.size > 0 || turn.now >= until ? false : undefined
    }
  }

  /** A node fsyncs the deletion of its earlier hints before it votes. */
  isFreeOfHints(): boolean {
    return hasNoHints(this.parts.actors.hintedHandoff)
  }

  private seal(): Progress {
    const { engine } = this.parts
    let isFlushed = false
    this.isSealed = true
    engine.journal.flushAll(() => {
      isFlushed = true
    })
    return () => (isFlushed ? this.isFreeOfHints() : undefined)
  }

  private reap(): Progress {
    const { turn, actors } = this.parts
    const { reaper } = actors
    const { diedBy } = this
    startFinalRound(reaper, this.overdue.partitions(reaper.ring, diedBy), diedBy, turn)
    return (hasTime) => {
      turn.self = reaper.self
      if (!continueFinalRound(reaper, hasTime, turn)) return hasTime
      return turn.now < this.deadline + graceMs ? undefined : false
    }
  }
}
