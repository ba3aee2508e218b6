// Parses the targets of `ringspun tune`, which are times and percentages as people type them: `5ms`,
// `0.005s`, `5 ms`, `0.1%@10ms`.

import type { Millis } from '../../base/units.js'
import { UsageError } from '../terminal/arguments.js'

const msOf: Readonly<Record<string, number>> = { us: 0.001, µs: 0.001, μs: 0.001, ms: 1, s: 1000 }
const number = /(\d+(?:\.\d+)?|\.\d+)/.source
const time = new RegExp(`^${number}\\s*(us|µs|μs|ms|s)$`)
const share = new RegExp(`^${number}\\s*%(?:\\s*(?:@|after|at)\\s*(.+))?$`)
const timeMsMax: Millis = 60_000

/** Rejoins the values of the named options, because a shell splits `--p99.9 5 ms` into separate words. */
export function joinValues(args: readonly string[], names: readonly string[]): readonly string[] {
  const joined: string[] = []
  let name = ''
  let hasValue = false
  for (const arg of args) {
    if (arg.startsWith('-')) {
      name = (arg.split('=', 1)[0] as string).slice(2)
      hasValue = arg.includes('=')
      joined.push(arg)
    } else if (hasValue && names.includes(name)) joined.push(`${joined.pop()} ${arg}`)
    else {
      hasValue = true
      joined.push(arg)
    }
  }
  return joined
}

export function timeOption(name: string, text: string): Millis {
  const ms = timeOf(text)
  if (ms === undefined || ms === 0 || ms > timeMsMax)
    throw new UsageError(
      `--${name} must be a time of up to 60s with its unit, such as 5ms or 0.005s, got ${text}`,
    )
  return ms
}

/** Parses a fraction of reads, from 0 to 1, and a time after the acknowledgement. The time defaults to 0. */
export function staleOption(text: string): { readonly share: number; readonly afterMs: Millis } {
  const [, percent, after] = share.exec(text.trim()) ?? []
  const afterMs = after === undefined ? 0 : timeOf(after)
  const found = Number(percent) / 100
  if (percent === undefined || found > 1 || afterMs === undefined || afterMs > timeMsMax)
    throw new UsageError(
      `--stale must be a share of reads and a time after the write, such as 0.1%@10ms, got ${text}`,
    )
  return { share: found, afterMs }
}

function timeOf(text: string): Millis | undefined {
  const [, value, unit] = time.exec(text.trim()) ?? []
  // Rounding removes the floating-point error of the product, so that 0.0051s is exactly 5.1 ms.
  return unit === undefined ? undefined : Number((Number(value) * (msOf[unit] as number)).toPrecision(12))
}
