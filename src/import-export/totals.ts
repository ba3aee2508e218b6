// Recognizes the rows of totals that spreadsheets and reports add to a table.
//
// Invariant: a row counts as totals only if it holds the sum of a column. A label alone proves nothing,
// because a company may be called Total.

/** The cells of a row, each with the number or name of its column. */
export type Cells = readonly (readonly [column: Column, cell: unknown])[]
type Column = number | string

const label =
  /(?<!\p{L})(?:(?:sub|grand)?tot(?:als?|ale|ales|aal|alt|aux)|sum[ma]?|summ[ae]|som[am]|all|overall|(?:gesamt|zwischensumme|insgesamt)\p{L}*|razem|celkem|yhteensä|toplam|итого|всего)(?!\p{L})|[合总總小][計计]|합계/iu
const amount = /^[-−+(]?\s*\p{Sc}?\s*-?\d[\d.,'’\s]*(?:\p{Sc}|%|[A-Z]{3})?\)?$/u
const [comma, dot, zero] = [44, 46, 48]

/** A cell's number, read with a decimal point or with a decimal comma, and its number of decimals. */
interface Reading {
  readonly value: number
  readonly decimals: number
}

/** The sums of one column under both readings: of all records, and of those since the last row of totals. */
interface Sums {
  readonly all: number[]
  readonly group: number[]
}

const noSums = (): Sums => ({ all: [0, 0], group: [0, 0] })

function readingsOf(cell: unknown): readonly Reading[] {
  const text = typeof cell === 'string' ? cell.trim() : typeof cell === 'number' ? String(cell) : ''
  if (text.length > 40 || !amount.test(text)) return []
  const sign = /[-−(]/.test(text) ? -1 : 1
  return [readingOf(text, sign, dot), readingOf(text, sign, comma)]
}

/** This runs for every amount of a file, so it builds no strings unless a double cannot hold the digits. */
function readingOf(text: string, sign: number, point: number): Reading {
  let digits = 0
  let decimals = 0
  let scale = 1
  let points = 0
  let end = 0
  for (; end < text.length && points < 2; end++) {
    const code = text.charCodeAt(end)
    if (code === point) points++
    if (code < zero || code > zero + 9) continue
    digits = 10 * digits + (code - zero)
    decimals += points
    if (points > 0) scale *= 10
  }
  const isExact = Number.isSafeInteger(digits) && Number.isSafeInteger(scale)
  const size = isExact ? digits / scale : Number(`${text.slice(0, end).replace(/\D/g, '')}e-${decimals}`)
  return { value: sign * size, decimals }
}

const isBlank = (cell: unknown): boolean => cell === null || (typeof cell === 'string' && cell.trim() === '')
const isLabel = (cell: unknown): boolean => typeof cell === 'string' && cell.length <= 80 && label.test(cell)

/** A row above the records has no sums yet, so only a bare label makes it a candidate. */
export function isTopLabel(cells: Cells): boolean {
  const isBare = (text: string) => /^\W*(?:grand\W*)?$/i.test(text.replace(label, ''))
  return cells.some(([, cell]) => isLabel(cell) && isBare(cell as string))
}

/** A key may be a label, but its number is no amount: the ID 3 does not sum up the IDs 1 and 2. */
export function cellOf(column: Column, cell: unknown, keys: readonly Column[]): Cells[number] {
  return [column, keys.includes(column) && readingsOf(cell).length > 0 ? true : cell]
}

export class Totals {
  private readonly columns = new Map<Column, Sums>()
  private readonly records = { all: 0, group: 0 }

  /** Starts the next group, after a row of totals. */
  endGroup(): void {
    for (const { group } of this.columns.values()) group.fill(0)
    this.records.group = 0
  }

  /** Adds a record to the sums. */
  add(cells: Cells): void {
    this.records.all++
    this.records.group++
    for (const [column, cell] of cells) {
      const readings = readingsOf(cell)
      if (readings.length === 0) continue
      const { all, group } = this.columns.getOrInsertComputed(column, noSums)
      readings.forEach(({ value }, at) => {
        all[at] = (all[at] as number) + value
        group[at] = (group[at] as number) + value
      })
    }
  }

  /** A row of totals has a sum after a label, or starts with an empty cell and holds nothing but sums. */
  areTotals(cells: Cells): boolean {
    const labelAt = cells.findIndex(([, cell]) => isLabel(cell))
    if (labelAt >= 0) {
      const numbers = cells.slice(labelAt + 1).filter(([, cell]) => readingsOf(cell).length > 0)
      return this.hasSum(numbers, 'all') || this.hasSum(numbers, 'group')
    }
    if (this.records.all < 2 || !isBlank(cells[0]?.[1])) return false
    const filled = cells.filter(([, cell]) => !isBlank(cell))
    return filled.length > 0 && filled.every((each) => this.isSum(each, 'all') || this.isSum(each, 'group'))
  }

  private hasSum(numbers: Cells, range: keyof Sums): boolean {
    const others = numbers.filter((each) => !this.isSum(each, range))
    if (others.length === numbers.length) return false
    // Neighboring records often share a value, such as a year, so one record's totals must repeat it all.
    const isRepeated = ([column, cell]: Cells[number]) =>
      !this.columns.has(column) || readingsOf(cell)[0]?.value === this.columns.get(column)?.[range][0]
    return this.records[range] > 1 || others.every(isRepeated)
  }

  /** The cells may have been rounded after they were added up. */
  private isSum([column, cell]: Cells[number], range: keyof Sums): boolean {
    const sums = this.columns.get(column)?.[range]
    if (sums === undefined) return false
    const records = this.records[range]
    const roundings = records > 1 ? records + 1 : 1
    return readingsOf(cell).some(({ value, decimals }, at) => {
      const size = Math.abs(value)
      const tolerance = Math.max(1e-9 * size, Math.min(1e-3 * size, (10 ** -decimals * roundings) / 2))
      return size > 0 && Math.abs((sums[at] as number) - value) <= tolerance
    })
  }
}
