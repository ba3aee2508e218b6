// Delivers the events of a queue to the listeners of this thread.
//
// Invariant: an event is kept only for current listeners. Event ids increase, and are local to this thread.

import type { Millis } from '../../base/units.js'

/** Wakes waiting workers or listeners in the order in which they went to sleep. */
export class Alarm {
  private readonly sleepers = new Set<(isWoken: boolean) => void>()

  /** Resolves with true when the alarm rings, and with false on timeout or abort. */
  sleep(ms: Millis, signal: AbortSignal): Promise<boolean> {
    return new Promise((resolve) => {
      const end = (isWoken: boolean) => {
        clearTimeout(timer)
        signal.removeEventListener('abort', stop)
        this.sleepers.delete(end)
        resolve(isWoken)
      }
      const stop = () => end(false)
      const timer = setTimeout(stop, Math.min(ms, 2 ** 31 - 1))
      signal.addEventListener('abort', stop)
      this.sleepers.add(end)
      if (signal.aborted) stop()
    })
  }

  /** Wakes up to `most` sleepers and returns their number. */
  ring(most = Number.POSITIVE_INFINITY): number {
    let woken = 0
    for (const wake of this.sleepers) {
      if (woken >= most) break
      wake(true)
      woken++
    }
    return woken
  }
}

export type EventFields = Readonly<Record<string, unknown>>
/** As in a Redis stream: the id, then alternating field names and values. */
export type EventEntry = [id: string, fields: string[]]

/** A listener that falls further behind loses its oldest events. */
const waitingMax = 20_000

/** The events that one listener has not read yet. */
export class EventInbox {
  private readonly alarm = new Alarm()
  private entries: (readonly [id: string, fields: EventFields])[] = []

  put(id: string, fields: EventFields): void {
    this.entries.push([id, fields])
    if (this.entries.length > waitingMax) this.entries = this.entries.slice(waitingMax / 2)
    this.alarm.ring()
  }

  /** Waits for at least one event, and returns all that are pending. */
  async take(ms: Millis, signal: AbortSignal): Promise<EventEntry[]> {
    if (this.entries.length === 0) await this.alarm.sleep(ms, signal)
    if (signal.aborted) return []
    const taken = this.entries
    this.entries = []
    return taken.map(([id, fields]) => [id, textsOf(fields)])
  }
}

function textsOf(fields: EventFields): string[] {
  return Object.entries(fields).flatMap(([name, value]) =>
    value === undefined ? [] : [name, String(value).toWellFormed()],
  )
}

export class QueueEvents {
  private readonly inboxes = new Set<EventInbox>()
  private ms: Millis = 0
  private count = 0

  get hasListeners(): boolean {
    return this.inboxes.size > 0
  }

  listen(): EventInbox {
    const inbox = new EventInbox()
    this.inboxes.add(inbox)
    return inbox
  }

  leave(inbox: EventInbox): void {
    this.inboxes.delete(inbox)
  }

  /** Returns the id of the event. */
  add(fields: EventFields): string {
    const now = Date.now()
    this.count = now > this.ms ? 0 : this.count + 1
    this.ms = Math.max(this.ms, now)
    const id = `${this.ms}-${this.count}`
    for (const inbox of this.inboxes) inbox.put(id, fields)
    return id
  }
}
