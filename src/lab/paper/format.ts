// Formats a lesson's results for display.

import { percent } from '../../monitor/format-number.js'
import type { Compared, Unit } from './lesson.js'

/** Formats about three digits and a unit. The value is not finite if too many requests failed. */
export function amount(value: number, unit: Unit): string {
  if (!Number.isFinite(value)) return 'unknown'
  const digits = rounded(value)
  switch (unit) {
    case 'ms':
      return `${digits} ms`
    case '%':
      return percent(value / 100)
    case 'times':
      return `${digits} times`
    case 'nodes':
      return digits === '1' ? '1 node' : `${digits} nodes`
    case 'seconds':
      return `${digits} s`
    case 'ratio':
      return value.toFixed(3)
  }
}

export function rounded(value: number): string {
  if (Math.abs(value) >= 100) return Math.round(value).toLocaleString('en')
  return String(Number(value.toPrecision(value < 1 ? 2 : 3)))
}

/** Formats the paper's result. */
function paperAmount({ paper, unit }: Compared): string {
  if (paper === undefined) return '–'
  if (typeof paper === 'number') return amount(paper, unit)
  const [from, to] = paper.map((end) => amount(end, unit)) as [string, string]
  return `${from.split(' ')[0]} to ${to}`
}

/** Returns the label, the paper's result and the local result of each row. Qualified results come last. */
export function comparisonRows(compared: readonly Compared[]): (readonly [string, string, string])[] {
  const plain = compared.filter(({ qualifier }) => qualifier === undefined)
  const qualified = compared.filter(({ qualifier }) => qualifier !== undefined)
  return [...plain, ...qualified].map((one) => [
    one.qualifier === undefined ? one.name : `${one.name} (${one.qualifier})`,
    paperAmount(one),
    amount(one.ours, one.unit),
  ])
}
