// An object's mode says how it is merged, whether it is stored on disk, and how many replicas it has. The
// mode is carried in six bits of each sibling's encoding byte, because repair and handoff move objects
// without knowing their buckets. The two lowest bits hold the client's codec.
//
// Invariant: after a bucket changes its mode, older versions in the old mode never cause the loss of a value
// written since.

import { isLater, latestOf } from './merge.js'
import { type Conflicts, isLastWriteWins, lastWriteWinsBit, type StoredObject } from './object.js'

const volatileBit = 0x40
const codecBits = 0x03
const replicasShift = 2
const replicasBits = 0x0f

/**
 * Builds the encoding byte of a new sibling. `codec` is the client's codec (0 to 3), and `n` is
 * the bucket's n (1 to 16).
 */
export function withMode(codec: number, conflicts: Conflicts, volatile: boolean, n: number): number {
  return (
    (codec & codecBits) |
    (((n - 1) & replicasBits) << replicasShift) |
    (conflicts === 'last-write-wins' ? lastWriteWinsBit : 0) |
    (volatile ? volatileBit : 0)
  )
}

/** The client's codec number. */
export function codecOf(encoding: number): number {
  return encoding & codecBits
}

/**
 * Returns how an object, or a pair being merged, resolves conflicts. The mode of the latest write decides, so
 * replicas that have that write agree even while a bucket contains objects of both modes.
 */
export function conflictsOf(object: StoredObject, other?: StoredObject): Conflicts {
  let latest = latestOf(object)
  if (other !== undefined && isLater(latestOf(other), latest)) latest = latestOf(other)
  return isLastWriteWins(latest) ? 'last-write-wins' : 'siblings'
}

/** Whether all values belong to a bucket with durability 'memory', so the object never reaches the store. */
export function isVolatile(object: StoredObject): boolean {
  for (const { encoding } of object.siblings) if (!isVolatileEncoding(encoding)) return false
  return true
}

/** Returns the object's replica count, which is the greatest among its values. */
export function replicaCountOf(object: StoredObject): number {
  let n = 1
  for (const { encoding } of object.siblings) n = Math.max(n, replicasOfEncoding(encoding))
  return n
}

export function replicasOfEncoding(encoding: number): number {
  return ((encoding >>> replicasShift) & replicasBits) + 1
}

/** Returns the same version with at least this replica count, or `object` itself if nothing changes. */
export function withReplicas(object: StoredObject, n: number): StoredObject {
  const isEnough = (encoding: number) => replicasOfEncoding(encoding) >= n
  if (object.siblings.every(({ encoding }) => isEnough(encoding))) return object
  const raised = (n - 1) << replicasShift
  const siblings = object.siblings.map((sibling) => {
    const { encoding } = sibling
    if (isEnough(encoding)) return sibling
    return { ...sibling, encoding: (encoding & ~(replicasBits << replicasShift)) | raised }
  })
  return { clock: object.clock, siblings }
}

/**
 * Returns the same versions with a different volatility and replica count, which each host configures
 * separately for a bucket. The conflict resolution mode is preserved.
 */
export function withPlace({ clock, siblings }: StoredObject, volatile: boolean, n: number): StoredObject {
  const place = ((n - 1) << replicasShift) | (volatile ? volatileBit : 0)
  return {
    clock,
    siblings: siblings.map((sibling) => {
      return { ...sibling, encoding: (sibling.encoding & (lastWriteWinsBit | codecBits)) | place }
    }),
  }
}

/** Returns the same versions, marked for the store, or `object` itself if nothing changes. */
export function asDurable(object: StoredObject): StoredObject {
  const { clock, siblings } = object
  if (!siblings.some(({ encoding }) => isVolatileEncoding(encoding))) return object
  return { clock, siblings: siblings.map((each) => ({ ...each, encoding: each.encoding & ~volatileBit })) }
}

export function isVolatileEncoding(encoding: number): boolean {
  return (encoding & volatileBit) !== 0
}
