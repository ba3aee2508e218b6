// How much of a test runs: in `npm test` a twentieth of its seeds and generated cases, and some rows of a table whose rows take long;
// in `npm run test:long` all. The seeds of the short run are the first of the long one.

/** 1 is all runs. More than 1 looks for what is rare: `RINGSPUN_RUNS=50 npx vitest run FILE`. */
const share = Number(process.env['RINGSPUN_RUNS'] ?? 0.05)

/** The number of runs out of `all`, at least 1. */
export function runs(all: number): number {
  return Math.max(1, Math.ceil(all * share))
}

/** The seeds to run out of those from `first` to `last`. */
export function seeds(first: number, last: number): number[] {
  return Array.from({ length: runs(last - first + 1) }, (_, index) => first + index)
}

/** `count` rows of a table from its first to its last in the short run, otherwise all. Each row must be a case of one mechanism. */
export function some<T>(table: readonly T[], count: number): readonly T[] {
  if (share >= 1 || count >= table.length) return table
  const step = (table.length - 1) / Math.max(1, count - 1)
  return Array.from({ length: count }, (_, index) => table[Math.round(index * step)] as T)
}
