// Formats numbers for people, with about three digits and a suitable unit.

export function count(value: number): string {
  if (value >= 100 || Number.isInteger(value)) return Math.round(value).toLocaleString('en')
  return value.toLocaleString('en', { maximumFractionDigits: value >= 10 ? 0 : 1 })
}

export function duration(ms: number | null | undefined): string {
  if (ms === null || ms === undefined) return '–'
  if (ms < 1) return `${Number((ms * 1000).toPrecision(2))} µs`
  return ms < 1000 ? `${Number(ms.toPrecision(2))} ms` : `${Number((ms / 1000).toPrecision(2))} s`
}

/** Rounds down, so that only a share of exactly 1 shows as 100 %. */
export function percent(share: number, digits = 3): string {
  const unit = 10 ** digits
  return `${(Math.floor(share * 100 * unit) / unit).toLocaleString('en', { maximumFractionDigits: digits })} %`
}

export function bytes(value: number): string {
  const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB']
  let unit = 0
  let left = value
  for (; left >= 1000 && unit < units.length - 1; unit++) left /= 1024
  return `${left.toLocaleString('en', { maximumSignificantDigits: 3 })} ${units[unit]}`
}
