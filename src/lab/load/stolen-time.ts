// Measures steal time: the CPU time that a hypervisor withheld from this virtual machine. It delays requests
// like any other pause, but no process on the machine accounts for it. Only Linux reports it.

import { readFileSync } from 'node:fs'
import { attempt } from '../../base/system/attempt.js'
import { percent } from '../../monitor/format-number.js'

/** Cumulative CPU time of all cores, in clock ticks of 10 ms. */
export interface Ticks {
  readonly stolen: number
  readonly total: number
}

/** A smaller share disappears in the usual variation between runs. */
export const stolenShareMin = 0.03
/** The counters are too coarse to give a share for a period with fewer ticks. */
const ticksMin = 100

/** Parses the first line of /proc/stat. The columns after steal time repeat parts of the first two. */
export function parseTicks(stat: string): Ticks {
  const columns = (/^cpu +(.*)/.exec(stat)?.[1] ?? '').split(' ').slice(0, 8).map(Number)
  return { stolen: columns[7] ?? 0, total: columns.reduce((sum, ticks) => sum + ticks, 0) }
}

export function readTicks(): Ticks {
  return parseTicks(attempt(() => readFileSync('/proc/stat', 'latin1')) ?? '')
}

/** Adds up the steal time of one or more periods. */
export class StealMeter {
  private stolen = 0
  private total = 0
  private from: Ticks | undefined

  constructor(private readonly read: () => Ticks = readTicks) {}

  start(): this {
    this.from = this.read()
    return this
  }

  stop(): this {
    const to = this.read()
    const { from = to } = this
    this.stolen += to.stolen - from.stolen
    this.total += to.total - from.total
    this.from = undefined
    return this
  }

  /** The stolen fraction of the periods that have ended, or 0 if it is unknown. */
  get share(): number {
    return this.total >= ticksMin ? Math.max(0, this.stolen / this.total) : 0
  }
}

/** Returns undefined unless the share is noticeable. */
export function stealWarning(share: number): string | undefined {
  if (!(share >= stolenShareMin)) return undefined
  return `the hypervisor withheld ${percent(share, 0)} of the CPU time, which slows requests down: measure again later`
}

/** The warning as a sentence of its own. */
export function stealSentence(share: number): string | undefined {
  return stealWarning(share)?.replace(/^t(.*)/, 'T$1.')
}
