// The modes in which a command locks a key or a whole bucket (key-order.ts), and which of them conflict.
//
// Invariant: conflicts are symmetric.

export const lockModes = {
  /** Reads in one step, so that it sees a concurrent write of one step either whole or not at all. */
  read: 0,
  /** Replaces or deletes a value in one step, whatever the value was. */
  replace: 1,
  /** Has the key's decider change a value. Unless the bucket is exact, a replacement bypasses the decider. */
  change: 2,
  /** On a bucket: writes to it several times. */
  writeMany: 3,
  /** On a bucket: lists or counts its keys, beside writes of one step. */
  list: 4,
  /** Reads in several steps, between which nothing may change. */
  snapshot: 5,
  exclusive: 6,
} as const

export type LockMode = (typeof lockModes)[keyof typeof lockModes]

const { read, replace, change, writeMany, list, snapshot, exclusive } = lockModes
const all: readonly LockMode[] = Object.values(lockModes)

export const lockModeCount: number = all.length
export const everyMode: number = 2 ** lockModeCount - 1

const conflictingPairs: readonly (readonly [LockMode, LockMode])[] = [
  [replace, change],
  [list, writeMany],
  ...[replace, change, writeMany].map((mode) => [snapshot, mode] as const),
  ...all.map((mode) => [exclusive, mode] as const),
]

const conflicts = new Int32Array(lockModeCount)
for (const [one, other] of conflictingPairs) {
  conflicts[one] = conflictsOf(one) | (1 << other)
  conflicts[other] = conflictsOf(other) | (1 << one)
}

/** Returns the modes that cannot hold a lock together with this one, with one bit per mode. */
export function conflictsOf(mode: LockMode): number {
  return conflicts[mode] as number
}

/** Returns a mode that excludes everything that either of these modes excludes. */
export function joinModes(one: LockMode = read, other: LockMode = read): LockMode {
  const needed = conflictsOf(one) | conflictsOf(other)
  return conflictsOf(one) === needed ? one : conflictsOf(other) === needed ? other : exclusive
}
