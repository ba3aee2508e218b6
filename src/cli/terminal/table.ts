// Formats tables, and sizes and durations with their units, for the command line.

export function table(titles: readonly string[], rows: readonly (readonly string[])[]): string[] {
  const widths = titles.map((title, i) => Math.max(title.length, ...rows.map((row) => (row[i] ?? '').length)))
  const line = (cells: readonly string[]) => cells.map((cell, i) => cell.padStart(widths[i] ?? 0)).join('  ')
  return [line(titles), ...rows.map(line)]
}

/** The cell of an item in each column, by the column's title. */
export type Columns<T> = Readonly<Record<string, (item: T) => string | number>>

/** Formats one row per item. A cell that is a number gets thousands separators. */
export function tableOf<T>(items: readonly T[], columns: Columns<T>): string[] {
  const rows = items.map((item) => Object.values(columns).map((cell) => cell(item).toLocaleString('en')))
  return table(Object.keys(columns), rows)
}

export function bytes(count: number): string {
  if (count < 1024) return `${count} B`
  if (count < 1024 * 1024) return `${(count / 1024).toFixed(1)} KiB`
  return `${(count / 1024 / 1024).toFixed(1)} MiB`
}

export function duration(ms: number): string {
  if (ms < 1000) return `${Math.round(ms)} ms`
  const seconds = Math.floor(ms / 1000)
  if (seconds < 60) return `${seconds} s`
  if (seconds < 3600) return `${Math.floor(seconds / 60)} min ${seconds % 60} s`
  return `${Math.floor(seconds / 3600)} h ${Math.floor((seconds % 3600) / 60)} min`
}

/** A count with its noun, such as "1 key" or "1,200 keys". */
export function plural(count: number, noun: string): string {
  return `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`
}
