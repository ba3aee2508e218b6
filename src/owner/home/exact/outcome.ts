// Computes what a request does to a key, by the same rules as the decider of an exact bucket on one host
// (actors/vnode/put.ts). It has no state, so a request can be evaluated again after a conflict.

import { isBlockedByLock, unmetCondition } from '../../../actors/vnode/conditional-puts.js'
import { refusalOf } from '../../../actors/vnode/operations.js'
import { copyBytes } from '../../../base/bytes.js'
import { randomFraction } from '../../../base/system/entropy.js'
import type { Millis } from '../../../base/units.js'
import type { ExactRequest, ExactResponse } from '../../../client/home/exact/route.js'
import { decodeOperation } from '../../../core/crdt/operation.js'
import { expiryTime, type Put, type PutFailed, type PutResponse } from '../../../core/protocol/write.js'
import { lockCodec } from '../../../core/versions/lock-version.js'
import { codecOf, withMode } from '../../../core/versions/mode.js'
import type { Dot, Sibling, StoredObject, Timestamp } from '../../../core/versions/object.js'
import { encodeObject } from '../../../core/versions/object-codec.js'
import { type Operated, operate } from '../../../core/versions/operate.js'
import { contextOf, liveSiblings } from '../../../core/versions/read.js'
import { nextWriteTimestamp } from '../../../core/versions/write.js'
import { objectOf } from './entries.js'

export interface Outcome {
  /** The key's object afterwards. It is the given object itself if the request writes nothing. */
  readonly object: StoredObject | undefined
  readonly response: ExactResponse
}

const noBytes = new Uint8Array(0)
/** The home orders all additions, so a counter needs only one sum, whichever host adds to it. */
const counterNode = 1

/** A write gets a timestamp greater than `after`, whatever the wall clock says. */
export function outcomeOf(
  request: ExactRequest,
  before: StoredObject | undefined,
  dot: Dot,
  wall: Millis,
  after: Timestamp = 0,
): Outcome {
  if (request.type === 'get')
    return {
      object: before,
      response: { type: 'get-answered', object: before && copyOf(before), fastest: 0 },
    }
  const live = before && liveSiblings(before, expiryTime(request, wall))[0]
  const made = failureOf(request, before, wall) ?? newVersion(request, before, live, dot, wall, after)
  if ('code' in made) return { object: before, response: made }
  const response: PutResponse = {
    type: 'put-answered',
    context: contextOf(made.object),
    stored: request.w,
    // The durable copy is the home's. This host's replicas reach the disk in the background.
    durable: 0,
    level: request.level,
    existed: live !== undefined,
    previous:
      request.returnPrevious && before ? copyBytes(encodeObject(copyOf(before), request.hash)) : undefined,
    result: made.result,
  }
  return { object: made.object, response }
}

/** Callers may change the bytes that they receive. */
function copyOf({ clock, siblings }: StoredObject): StoredObject {
  return { clock, siblings: siblings.map((sibling) => ({ ...sibling, value: copyBytes(sibling.value) })) }
}

function failureOf(put: Put, before: StoredObject | undefined, wall: Millis): PutFailed | undefined {
  // The transaction started before the bucket had a home, or runs in a process of an earlier release.
  if (put.change === 'value' && put.encoding === lockCodec)
    return {
      type: 'put-failed',
      code: 'option-invalid',
      details: { because: 'transactions do not span hosts' },
    }
  // A transaction may have locked the key before the bucket was given its home.
  if (isBlockedByLock(put, before))
    return { type: 'put-failed', code: 'condition-failed', details: { locked: true } }
  return unmetCondition(put, before, expiryTime(put, wall))
}

function newVersion(
  put: Put,
  before: StoredObject | undefined,
  live: Sibling | undefined,
  dot: Dot,
  wall: Millis,
  after: Timestamp,
): Operated | PutFailed {
  const { change, conflicts, expires } = put
  const stamp = nextWriteTimestamp(before, put.context, after, wall)
  if (change === 'operation' || (change === 'touch' && live?.type !== undefined)) {
    const operated = operate(before, change === 'touch' ? 'expire' : decodeOperation(put.value), {
      node: counterNode,
      dot,
      stamp,
      wall: expiryTime(put, wall),
      expires,
      conflicts,
      isVolatile: false,
      replicaCount: 1,
      isExact: true,
      clockEntriesMax: 1,
      random: randomFraction,
    })
    return 'refused' in operated ? { type: 'put-failed', ...refusalOf(operated) } : operated
  }
  const source = change === 'touch' ? (live as Sibling) : put
  const deleted = change === 'delete'
  const object = objectOf({
    dot,
    stamp,
    expires: put.keepExpiry ? (live?.expires ?? 0) : expires,
    deleted,
    encoding: withMode(codecOf(source.encoding), conflicts, false, 1),
    value: deleted ? noBytes : source.value,
  })
  return { object, result: undefined }
}
