// Scales how much of a test runs. `npm test` runs a twentieth of the seeds and generated cases, and only some
// rows of slow tables. `npm run test:all` runs everything, and most steps of CI a tenth of the seeds. A
// smaller share runs the first seeds of a larger one.

const shortShare = 0.05

/**
 * The share of runs, where 1 means all. A larger value searches for rare failures: `RINGSPUN_RUNS=50 npx
 * vitest run FILE`.
 */
const share = Number(process.env['RINGSPUN_RUNS'] ?? shortShare)

/** The number of runs out of `all`, at least 1. */
export function runs(all: number): number {
  return Math.max(1, Math.ceil(all * share))
}

/** The seeds to run out of those from `first` to `last`. */
export function seeds(first: number, last: number): number[] {
  return Array.from({ length: runs(last - first + 1) }, (_, index) => first + index)
}

/**
 * Returns `count` evenly spaced rows of a table in the short run, and all rows otherwise. All rows must test
 * the same mechanism.
 */
export function some<T>(table: readonly T[], count: number): readonly T[] {
  if (share > shortShare || count >= table.length) return table
  const step = (table.length - 1) / Math.max(1, count - 1)
  return Array.from({ length: count }, (_, index) => table[Math.round(index * step)] as T)
}
