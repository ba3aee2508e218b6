// Generates the random incarnation number for one run of a node, or of an application thread's gateway.

import { randomBytes } from '../../base/system/entropy.js'
import type { Incarnation } from '../../base/units.js'

/** Returns 53 random bits, never 0. docs/internals/versions.md explains why that is enough. */
export function newIncarnation(): Incarnation {
  const bytes = randomBytes(8)
  return (bytes.readUInt32LE(0) & 0x1f_ffff) * 0x1_0000_0000 + bytes.readUInt32LE(4) || 1
}
