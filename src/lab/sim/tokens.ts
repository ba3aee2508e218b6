// Passes contexts through their signed string form, as applications do (Dynamo 4.1: "opaque"). Occasionally,
// a corrupted token or a token for another key is tried first, and must be rejected.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { hashOf, type Ring } from '../../core/ring/ring.js'
import { decodeContext, encodeContext } from '../../core/versions/context-codec.js'
import type { Context } from '../../core/versions/object.js'
import { internalKey } from './client.js'

/** One forgery is attempted for every this many contexts. */
const forgedEvery = 5

/** Returns the decoded context. `complain` is called if a forged token is accepted. */
export function throughToken(
  ring: Ring,
  key: string,
  context: Context,
  index: number,
  complain: (text: string) => void,
): Context {
  const hash = hashOf(ring, internalKey(key))
  const token = encodeContext(context, hash, ring.seed)
  if (index % forgedEvery === 0) {
    const forged = forgedOf(token, index)
    const isElsewhere = forged === token
    try {
      decodeContext(forged as string, isElsewhere ? hash ^ 1 : hash, ring.seed)
      complain(`${key}: ${String(forged)} for ${token}`)
    } catch (error) {
      if (!(error instanceof RingspunError)) throw error
    }
  }
  return decodeContext(token, hash, ring.seed)
}

/** Returns a corrupted token, or the unchanged token, which the caller then tries with another key. */
function forgedOf(token: string, index: number): unknown {
  const at = index % token.length
  switch (Math.floor(index / forgedEvery) % 5) {
    case 0:
      return token
    case 1:
      return token.slice(0, at)
    case 2:
      return token.slice(0, at) + (token[at] === 'A' ? 'B' : 'A') + token.slice(at + 1)
    case 3:
      return token.padEnd(limits.contextBytesMax * 2, 'A')
    default:
      return index
  }
}
