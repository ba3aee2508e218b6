// The figures of compare.ts in which this build is meant to be worse than the last release. Each release
// empties the list, because it becomes the base of the next comparison.

export interface IntendedDifference {
  /** Matches the names of the figures, as `npm run sim -- --processes --against` prints them. */
  readonly figures: RegExp
  /** What users gain in return. */
  readonly reason: string
}

export const intendedDifferences: readonly IntendedDifference[] = [
  {
    figures:
      /^longest wait of (lists|ledger|siblings|last-write-wins|changing-bucket)($|\.(slowUpdate|transaction) )/,
    reason: "A key's growing queue serves its calls late instead of refusing them, so no bounded job fails.",
  },
]
