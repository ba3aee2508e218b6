// The mode of an object: how it merges, whether it is stored on disk, and on how many nodes. It travels in six bits of each
// sibling's encoding byte, because repair and handoff move objects without knowing their buckets. The two lowest bits are the
// client's.
//
// Invariant: after a bucket changes its mode, older versions in the old mode never cost a value written since.

import { isLater, latestOf } from './merge.js'
import type { Conflicts, StoredObject } from './object.js'

const lastWriteWinsBit = 0x80
const volatileBit = 0x40
const codecBits = 0x03
const copiesShift = 2
const copiesBits = 0x0f

/** The encoding byte of a new sibling. `codec`: the client's, 0 to 3. `copies`: 1 to 16, the bucket's n. */
export function withMode(codec: number, conflicts: Conflicts, volatile: boolean, copies: number): number {
  return (
    (codec & codecBits) |
    (((copies - 1) & copiesBits) << copiesShift) |
    (conflicts === 'last-write-wins' ? lastWriteWinsBit : 0) |
    (volatile ? volatileBit : 0)
  )
}

/** The client's codec number. */
export function codecOf(encoding: number): number {
  return encoding & codecBits
}

/**
 * How an object, or two that are merged, resolve conflicts: by the mode of their latest write. So replicas that know this write
 * agree, even while a bucket has objects of both modes.
 */
export function conflictsOf(object: StoredObject, other?: StoredObject): Conflicts {
  let latest = latestOf(object)
  if (other !== undefined && isLater(latestOf(other), latest)) latest = latestOf(other)
  return (latest.encoding & lastWriteWinsBit) === 0 ? 'siblings' : 'last-write-wins'
}

/** True when all values belong to a bucket with durability 'memory': the object is never written to the store. */
export function isVolatile(object: StoredObject): boolean {
  for (const { encoding } of object.siblings) if (!isVolatileEncoding(encoding)) return false
  return true
}

/** On how many nodes the object belongs: the greatest number of its values. */
export function copiesOf(object: StoredObject): number {
  let copies = 1
  for (const { encoding } of object.siblings) copies = Math.max(copies, copiesOfEncoding(encoding))
  return copies
}

export function copiesOfEncoding(encoding: number): number {
  return ((encoding >>> copiesShift) & copiesBits) + 1
}

/** The same version with at least so many copies; `object` itself when nothing changes. */
export function withCopies(object: StoredObject, copies: number): StoredObject {
  const isEnough = (encoding: number) => copiesOfEncoding(encoding) >= copies
  if (object.siblings.every(({ encoding }) => isEnough(encoding))) return object
  const raised = (copies - 1) << copiesShift
  const siblings = object.siblings.map((sibling) => {
    const { encoding } = sibling
    if (isEnough(encoding)) return sibling
    return { ...sibling, encoding: (encoding & ~(copiesBits << copiesShift)) | raised }
  })
  return { clock: object.clock, siblings }
}

/**
 * The same versions with this place: in memory only or not, and on how many nodes. Each host gives a bucket a place of its own. What the
 * object resolves conflicts by stays.
 */
export function withPlace(
  { clock, siblings }: StoredObject,
  volatile: boolean,
  copies: number,
): StoredObject {
  const place = ((copies - 1) << copiesShift) | (volatile ? volatileBit : 0)
  return {
    clock,
    siblings: siblings.map((sibling) => {
      return { ...sibling, encoding: (sibling.encoding & (lastWriteWinsBit | codecBits)) | place }
    }),
  }
}

export function isVolatileEncoding(encoding: number): boolean {
  return (encoding & volatileBit) !== 0
}
