// The metronome: a thread that wakes the clients of an open loop when requests are due. Event loop timers
// fire a millisecond or more late. This thread instead sleeps until the exact time, and its message arrives
// about 20 microseconds later.

import type { MessagePort } from 'node:worker_threads'
import { blockThread } from '../../base/system/block-thread.js'
import type { Millis } from '../../base/units.js'
import { now } from '../../runtime/threads/clock.js'
import type { Schedule } from './arrivals.js'
import { type ClientSettings, isWarmUp, type Part, scheduleOf, warmUpScheduleOf } from './client-settings.js'

/** The minimum time between wake-ups. Requests that fall due within it share the next wake-up. */
const pauseMs: Millis = 0.05

let ports: readonly MessagePort[] = []
let firstClient = 0
let settings: ClientSettings
let runSchedules: readonly Schedule[] = []

/** The thread's first task, which registers the clients that it will wake. */
export function connect(task: {
  readonly settings: ClientSettings
  readonly ports: readonly MessagePort[]
  readonly firstClient: number
}): void {
  ports = task.ports
  firstClient = task.firstClient
  settings = task.settings
  runSchedules = ports.map((_, at) => scheduleOf(settings, firstClient + at) as Schedule)
}

/** Blocks the thread and sends wake-ups until the last request of the part is due. */
export function keepTime(part: Part): void {
  const { startAt, untilMs } = part
  const schedules = isWarmUp(part)
    ? ports.map((_, at) => warmUpScheduleOf(settings, firstClient + at) as Schedule)
    : runSchedules
  for (;;) {
    const next = schedules.reduce((least, each) => Math.min(least, each.next), Number.POSITIVE_INFINITY)
    if (next >= untilMs) return
    blockThread(Math.max(pauseMs, startAt + next - now()))
    const time = now()
    const elapsed = Math.min(time - startAt, untilMs)
    for (const [client, schedule] of schedules.entries()) {
      if (schedule.next > elapsed) continue
      ports[client]?.postMessage(time)
      while (schedule.next <= elapsed) schedule.advance()
    }
  }
}
