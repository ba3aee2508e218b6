// Watches the running nodes through the status table, and reports nodes that are slow, that have lost hints, whose store is
// damaged or whose disk is full.

import type { Millis, NodeId } from '../../base/units.js'
import type { StatusTable } from '../shared/status-table.js'
import { now } from './clock.js'
import { type CorruptionReports, hasFullDisk } from './full-disk.js'
import type { Life, MachineEvents } from './machine-options.js'
import { Pulse, silenceMax } from './pulse.js'

/** A node that is silent for longer is worth a warning. Shorter silences are common on a busy machine, and requests avoid the node. */
const silentWarnMs = 1_000
/** At the end of a rest each node is woken. One that has not beaten after this time hangs. */
const wakeMsMax = 200
/** The cluster rests when it has had no write for so long. */
const restAfterWriteMs: Millis = 60_000
/** And no request for so long: enough to notice a node that hangs since that request. */
const restAfterRequestMs: Millis = 500
/** And every node has beaten so recently: one that hangs is noticed later during a rest. */
const restBeatMsMax: Millis = 150

/** Between two reports of lost hints of one node. */
const hintsReportEveryMs: Millis = 10_000

interface Silence {
  /** The last heartbeat before it. */
  readonly since: Millis
  /** The application was warned, and hears of its end. */
  isReported: boolean
}

function isRunning({ hasStarted, isEnding, killed }: Life): boolean {
  return hasStarted && !isEnding && killed === undefined
}

export class NodeWatch {
  private readonly status: StatusTable
  private readonly lives: ReadonlyMap<NodeId, Life>
  private readonly events: MachineEvents
  private readonly damages: CorruptionReports
  private readonly slow = new Map<NodeId, Silence>()
  /** Lost hints of each node in its present life, as reported last, and the time of that report. */
  private readonly hintsLost = new Map<NodeId, number>()
  private readonly hintsReportedAt = new Map<NodeId, Millis>()
  /** By this the opener's thread looks at the nodes. */
  readonly pulse: Pulse
  /** Since then the nodes beat at their usual pace. */
  private awakeSince = now()
  private wasResting = false
  /** The writes of all nodes, and when that number changed last. */
  private writes = 0
  private writtenAt = now()

  constructor(
    status: StatusTable,
    lives: ReadonlyMap<NodeId, Life>,
    events: MachineEvents,
    damages: CorruptionReports,
  ) {
    this.status = status
    this.lives = lives
    this.events = events
    this.damages = damages
    this.pulse = new Pulse(status, () => this.checkAll()).unref()
  }

  stop(): void {
    this.pulse.stop()
  }

  /** The node has ended, so it is not slow any more. */
  forget(node: NodeId): void {
    this.slow.delete(node)
  }

  private checkAll(): void {
    const at = now()
    this.checkRest(at)
    for (const [node, life] of this.lives) {
      if (!isRunning(life)) continue
      this.checkHints(node)
      this.damages.check(node, this.lives.keys())
      this.checkDisk(node)
      this.checkHeartbeat(node, this.status.lastBeat(node), at)
    }
  }

  private checkRest(at: Millis): void {
    const { status, wasResting } = this
    this.wasResting = status.isResting
    if (wasResting && !this.wasResting) this.awakeSince = at
    if (at > this.awakeSince + wakeMsMax) status.endWaking()
    let writes = 0
    for (const node of this.lives.keys())
      writes += status.counter(node, 'puts') + status.counter(node, 'replications')
    if (writes !== this.writes) this.writtenAt = at
    this.writes = writes
    if (this.wasResting || this.slow.size > 0 || at <= this.writtenAt + restAfterWriteMs) return
    const requestedAt = Math.max(this.awakeSince, status.greatest('requestedAt'))
    if (at <= requestedAt + restAfterRequestMs) return
    for (const [node, life] of this.lives)
      if (isRunning(life) && at > status.lastBeat(node) + restBeatMsMax) return
    status.isResting = true
    this.wasResting = true
  }

  /** Lost hints leave a write one copy short until replicas are compared. */
  private checkHints(node: NodeId): void {
    const lost = this.status.counter(node, 'hintsLost')
    const known = this.hintsLost.get(node) ?? 0
    const isDue = now() > (this.hintsReportedAt.get(node) ?? 0) + hintsReportEveryMs
    // A new life counts from 0.
    if (lost < known) this.hintsLost.set(node, lost)
    if (lost <= known || !isDue) return
    this.hintsLost.set(node, lost)
    this.hintsReportedAt.set(node, now())
    this.events.hintsLost(node, lost)
  }

  checkDisk(node: NodeId): void {
    if (!hasFullDisk(this.status, node) || this.status.state(node) === 'full') return
    this.status.setState(node, 'full')
    this.events.full(node)
  }

  private checkHeartbeat(node: NodeId, lastBeat: Millis, at: Millis): void {
    const silentMs = at - lastBeat
    const slowMs = silenceMax(this.status)
    let silence = this.slow.get(node)
    if (silentMs <= slowMs) {
      if (silence === undefined) return
      this.slow.delete(node)
      this.events.responsive(node)
      if (silence.isReported) this.events.returned(node, lastBeat - silence.since)
      return
    }
    if (silence === undefined) {
      if (at <= this.awakeSince + wakeMsMax) return
      silence = { since: lastBeat, isReported: false }
      this.slow.set(node, silence)
      this.events.slow(node, silentMs)
    }
    if (silentMs >= Math.max(silentWarnMs, slowMs) && !silence.isReported) {
      silence.isReported = true
      this.events.silent(node, silentMs)
    }
  }
}
