// Counts of index entries. Each count comes with a hash, which lets replicas verify that they counted the
// same entries.

/**
 * Two numbers per slot: the number of entries, and the XOR of their hashes. A final number counts the entries
 * that expire. The user of a list decides which slot an entry belongs to.
 */
export type EntryCounts = Int32Array

export interface Slots {
  /** Changes whenever `slotOf` does. */
  readonly name: string
  readonly slots: number
  /** Returns -1 for an entry that is not counted. */
  readonly slotOf: (entry: string) => number
}

export function emptyCounts({ slots }: Slots): EntryCounts {
  return new Int32Array(2 * slots + 1)
}

/** Adds an entry to the counts, or removes it if `by` is -1. */
export function countEntry(
  sum: EntryCounts,
  { slotOf }: Slots,
  entry: string,
  ends: number,
  by: 1 | -1,
): void {
  const slot = slotOf(entry)
  if (slot < 0) return
  sum[2 * slot]! += by
  sum[2 * slot + 1]! ^= hashOf(entry)
  if (ends !== Number.POSITIVE_INFINITY) sum[sum.length - 1]! += by
}

export function addCounts(sum: EntryCounts, more: EntryCounts): void {
  for (let at = 0; at < more.length; at++) {
    if (at % 2 === 0) sum[at]! += more[at] as number
    else sum[at]! ^= more[at] as number
  }
}

/** The number of entries in all slots. */
export function totalOf(sum: EntryCounts): number {
  let total = 0
  for (let at = 0; at < sum.length - 1; at += 2) total += sum[at] as number
  return total
}

/** FNV-1a with a final mix, because neighboring entries often differ in one character. */
function hashOf(text: string): number {
  let hash = 0x811c9dc5
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193)
  hash = Math.imul(hash ^ (hash >>> 15), 0x85ebca6b)
  return hash ^ (hash >>> 13)
}
