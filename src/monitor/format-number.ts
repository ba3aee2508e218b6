// Formats numbers for people, with a suitable unit. The dashboard and the command line share it.

export function count(value: number): string {
  if (value >= 100 || Number.isInteger(value)) return Math.round(value).toLocaleString('en')
  return value.toLocaleString('en', { maximumFractionDigits: value >= 10 ? 0 : 1 })
}

/** Below a minute, `digits` is the minimum number of significant digits. */
export function duration(ms: number | null | undefined, digits = 2): string {
  if (ms === null || ms === undefined) return '–'
  const short = (value: number) => (value >= 10 ** digits ? Math.round(value) : significant(value, digits))
  if (ms > 0 && ms < 0.9995) return `${short(ms * 1000)} µs`
  if (ms < 999.5) return `${short(ms)} ms`
  const seconds = Math.round(ms / 1000)
  if (seconds < 60) return `${short(ms / 1000)} s`
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`
  return `${Math.floor(seconds / 3600)} h ${Math.floor((seconds % 3600) / 60)} min`
}

/** Without `decimals`, it shows one decimal, or enough to tell the percentage from 0 % and 100 %. */
export function percent(share: number, decimals?: number): string {
  const value = 100 * share
  if (decimals !== undefined) return `${value.toFixed(decimals)} %`
  if (value <= 99 || value >= 100) return `${significant(value, value < 10 ? 2 : 3)} %`
  return `${significant(100 - significant(100 - value, 2), 12)} %`
}

function significant(value: number, digits: number): number {
  return Number(value.toPrecision(digits))
}

export function bytes(value: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB']
  let unit = 0
  let left = value
  for (; left >= 1000 && unit < units.length - 1; unit++) left /= 1024
  return `${left.toLocaleString('en', { maximumSignificantDigits: 3 })} ${units[unit]}`
}
