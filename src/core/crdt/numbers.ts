// Parses numbers in stored bytes, which are either decimal strings as Redis writes them or MessagePack
// numbers. Integers have 64 bits.

import { textOf } from '../../base/bytes.js'

/** How a client has encoded the bytes of a value (client/values/codec.ts). */
export const codecs = { bytes: 0, text: 1, messagePack: 2 } as const

export const integerMin = -(2n ** 63n)
export const integerMax = 2n ** 63n - 1n

const integerForm = /^(?:0|-?[1-9][0-9]{0,18})$/
const digitsMax = 20

/** Parses a stored integer. Returns undefined unless the bytes are an integer that fits in 64 bits. */
export function integerOf(codec: number, bytes: Uint8Array): bigint | undefined {
  if (codec === codecs.messagePack) return packedInteger(bytes)
  if (bytes.length === 0 || bytes.length > digitsMax) return undefined
  const text = textOf(bytes, 0, bytes.length)
  if (!integerForm.test(text)) return undefined
  const value = BigInt(text)
  return fits(value) ? value : undefined
}

export function fits(value: bigint): boolean {
  return value >= integerMin && value <= integerMax
}

/** Parses a MessagePack number, which is big-endian, as an integer. */
function packedInteger(bytes: Uint8Array): bigint | undefined {
  const { length } = bytes
  const type = bytes[0]
  if (type === undefined) return undefined
  if (length === 1 && (type < 0x80 || type >= 0xe0)) return BigInt((type << 24) >> 24)
  const view = new DataView(bytes.buffer, bytes.byteOffset, length)
  // Floats and integers have the types 0xca to 0xd3, whose two lowest bits give the width.
  const bits = 8 << (type & 3)
  if (type < 0xca || type > 0xd3 || length !== 1 + bits / 8) return undefined
  if (type === 0xcb) return ofFloat(view.getFloat64(1))
  if (type === 0xca) return ofFloat(view.getFloat32(1))
  let value = 0n
  for (let at = 1; at < length; at++) value = (value << 8n) | BigInt(bytes[at] as number)
  const signed = type >= 0xd0 ? BigInt.asIntN(bits, value) : value
  return fits(signed) ? signed : undefined
}

function ofFloat(value: number): bigint | undefined {
  return Number.isSafeInteger(value) ? BigInt(value) : undefined
}
