// Measures the share of the CPU that other programs use during a lesson. A request that waits for a CPU is
// slow regardless of what the store does.

import { cpus } from 'node:os'
import type { Millis } from '../../base/units.js'

/** The cumulative CPU time, summed over all cores. */
export interface CpuTime {
  readonly idle: Millis
  readonly busy: Millis
  /** The part of `busy` that this process used. */
  readonly own: Millis
}

export function cpuTime(): CpuTime {
  let idle = 0
  let busy = 0
  for (const { times } of cpus()) {
    idle += times.idle
    busy += times.user + times.nice + times.sys + times.irq
  }
  const { user, system } = process.cpuUsage()
  return { idle, busy, own: (user + system) / 1_000 }
}

/** Below this share, the machine counts as idle. */
const shareMin = 0.1

/** Returns a sentence to append to a failed lesson, or an empty string if the machine was otherwise idle. */
export function busyMachineNote(from: CpuTime, to: CpuTime): string {
  const others = to.busy - from.busy - (to.own - from.own)
  const share = others / Math.max(1, to.busy - from.busy + to.idle - from.idle)
  if (share < shareMin) return ''
  return ` The machine was busy: other programs used ${Math.round(share * 100)} % of its CPU time. Run the experiment again when it is idle.`
}
