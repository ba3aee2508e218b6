// Linux reports the CPU time of a thread with nanosecond resolution.

import { readFileSync } from 'node:fs'
import { performance } from 'node:perf_hooks'
import { attempt } from '../../base/system/attempt.js'
import type { Millis } from '../../base/units.js'
import { now } from '../../runtime/threads/clock.js'

/** Returns the CPU time of the calling thread in microseconds, or NaN if the system does not report it. */
export function threadMicros(): number {
  return Number(attempt(() => readFileSync('/proc/thread-self/schedstat', 'latin1').split(' ')[0])) / 1000
}

/**
 * Returns how long the calling thread's event loop has not been idle. Unlike CPU time, this includes waiting
 * for a core, which delays requests just as much. CPU time is the fallback for runtimes that do not measure
 * it.
 */
function threadBusyMs(): Millis {
  return performance.eventLoopUtilization?.().active || threadMicros() / 1000 || 0
}

/** Returns a function that gives the fraction of time that the thread was busy since the previous call. */
export function utilizationMeter(): () => number {
  let busyMs = threadBusyMs()
  let time = now()
  return () => {
    const [busyMsBefore, timeBefore] = [busyMs, time]
    time = now()
    busyMs = threadBusyMs()
    return Math.min(1, (busyMs - busyMsBefore) / (time - timeBefore)) || 0
  }
}
