// The progress of `ringspun load` goes to standard error. On a terminal, one line is redrawn in place.
// Otherwise, a new line is printed every second.

import type { ClientSettings } from '../../lab/load/client-settings.js'
import type { Phase } from '../../lab/load/options.js'
import type { Row } from '../../lab/load/report.js'
import { duration } from '../../monitor/format-number.js'
import { withoutCredentials } from '../../redis-client/address.js'
import { canShowProgress, clearProgress, printError, showProgress } from '../terminal/output.js'

/** Formats milliseconds with about three digits. */
export function milliseconds(ms: number): string {
  if (ms >= 100) return String(Math.round(ms))
  return ms.toFixed(ms >= 10 ? 1 : ms >= 1 ? 2 : 3)
}

/** Keeps three digits for the few microseconds that a cache hit takes. */
export function preciseMilliseconds(ms: number): string {
  return ms >= 0.1 ? milliseconds(ms) : ms.toFixed(ms >= 0.01 ? 4 : 5)
}

/** Formats a latency in which failures may count as infinitely slow. */
export function latencyCell(ms: number): string {
  return Number.isFinite(ms) ? milliseconds(ms) : '∞'
}

/** Formats a latency of successful operations, which is 0 if there were none. */
export function measuredCell(ms: number): string {
  return ms === 0 ? '-' : milliseconds(ms)
}

export function perSecond(rate: number): string {
  return Math.round(rate).toLocaleString('en-US')
}

export class LoadProgress {
  private readonly targets: readonly string[]
  /** The progress of each target's current run. */
  private readonly done = new Map<number, { ms: number; operations: number }>()

  constructor(
    targets: readonly string[],
    private readonly settings: ClientSettings,
    private readonly isQuiet: boolean,
    private readonly isCustom = false,
  ) {
    this.targets = targets.map(withoutCredentials)
  }

  show(target: number, { second, ms, operations, perSecond: rate, latencies, failed }: Row): void {
    const before = second === 0 ? undefined : this.done.get(target)
    const done = { ms: ms + (before?.ms ?? 0), operations: operations + (before?.operations ?? 0) }
    this.done.set(target, done)
    const { hasDuration, durationMs } = this.settings
    const secondsLeft = Math.max(0, Math.round((durationMs - done.ms) / 1000))
    const position = hasDuration
      ? `${duration(1000 * secondsLeft)} left`
      : `${perSecond(done.operations)} done`
    const { p50, p99, p999 } = latencies
    const shown = [
      ...(this.targets.length === 1 ? [] : [this.targets[target] ?? '']),
      second < 0 ? `warm-up ${Math.round(done.ms / 1000)} s` : position,
      `${perSecond(rate)}/s`,
      `p50 ${measuredCell(p50)}`,
      `p99 ${measuredCell(p99)}`,
      `p99.9 ${measuredCell(p999)} ms`,
      ...(failed === 0 ? [] : [`${failed} failed`]),
    ]
    this.say(shown.join('  '))
  }

  /** Shows a phase that has no per-second rows. A workload may write fewer initial keys than `keys`, or 0. */
  showPhase(target: number, phase: Phase): void {
    const { keys, reuse } = this.settings
    this.done.delete(target)
    if (phase === 'measure') return
    const [before, after] = this.isCustom
      ? ['setting up', 'running the checks']
      : [`${reuse ? 'reusing' : 'writing'} up to ${perSecond(keys)} keys`, 'verifying the written keys']
    const shown = phase === 'write' ? before : after
    this.say(this.targets.length === 1 ? shown : `${this.targets[target]}  ${shown}`)
  }

  say(text: string): void {
    if (this.isQuiet) return
    if (canShowProgress()) showProgress(text)
    else printError([text])
  }

  end(): void {
    if (!this.isQuiet) clearProgress()
  }
}
