// Formats tables and counts for the command line.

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

/** A count with its noun, such as "1 key" or "1,200 keys". */
export function plural(count: number, noun: string): string {
  return `${count.toLocaleString('en')} ${noun}${count === 1 ? '' : 's'}`
}
