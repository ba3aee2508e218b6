// Executes the events of a run when they are due, and records how long each of them affected the cluster.
//
// Invariant: once the measurement has stopped, no node stays isolated or is kept down, and no holder stays
// stalled, so that every write can be read back.

import { sleep } from '../../base/retry.js'
import type { Millis, NodeId } from '../../base/units.js'
import { clearTimeout, now, setTimeout, threadClock } from '../../runtime/threads/clock.js'
import type { Recovery } from './event-phases.js'
import { type Action, affectsHolder, changesMembership, isDisruptive, type LoadEvent } from './events.js'
import type { EventReport } from './report.js'
import type { Target } from './targets/connection.js'

/** How long a run waits after its measurement for the cluster to recover from the events. */
export const recoveryMsMax: Millis = 30_000
const pollMs: Millis = 50

export class EventTimers {
  private readonly report: EventReport[] = []
  private readonly timers: NodeJS.Timeout[] = []
  private readonly open: Promise<void>[] = []
  private lastChange: Promise<void> = Promise.resolve()
  /** The isolations in force, each with its node. */
  private readonly isolations = new Map<LoadEvent, NodeId>()
  /** The time until which each killed node is kept down. */
  private readonly downUntil = new Map<NodeId, Millis>()
  /** The events that have failed, or from which the target has recovered. */
  private readonly over = new Set<LoadEvent>()
  /** When the latest disruptive event was due. */
  private latestMs: Millis = 0
  private hasStalledHolder = false
  private startAt: Millis = 0
  private givesUpAt: Millis = Number.POSITIVE_INFINITY

  constructor(
    private readonly events: readonly LoadEvent[],
    private readonly target: Pick<Target, 'act' | 'nodes' | 'isChanging' | 'hasHolder'>,
    private readonly onRecovery: (recovery: Recovery) => void = () => {},
  ) {}

  /** `startAt` is the start of the measurement, which must not be interrupted until `stop`. */
  start(startAt: Millis, untilMs?: Millis): void {
    this.startAt = startAt
    for (const event of this.events) {
      const { atMs, action } = event
      this.at(atMs, () => this.execute(event))
      if (action.type === 'isolate' && action.ms !== undefined)
        this.at(atMs + action.ms, () => this.endIsolation(event, atMs + (action.ms as Millis)))
    }
    if (untilMs !== undefined) this.at(untilMs, () => this.resumeHolder())
  }

  /** Cancels the events not yet due, reconnects all nodes, and lets killed nodes restart. */
  async stop(): Promise<void> {
    await this.cancel()
    await this.reconnect([...this.isolations.keys()])
    for (const [node, until] of this.downUntil) {
      // A node whose downtime is about to end could restart first, and would be killed again.
      if (until > now() + pollMs) await this.undo({ type: 'kill', node, ms: 1 }, `restart node ${node}`)
    }
    this.downUntil.clear()
  }

  /** Injects no more faults, and stops waiting for the cluster to recover. */
  giveUp(): void {
    this.givesUpAt = 0
    this.open.push(this.cancel())
  }

  private cancel(): Promise<void> {
    for (const timer of this.timers.splice(0)) clearTimeout(timer)
    return this.resumeHolder()
  }

  /** The last operations of a run cannot finish while the holder is stalled. */
  private async resumeHolder(): Promise<void> {
    if (!this.hasStalledHolder) return
    this.hasStalledHolder = false
    await this.undo({ type: 'stall-holder', ms: 0 }, 'resume holder')
  }

  /** Waits until the cluster has recovered from all events, and returns their outcomes. */
  async finish(): Promise<readonly EventReport[]> {
    this.givesUpAt = Math.min(this.givesUpAt, now() + recoveryMsMax)
    await Promise.all(this.open)
    return this.report.sort((a, b) => a.second - b.second)
  }

  private at(atMs: Millis, task: () => Promise<void>): void {
    const delay = Math.max(0, this.startAt + atMs - now())
    this.timers.push(setTimeout(() => this.open.push(task()), delay))
  }

