// Operations on counters, maps, sets and strings. The coordinator applies the operation to the key's current
// value. Everything else works as for any put that depends on the stored value.
//
// Invariant: each event of a node is later than all its earlier events on the key, and has seen them
// (core/crdt/typed-value.ts). A complete replica holds all acknowledged events of its node, so only a
// complete replica may apply operations. A fallback may not, because its hints are transient.

import type { ErrorCode, ErrorDetails } from '../../base/errors.js'
import type { Refused } from '../../core/crdt/apply.js'
import { decodeOperation } from '../../core/crdt/operation.js'
import { replacementType } from '../../core/crdt/replacement.js'
import { expiryTime, type Put } from '../../core/protocol/write.js'
import { latestOf } from '../../core/versions/merge.js'
import type { Dot, StoredObject } from '../../core/versions/object.js'
import { operate } from '../../core/versions/operate.js'
import { contextOf, liveSiblings } from '../../core/versions/read.js'
import { nextWriteTimestamp } from '../../core/versions/write.js'
import type { VnodeTurn } from '../actor.js'
import type { NewVersion } from './coordinate.js'
import type { VnodeState } from './state.js'

export interface Refusal {
  readonly code: ErrorCode
  readonly details: ErrorDetails
}

/** True for a put whose result depends on the type of the stored value. */
export function isOperation({ change }: Put, local: StoredObject | undefined): boolean {
  return change === 'operation' || (change === 'touch' && local?.siblings[0]?.type !== undefined)
}

export function operatedVersion(
  state: VnodeState,
  message: Put,
  local: StoredObject | undefined,
  dot: Dot,
  turn: VnodeTurn,
): Pick<NewVersion, 'object' | 'context' | 'result'> | Refusal {
  const wall = expiryTime(message, turn.wall)
  const siblings = local === undefined ? 0 : liveSiblings(local, wall).length
  const { change, value, expires, conflicts, level, n, clockEntriesMax } = message
  if (siblings > 1 && (change === 'touch' || replacementType(decodeOperation(value).action) === undefined))
    return { code: 'too-many-siblings', details: { siblings, limit: 1 } }
  const stamp = nextWriteTimestamp(local, message.context, state.lastStamp, turn.wall)
  state.lastStamp = stamp
  const operated = operate(local, change === 'touch' ? 'expire' : decodeOperation(value), {
    node: state.self.node,
    dot,
    stamp,
    wall,
    expires,
    conflicts,
    isVolatile: level === 'memory',
    replicaCount: n,
    isExact: message.exact,
    clockEntriesMax,
    random: () => turn.random(),
  })
  if ('refused' in operated) return refusalOf(operated)
  // A sequence of operations uses one timestamp per step.
  state.lastStamp = Math.max(stamp, latestOf(operated.object).stamp)
  return { object: operated.object, result: operated.result, context: contextOf(operated.object) }
}

export const refusalCodes: Readonly<Record<Refused['refused'], ErrorCode>> = {
  'wrong-type': 'type-mismatch',
  'not-a-number': 'number-invalid',
  'not-a-decimal': 'number-invalid',
  overflow: 'number-invalid',
  'too-long': 'value-too-large',
  'out-of-bounds': 'condition-failed',
  unchanged: 'condition-failed',
}

export function refusalOf({ refused, count }: Refused): Refusal {
  return { code: refusalCodes[refused], details: { refused, number: count.toString() } }
}
