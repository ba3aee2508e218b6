// Fits tables and text into the width of a terminal.
//
// Invariant: a figure is shown whole and under its heading, or not at all. Only names are shortened.

import { table } from './table.js'

type Cells = readonly string[]

/** A name is not shortened to fewer characters than this. */
const nameWidthMin = 16

/**
 * Formats a table whose first column has names. If it is too wide, the `optional` columns are left out in
 * the order given. After that, names are shortened, and then other columns are left out from the right.
 */
export function fitTable(
  titles: Cells,
  rows: readonly Cells[],
  width: number,
  optional: Cells,
): { readonly lines: string[]; readonly hidden: Cells } {
  let shown = titles
  let nameWidth = Math.max(...rows.map(([name = '']) => name.length))
  const format = () => {
    const cellsOf = (row: Cells) =>
      shown.map((title, at) =>
        at === 0 ? shorten(row[0] ?? '', nameWidth) : (row[titles.indexOf(title)] ?? ''),
      )
    return table(shown, rows.map(cellsOf))
  }
  const excess = () => (format()[0] as string).length - width
  for (const title of optional) if (excess() > 0) shown = shown.filter((each) => each !== title)
  nameWidth = Math.max(nameWidthMin, nameWidth - Math.max(0, excess()))
  while (excess() > 0 && shown.length > 1) shown = shown.slice(0, -1)
  return { lines: format(), hidden: titles.filter((title) => !shown.includes(title)) }
}

/** Keeps both ends, because related names often differ only at one of them. */
function shorten(name: string, width: number): string {
  if (name.length <= width) return name
  const head = Math.floor(width / 2)
  return `${name.slice(0, head)}…${name.slice(head + 1 - width)}`
}

/** Breaks a paragraph between words, but keeps a number with the word that follows it. */
export function foldText(text: string, width: number): string[] {
  if (text.length <= width) return [text]
  const spaces = [...text.slice(0, width + 1).matchAll(/(?<!\d) /g)]
  const at = spaces.at(-1)?.index
  if (at === undefined) return [text.slice(0, width), ...foldText(text.slice(width), width)]
  return [text.slice(0, at), ...foldText(text.slice(at + 1), width)]
}
