// Executes the events of a run when they are due, and records their outcomes.
//
// Invariant: nodes are isolated only while their target is being measured. If targets take turns, an
// unfinished isolation resumes in the next turn.

import type { Millis, NodeId } from '../../base/units.js'
import { clearTimeout, now, setTimeout } from '../../runtime/threads/clock.js'
import type { Part } from './client-settings.js'
import type { Action, LoadEvent } from './events.js'
import type { EventReport } from './report.js'

export class EventTimers {
  private readonly report: EventReport[] = []
  private readonly events: readonly LoadEvent[]
  private timers: NodeJS.Timeout[] = []
  private readonly open = new Set<Promise<void>>()
  private lastChange: Promise<void> = Promise.resolve()
  private isIsolated = false
  private startAt: Millis = 0

  constructor(
    events: readonly LoadEvent[],
    private readonly act: (action: Action) => Promise<void>,
  ) {
    this.events = timelineOf(events)
  }

  start({ startAt, fromMs, untilMs }: Part): void {
    this.startAt = startAt
    for (const node of isolatedAt(this.events, fromMs)) {
      const action: Action = { type: 'isolate', node, ms: undefined }
      const again: LoadEvent = { atMs: fromMs, action, text: `isolate node ${node} again` }
      this.after(startAt + fromMs - now(), () => this.execute(again))
    }
    for (const event of this.events) {
      if (event.atMs < fromMs || event.atMs >= untilMs) continue
      this.after(startAt + event.atMs - now(), () => this.execute(event))
    }
  }

  /** Cancels the events not yet due, and reconnects all nodes so that every write can be read back. */
  async stop(): Promise<void> {
    for (const timer of this.timers) clearTimeout(timer)
    this.timers = []
    if (!this.isIsolated) return
    this.isIsolated = false
    // An unreachable server must not prevent the report.
    await this.act({ type: 'heal' }).catch((error: Error) => {
      const second = Math.round(now() - this.startAt) / 1000
      this.report.push({ second, text: 'heal', ms: 0, error: error.message })
    })
  }

  /** Waits for all events to complete, and returns their outcomes. */
  async finish(): Promise<readonly EventReport[]> {
    await Promise.all(this.open)
    return this.report.sort((a, b) => a.second - b.second)
  }

  private after(ms: Millis, what: () => void): void {
    this.timers.push(setTimeout(what, Math.max(0, ms)))
  }

  /** Executes an action. Membership changes run one at a time. */
  private inOrder(action: Action): Promise<void> {
    if (action.type !== 'join' && action.type !== 'leave') return this.act(action)
    const change = this.lastChange.then(() => this.act(action))
    this.lastChange = change.catch(() => {})
    return change
  }

  private execute({ atMs, action, text }: LoadEvent): void {
    if (action.type === 'heal') this.isIsolated = false
    if (action.type === 'isolate') this.isIsolated = true
    const began = now()
    const note = (error: string | undefined) =>
      void this.report.push({ second: atMs / 1000, text, ms: now() - began, error })
    const done = this.inOrder(action).then(
      () => note(undefined),
      (error: Error) => note(error.message),
    )
    this.open.add(done)
    done.finally(() => this.open.delete(done))
  }
}

/** Returns all events in time order, with a heal event added at the end of each timed isolation. */
function timelineOf(events: readonly LoadEvent[]): readonly LoadEvent[] {
  const heals = events.flatMap(({ atMs, action }): LoadEvent[] =>
    action.type === 'isolate' && action.ms !== undefined
      ? [{ atMs: atMs + action.ms, action: { type: 'heal' }, text: 'heal' }]
      : [],
  )
  return [...events, ...heals].sort((a, b) => a.atMs - b.atMs)
}

/** Returns the nodes whose isolation started before `time` and has not ended. */
function isolatedAt(timeline: readonly LoadEvent[], time: Millis): ReadonlySet<NodeId> {
  const nodes = new Set<NodeId>()
  for (const { atMs, action } of timeline) {
    if (action.type === 'heal' && atMs <= time) nodes.clear()
    if (action.type === 'isolate' && atMs < time) nodes.add(action.node)
  }
  return nodes
}
