// Remembers the versions that a decider found when it first wrote a key in its term. They reveal the outcome
// of its predecessor's last writes (core/versions/lineage.ts), even after the key has been overwritten.
//
// Invariant: a remembered version is an ancestor of the stored one. Forgetting it can only hide an outcome.

import type { Key } from '../../base/units.js'
import { latestOf } from '../../core/versions/merge.js'
import type { Context, StoredObject } from '../../core/versions/object.js'
import { timestampSeconds } from '../../core/versions/timestamp.js'
import type { VnodeTurn } from '../actor.js'
import type { VnodeState } from './state.js'
import { isOfEarlierTerm } from './term.js'

/** The limit for one partition. Contended keys are among the first that a new decider writes. */
const inheritedMax = 256

/**
 * Called when the decider replaces `local`. It remembers nothing once earlier copies can no longer arrive.
 */
export function noteReplaced(
  state: VnodeState,
  key: Key,
  local: StoredObject | undefined,
  turn: VnodeTurn,
): void {
  const { inherited, strayUntil } = state.term
  if (turn.now >= strayUntil) {
    if (inherited.size > 0) inherited.clear()
  } else if (isInherited(state, local) && (inherited.size < inheritedMax || inherited.has(key))) {
    inherited.set(key, identify(local))
  }
}

/** Returns the version that this term inherited or, if that is forgotten, the stored one. */
export function inheritedVersion(state: VnodeState, key: Key, local: StoredObject | undefined): Context {
  return (isInherited(state, local) ? undefined : state.term.inherited.get(key)) ?? identify(local)
}

function isInherited(state: VnodeState, local: StoredObject | undefined): boolean {
  return local === undefined || isOfEarlierTerm(state, local)
}

/** Names only the latest sibling, because the object's clock may also cover concurrent writes. */
function identify(object: StoredObject | undefined): Context {
  if (object === undefined) return { clock: [], stamp: 0 }
  const { dot, stamp } = latestOf(object)
  return { clock: [{ actor: dot.actor, counter: dot.counter, time: timestampSeconds(stamp) }], stamp }
}
