// Draws the incarnation of a life, for a node or for the gateway of an application's thread.

import { randomBytes } from 'node:crypto'
import type { Incarnation } from '../../base/units.js'

/** 53 random bits, never 0. docs/internals/versions.md says why that is enough. */
export function newIncarnation(): Incarnation {
  const bytes = randomBytes(8)
  return (bytes.readUInt32LE(0) & 0x1f_ffff) * 0x1_0000_0000 + bytes.readUInt32LE(4) || 1
}
