// Lets each CI run try something new. .ci/run derives the rotation number from the contents of src/, and the
// slice from that number. Without them, as in `npm test`, seeds are fixed and no check is left out.

const numberIn = (name: string) => (process.env[name] ? Number(process.env[name]) : undefined)

/** An integer below 1,000,000. */
export const rotation = numberIn('RINGSPUN_ROTATION')

const sliceIndex = numberIn('RINGSPUN_SLICE_INDEX')
const sliceCount = 8

/** Returns up to 1,000 seeds that no other rotation number yields. Use them only where any seed must pass. */
export function freshSeeds(count: number): number[] {
  if (rotation === undefined) return []
  return Array.from({ length: count }, (_, index) => rotation * 1_000 + index)
}

/**
 * Whether the check at this position of a list runs in the current slice, which takes every `period`th check.
 * By default, each check runs in exactly one slice. With a shorter period, it runs in at least one.
 */
export function isInSlice(position: number, period = sliceCount): boolean {
  return sliceIndex === undefined || position % period === sliceIndex % period
}

/** Returns the checks that run in the current slice. */
export function inSlice<T>(checks: readonly T[]): T[] {
  return checks.filter((_, position) => isInSlice(position))
}