  private async execute(event: LoadEvent): Promise<void> {
    const { atMs, action, text } = event
    const began = now()
    if (action.type === 'heal') this.isolations.clear()
    else this.latestMs = Math.max(this.latestMs, atMs)
    if (action.type === 'isolate') this.isolations.set(event, action.node)
    this.hasStalledHolder ||= action.type === 'stall-holder'
    if (action.type === 'kill' && action.ms !== undefined) this.downUntil.set(action.node, began + action.ms)
    const error = await this.inOrder(action).then(
      () => undefined,
      ({ message }: Error) => message,
    )
    const ms = now() - began
    const hasEnded = error === undefined && action.type !== 'heal' && (await this.waitForEnd(event))
    const endedAt = now()
    const downMs = action.type === 'kill' && error === undefined ? action.ms : undefined
    this.report.push({
      second: atMs / 1000,
      text,
      type: action.type,
      ms,
      lastedMs: hasEnded ? endedAt - began : undefined,
      restartSecond: downMs && (atMs + downMs) / 1000,
      recoveredSecond: hasEnded ? (endedAt - this.startAt) / 1000 : undefined,
      error,
    })
    if (isDisruptive(event) && (hasEnded || error !== undefined)) this.noteOver(event, endedAt - this.startAt)
  }

  /** The target has recovered once all events so far are over. */
  private noteOver(event: LoadEvent, atMs: Millis): void {
    const { events, over, latestMs } = this
    over.add(event)
    if (events.every((each) => over.has(each) || each.atMs > latestMs || !isDisruptive(each)))
      this.onRecovery({ eventMs: latestMs, atMs })
  }

  /** Executes an action. Membership changes run one at a time. */
  private inOrder(action: Action): Promise<void> {
    if (!changesMembership(action)) return this.target.act(action)
    const change = this.lastChange.then(() => this.target.act(action))
    this.lastChange = change.catch(() => {})
    return change
  }

  /** Returns false if the run gave up waiting, or the target did not report its state. */
  private async waitForEnd(event: LoadEvent): Promise<boolean> {
    const actedAt = now()
    try {
      while (!(await this.isOver(event, now() - actedAt))) {
        if (now() >= this.givesUpAt) return false
        await sleep(threadClock, pollMs)
      }
      return true
    } catch {
      return false
    }
  }

  private async isOver(event: LoadEvent, elapsedMs: Millis): Promise<boolean> {
    const { action } = event
    if (affectsHolder(action)) return this.target.hasHolder?.() !== false
    if (action.type === 'heal' || action.type === 'isolate') return !this.isolations.has(event)
    if (action.type === 'join' || action.type === 'leave') return !(await this.target.isChanging())
    if (action.type === 'stall' && elapsedMs >= action.ms) return true
    const status = (await this.target.nodes()).find(({ node }) => node === action.node)
    if (status === undefined) return true
    const isRunning = ['up', 'slow', 'full'].includes(status.state)
    // A stall ends early if its node is killed.
    return action.type === 'stall' ? !isRunning : isRunning && status.complete
  }

  /** The planned end of an isolation is reported as an event of its own. */
  private async endIsolation(event: LoadEvent, atMs: Millis): Promise<void> {
    const began = now()
    if (!(await this.reconnect([event]))) return
    const ms = now() - began
    this.report.push({
      second: atMs / 1000,
      text: 'heal',
      type: 'heal',
      ms,
      lastedMs: undefined,
      error: undefined,
    })
  }

  /**
   * Ends some isolations, and returns whether any was ended. A cluster can only restore all its links, so the
   * other isolations are then renewed.
   */
  private async reconnect(ended: readonly LoadEvent[]): Promise<boolean> {
    if (ended.filter((event) => this.isolations.delete(event)).length === 0) return false
    const renewed = [...new Set(this.isolations.values())]
    const [isHealed] = await Promise.all([
      this.undo({ type: 'heal' }, 'heal'),
      ...renewed.map((node) => this.undo({ type: 'isolate', node, ms: undefined }, `isolate node ${node}`)),
    ])
    return isHealed
  }

  /** Executes a step that ends a fault. It records an error, so that an unreachable server gets a report. */
  private async undo(action: Action, text: string): Promise<boolean> {
    try {
      await this.target.act(action)
      return true
    } catch (error) {
      const second = Math.round(now() - this.startAt) / 1000
      this.report.push({ second, text, ms: 0, lastedMs: undefined, error: (error as Error).message })
      return false
    }
  }
}
