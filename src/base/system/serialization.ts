// V8's serialization, for bytes that another major version of Node.js may have to read. The second byte names
// the format, and V8 refuses every format that is newer than its own. Node.js 20 to 26 use format 15. Format
// 16 only widens the lengths and offsets of array buffers to 64 bits. They are varints, so both formats have
// the same bytes as long as those numbers are below 4 GiB, which every message and route is.
//
// Invariant: only format 16 is relabeled. Nothing is known about later formats, so they keep their number.

import * as v8 from 'node:v8'

const headerTag = 255
const formatAt = 1
const widenedFormat = 16
/** The format that all supported versions of Node.js read. */
export const commonFormat = 15

/** Bun's serialization has no such header. Its processes share a cluster only with each other. */
function formatOf(bytes: Uint8Array): number | undefined {
  return bytes[0] === headerTag ? bytes[formatAt] : undefined
}

export function serialize(value: unknown): Buffer {
  const bytes = v8.serialize(value)
  if (formatOf(bytes) === widenedFormat) bytes[formatAt] = commonFormat
  return bytes
}

/** Also reads format 16, which the stored files of regenerated Next.js routes may have. */
export function deserialize(bytes: Uint8Array): unknown {
  if (formatOf(bytes) !== widenedFormat) return v8.deserialize(bytes)
  const relabeled = Buffer.from(bytes)
  relabeled[formatAt] = commonFormat
  return v8.deserialize(relabeled)
}

/** Returns the format that `serialize` writes in this process. */
export function writtenFormat(): number {
  return formatOf(serialize(null)) ?? commonFormat
}
