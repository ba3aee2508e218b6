// Lets each CI run try something new. .ci/run derives the rotation number from the contents of src/, and the
// slice from that number. Without them, as in `npm test`, seeds are fixed and no check is left out.

const numberIn = (name: string) => (process.env[name] ? Number(process.env[name]) : undefined)

/** An integer below 1,000,000. */
export const rotation = numberIn('RINGSPUN_ROTATION')

const sliceIndex = numberIn('RINGSPUN_SLICE_INDEX')
const sliceCount = 4

/** Returns up to 1,000 seeds that no other rotation number yields. Use them only where any seed must pass. */
export function freshSeeds(count: number): number[] {
  if (rotation === undefined) return []
  return Array.from({ length: count }, (_, index) => rotation * 1_000 + index)
}

/** Whether the check at this position of a list runs in the current slice. Each runs in exactly one. */
export function isInSlice(position: number): boolean {
  return sliceIndex === undefined || position % sliceCount === sliceIndex
}

/** Returns the checks that run in the current slice. */
export function inSlice<T>(checks: readonly T[]): T[] {
  return checks.filter((_, position) => isInSlice(position))
}
