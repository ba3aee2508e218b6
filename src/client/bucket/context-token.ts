// A context token consists of an encoded context (core/versions/context-codec.ts), a period, and the node
// that responded to the read first. The next write prefers that node as its coordinator (Dynamo 5), but does
// not depend on it.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { NodeId } from '../../base/units.js'
import { decodeContext } from '../../core/versions/context-codec.js'
import type { Context } from '../../core/versions/object.js'
import type { ContextToken } from '../api/api.js'
import { describe } from '../arguments/keys.js'

export type Secret = readonly [number, number]

export function writeToken(context: string, coordinator: NodeId): ContextToken {
  return coordinator === 0 ? context : `${context}.${coordinator.toString(36)}`
}

export function readToken(
  token: ContextToken | undefined,
  hash: number,
  secret: Secret,
): { readonly context: Context | undefined; readonly coordinator: NodeId } {
  if (token === undefined) return { context: undefined, coordinator: 0 }
  if (typeof token !== 'string')
    throw new RingspunError('context-invalid', `a context must be a string, got ${describe(token)}`)
  const dot = token.lastIndexOf('.')
  if (dot < 0) return { context: decodeContext(token, hash, secret), coordinator: 0 }
  const text = token.slice(dot + 1)
  const coordinator = Number.parseInt(text, 36)
  // parseInt ignores trailing characters, so the string is compared as well.
  const isKnown = coordinator > 0 && coordinator <= limits.nodesMax && coordinator.toString(36) === text
  if (!isKnown) throw new RingspunError('context-invalid', 'this string is not a context')
  return { context: decodeContext(token.slice(0, dot), hash, secret), coordinator }
}
