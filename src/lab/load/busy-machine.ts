// Measures the share of the CPU that other programs use during a measurement. A request that waits for a CPU
// is slow regardless of what the store does.

import { cpus } from 'node:os'
import type { Millis } from '../../base/units.js'
import { percent } from '../../monitor/format-number.js'
import { processMicros } from './cpu-time.js'

/** The cumulative CPU time, summed over all cores. */
export interface CpuTime {
  readonly idle: Millis
  readonly busy: Millis
  /** The part of `busy` that this process and its helper processes used. */
  readonly own: Millis
}

/** `own` is NaN if the system does not report the CPU time of the processes in `pids`. */
export function cpuTime(pids: readonly number[] = []): CpuTime {
  let idle = 0
  let busy = 0
  for (const { times } of cpus()) {
    idle += times.idle
    busy += times.user + times.nice + times.sys + times.irq
  }
  const { user, system } = process.cpuUsage()
  const micros = pids.reduce((sum, pid) => sum + processMicros(pid), user + system)
  return { idle, busy, own: micros / 1_000 }
}

/** The system's counters are too coarse to give a share for less CPU time than this. */
const totalMsMin: Millis = 1_000

/** Adds up the CPU time of other programs over one or more periods. */
export class OtherProgramsMeter {
  private othersMs: Millis = 0
  private totalMs: Millis = 0
  private from: CpuTime | undefined

  constructor(private readonly read: () => CpuTime) {}

  start(): void {
    this.from = this.read()
  }

  stop(): void {
    if (this.from === undefined) return
    const { othersMs, totalMs } = usedBetween(this.from, this.read())
    this.othersMs += othersMs
    this.totalMs += totalMs
    this.from = undefined
  }

  /** Returns their share without the target's processes, which used `targetMs`, or undefined if unknown. */
  shareBeside(targetMs: Millis): number | undefined {
    const share = Math.max(0, this.othersMs - targetMs) / this.totalMs
    return this.totalMs >= totalMsMin && Number.isFinite(share) ? share : undefined
  }
}

function usedBetween(from: CpuTime, to: CpuTime): { othersMs: Millis; totalMs: Millis } {
  const busyMs = to.busy - from.busy
  return { othersMs: busyMs - (to.own - from.own), totalMs: busyMs + to.idle - from.idle }
}

/** Below this share, the machine counts as idle. */
const shareMin = 0.1

/** A run causes some work for which no process accounts, such as the kernel's, so it tolerates more. */
const warningShareMin = 0.2

/** Returns the warning for a run of the load generator, or undefined if the machine was otherwise idle. */
export function busyMachineWarning(share: number | undefined): string | undefined {
  if (share === undefined || share < warningShareMin) return undefined
  return `other programs kept this machine busy, using ${percent(share, 0)} of its CPU time: measure again when it is idle`
}

/** Returns a sentence to append to a failed lesson, or an empty string if the machine was otherwise idle. */
export function busyMachineNote(from: CpuTime, to: CpuTime): string {
  const { othersMs, totalMs } = usedBetween(from, to)
  const share = othersMs / Math.max(1, totalMs)
  if (share < shareMin) return ''
  return ` The machine was busy: other programs used ${percent(share, 0)} of its CPU time. Run the experiment again when it is idle.`
}
