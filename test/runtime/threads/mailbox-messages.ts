// Self-verifying messages: an incarnation, a sequence number, and bytes derived from both. Most are small.
// Some are larger than a quarter of the ring, so that they are sent in pieces.

const pattern = Buffer.from(Array.from({ length: 1 << 16 }, (_, i) => (i * 167 + (i >>> 7) * 13) & 0xff))
const headerBytes = 8

/** The size of the largest message that `writeMessage` creates. */
export const messageBytesMax = 20_000

function spread(life: number, number: number): number {
  return Math.imul(number ^ Math.imul(life, 0x9e3779b1), 0x85ebca6b) >>> 8
}

function lengthOf(life: number, number: number): number {
  const random = spread(life, number)
  if (random % 509 === 0) return headerBytes + (random % (messageBytesMax - headerBytes))
  return headerBytes + (random % 300)
}

/** Writes the message and returns its length. */
export function writeMessage(into: Buffer, life: number, number: number): number {
  const length = lengthOf(life, number)
  into.writeUInt32LE(life, 0)
  into.writeUInt32LE(number, 4)
  pattern.copy(
    into,
    headerBytes,
    spread(life, number) & 0x7fff,
    (spread(life, number) & 0x7fff) + length - headerBytes,
  )
  return length
}

export function lifeOf(bytes: Buffer, start: number): number {
  return bytes.readUInt32LE(start)
}

export function numberOf(bytes: Buffer, start: number): number {
  return bytes.readUInt32LE(start + 4)
}

/** Returns whether the range holds exactly one intact message. */
export function isWhole(bytes: Buffer, start: number, end: number): boolean {
  if (end - start < headerBytes) return false
  const life = lifeOf(bytes, start)
  const number = numberOf(bytes, start)
  if (end - start !== lengthOf(life, number)) return false
  const at = spread(life, number) & 0x7fff
  return pattern.compare(bytes, start + headerBytes, end, at, at + end - start - headerBytes) === 0
}
