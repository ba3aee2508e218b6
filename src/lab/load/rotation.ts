// Varies the order of compared measurements, so that a cold start or a drift of the machine favors none.

/** Returns the order for a round, counted from 0. Each round starts one item later than the previous one. */
export function rotated<T>(items: readonly T[], round: number): T[] {
  const first = round % items.length
  return [...items.slice(first), ...items.slice(0, first)]
}
