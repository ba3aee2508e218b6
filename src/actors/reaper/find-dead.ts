// Finds dead objects: reads through the partitions of which this node is the first replica, page by page, with pauses so that
// requests do not get slower. After a round without any object that is dead or expires, the next round waits until one is written.

import { onlyMalformed } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import { type Signature, sign } from '../../merkle/tree.js'
import type { Envelope } from '../../protocol/envelope.js'
import type { RowsRead } from '../../protocol/pages.js'
import { preferenceList } from '../../ring/preference.js'
import { hashOf, type Ring } from '../../ring/ring.js'
import { isMortal } from '../../versions/encoded-object.js'
import { copiesOf, isVolatile } from '../../versions/mode.js'
import type { StoredObject } from '../../versions/object.js'
import { decodeObject } from '../../versions/object-codec.js'
import { contextOf } from '../../versions/read.js'
import { stampMillis } from '../../versions/stamp.js'
import { nextRequest, type Turn } from '../actor.js'
import { askPage, awaitsPage, hasEnded, pageMsMax, takePage } from '../page-walk.js'
import { requestVotes } from './reap-agreed.js'
import type { ReaperState } from './state.js'

const roundEveryMsMax: Millis = 60_000

/** Asks for the next page, unless one is being read, the candidates are too many, or the next round is not due yet. */
export function readPage(state: ReaperState, turn: Turn): void {
  const { ring, walk } = state
  if (ring === undefined || (walk.request !== 0 && turn.now < walk.askedAt + pageMsMax)) return
  walk.request = 0
  if (state.candidates.size + limits.walkRowsMax > limits.reapsMax) return
  if (hasEnded(walk) && !beginRound(state, ring, turn)) return
  askPage(walk, state.self, nextRequest(state), turn, limits.walkRowsMax)
}

/** False when there is nothing to read. */
function beginRound(state: ReaperState, ring: Ring, turn: Turn): boolean {
  if (turn.now < state.roundDue) return false
  state.roundDue = turn.now + Math.min(turn.reapAfterMs, roundEveryMsMax)
  if (!state.hasFoundMortal && state.mortalsBefore === turn.mortalWrites) return false
  state.hasFoundMortal = false
  state.mortalsBefore = turn.mortalWrites
  for (let partition = 0; partition < ring.partitions; partition++) {
    if (preferenceList(ring, partition)[0] === state.self.node) state.walk.parts.push(partition)
  }
  return !hasEnded(state.walk)
}

export function rowsRead(state: ReaperState, envelope: Envelope, message: RowsRead, turn: Turn): void {
  const { walk, ring } = state
  if (!awaitsPage(walk, envelope.request)) return
  walk.request = 0
  // A page that has failed is read again.
  if (ring === undefined || message.failed) return
  const partition = takePage(walk, message)
  for (const { key, object } of message.rows) {
    if (!isMortal(object) || turn.isCleared(key)) continue
    state.hasFoundMortal = true
    if (state.keys.has(key)) continue
    const hash = hashOf(ring, key)
    const dead = decodeDead(object, hash, turn)
    if (dead === undefined) continue
    const signature: Signature = { high: 0, low: 0 }
    sign(object, hash, signature)
    const { stamp } = contextOf(dead)
    if (turn.isKept(key, stamp)) continue
    const copies = copiesOf(dead)
    requestVotes(state, { partition, key, hash, ...signature, stamp, copies }, turn)
  }
}

/** Undefined unless every version has been dead for reapAfterMs. Volatile objects disappear from memory by themselves. */
function decodeDead(bytes: Uint8Array, hash: number, turn: Turn): StoredObject | undefined {
  let object: StoredObject
  try {
    object = decodeObject(bytes, hash)
  } catch (error) {
    onlyMalformed(error)
    return undefined
  }
  if (isVolatile(object)) return undefined
  for (const { deleted, expires, stamp } of object.siblings) {
    if (!deleted && expires === 0) return undefined
    const diedAt = deleted ? stampMillis(stamp) : expires
    if (turn.wall < diedAt + turn.reapAfterMs) return undefined
  }
  return object
}
