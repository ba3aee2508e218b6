// Measures the CPU time of clients and targets. Linux reports a thread's with nanosecond resolution.

import { readFileSync } from 'node:fs'
import { performance } from 'node:perf_hooks'
import { attempt } from '../../base/system/attempt.js'
import type { Millis } from '../../base/units.js'
import { now } from '../../runtime/threads/clock.js'
import type { Target } from './targets/connection.js'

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

/** Linux counts the CPU time of a process in ticks of this length. */
const tickMicros = 10_000

/** Returns the CPU time of another process in microseconds, or NaN if the system does not report it. */
export function processMicros(pid: number): number {
  const stat = attempt(() => readFileSync(`/proc/${pid}/stat`, 'latin1')) ?? ''
  const [user, system] = stat.slice(stat.lastIndexOf(')')).split(' ').slice(12)
  return (Number(user) + Number(system)) * tickMicros
}

/** Sums a target's CPU time over the measured parts. It never delays a part, as the target may be down. */
export class TargetCpuMeter {
  private before = Promise.resolve(Number.NaN)
  private readonly parts: Promise<[before: number, after: number]>[] = []

  constructor(private readonly target: Pick<Target, 'observe'>) {}

  start(): void {
    this.before = this.sample()
  }

  stop(): void {
    this.parts.push(Promise.all([this.before, this.sample()]))
  }

  /** Returns NaN if a sample is missing, or if the target's counter was reset. */
  async micros(): Promise<number> {
    const parts = (await Promise.all(this.parts)).map(([before, after]) => after - before)
    return parts.reduce((sum, micros) => (micros >= 0 ? sum + micros : Number.NaN), 0)
  }

  /** Returns undefined if the CPU time is unknown. */
  async microsPer(operations: number): Promise<number | undefined> {
    const micros = (await this.micros()) / operations
    return Number.isFinite(micros) ? micros : undefined
  }

  private async sample(): Promise<number> {
    return (await this.target.observe().catch(() => undefined))?.cpuMicros ?? Number.NaN
  }
}
