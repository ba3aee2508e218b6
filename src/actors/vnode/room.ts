// Decides which writes a node without a directory refuses when its memory is full. Only the coordinator
// checks, before it writes anything. Replicas, hints and repairs store whatever it has accepted.
//
// Invariant: a write that removes data, adds none, or completes work that has begun is never refused.

import { bucketOf } from '../../base/internal-key.js'
import type { Key } from '../../base/units.js'
import { type Action, decodeOperation, type Operation } from '../../core/crdt/operation.js'
import { stepsOf } from '../../core/crdt/sequence.js'
import { isRead, type Put } from '../../core/protocol/write.js'
import { isLocked } from '../../core/versions/lock-version.js'
import type { StoredObject } from '../../core/versions/object.js'
import { liveSiblings } from '../../core/versions/read.js'
import { isTransactionBucket, recordsBucket } from '../../transactions/ports.js'
import { addsNothingEncoding, decodeRecord } from '../../transactions/records.js'
import type { VnodeTurn } from '../actor.js'
import type { Room } from '../storage.js'
import type { Refusal } from './operations.js'

/** The object that a put has created, its encoded size, and the object that it replaces. */
interface Replacement {
  readonly local: StoredObject | undefined
  readonly object: StoredObject
  readonly bytes: number
}

type Additions = readonly (readonly [key: Key, bytes: number])[]

/** These can lengthen a value, because it records which node has changed it. */
const removals: readonly Action[] = [
  'delete-fields',
  'delete-members-of-field',
  'delete-members',
  'take-members',
]

export function refusalForRoom(message: Put, replacement: Replacement, turn: VnodeTurn): Refusal | undefined {
  const { room } = turn.objects
  if (room === undefined || message.level === 'memory') return undefined
  const shortage = room.shortageFor(additionsOf(message, replacement, room, turn))
  return shortage && { code: 'memory-full', details: { ...shortage } }
}

function additionsOf(
  message: Put,
  { local, object, bytes }: Replacement,
  room: Room,
  turn: VnodeTurn,
): Additions {
  const { key, change } = message
  if (change === 'delete' || change === 'touch' || isRead(message)) return []
  // A transaction is checked as a whole, at its commit record.
  if (isLocked(object) || isLocked(local)) return []
  const bucket = bucketOf(key)
  if (isTransactionBucket(bucket)) return bucket === recordsBucket ? additionsOfRecord(message, room) : []
  // In the buckets of locks and queues, only a new job is written with this condition.
  if (message.exact && message.condition !== 'absent' && turn.deciders.isManaged(key)) return []
  if (change === 'operation' && isRemoval(decodeOperation(message.value))) return []
  const [before, after] = [valueBytes(local, turn), valueBytes(object, turn)]
  if (after === undefined) return []
  if (before === undefined) return [[key, room.sizeOf(key, bytes)]]
  return after > before ? [[key, after - before]] : []
}

function additionsOfRecord({ encoding, value }: Put, room: Room): Additions {
  if (encoding === addsNothingEncoding) return []
  return [...decodeRecord(value).writes].flatMap(([key, written]) =>
    written === undefined ? [] : [[key, room.sizeOf(key, written.bytes.length)] as const],
  )
}

function isRemoval(operation: Operation): boolean {
  if (operation.action !== 'sequence') return removals.includes(operation.action)
  return stepsOf(operation).every((step) => isRemoval(step.operation))
}

/** Returns undefined if no value is live. Each further sibling counts, even if it is empty. */
function valueBytes(object: StoredObject | undefined, { wall }: VnodeTurn): number | undefined {
  const live = object === undefined ? [] : liveSiblings(object, wall)
  return live.length === 0 ? undefined : live.reduce((sum, { value }) => sum + value.length + 1, 0)
}
