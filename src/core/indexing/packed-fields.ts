// Finds fields in a MessagePack value without decoding it.
//
// Invariant: any program may have written the bytes, so no length or count is trusted beyond their end.

/** Reads a big-endian unsigned integer of `count` bytes. Returns NaN past the end. */
export function uintAt(bytes: Uint8Array, at: number, count: number, end: number): number {
  if (at + count > end) return Number.NaN
  let value = 0
  for (let i = 0; i < count; i++) value = value * 256 + (bytes[at + i] as number)
  return value
}

/** Returns the offset of a property's value, or -1 if there is no such property. */
export function propertyOf(bytes: Uint8Array, from: number, end: number, name: Uint8Array): number {
  let at = from
  const type = bytes[at++] as number
  let count = type & 0x0f
  if (type === 0xde || type === 0xdf) {
    const width = type === 0xde ? 2 : 4
    count = uintAt(bytes, at, width, end)
    at += width
  } else if ((type & 0xf0) !== 0x80) return -1
  for (; count > 0 && at >= 0 && at < end; count--) {
    const value = skip(bytes, at, end)
    if (value < 0 || value >= end) return -1
    if (isText(bytes, at, value, name)) return value
    at = skip(bytes, value, end)
  }
  return -1
}

/** Whether the value from `at` to `end` is this string. */
function isText(bytes: Uint8Array, at: number, end: number, text: Uint8Array): boolean {
  const start = end - text.length
  const head = textHead(bytes[at] as number)
  if (head === 0 || at + head !== start) return false
  for (let i = 0; i < text.length; i++) if (bytes[start + i] !== text[i]) return false
  return true
}

/** Returns the length of a string's header, or 0 if the type byte does not denote a string. */
export function textHead(type: number): number {
  if ((type & 0xe0) === 0xa0) return 1
  return type >= 0xd9 && type <= 0xdb ? 1 + (1 << (type - 0xd9)) : 0
}

/** Returns the offset after a value, or -1 if the value is truncated. */
export function skip(bytes: Uint8Array, from: number, end: number): number {
  let at = from
  for (let left = 1; left > 0; left--) {
    if (!(at < end)) return -1
    const type = bytes[at++] as number
    if (type < 0x80 || type >= 0xe0) continue
    if (type < 0x90) left += 2 * (type & 0x0f)
    else if (type < 0xa0) left += type & 0x0f
    else if (type < 0xc0) at += type & 0x1f
    else if (type >= 0xdc) {
      const width = (type & 1) === 0 ? 2 : 4
      left += uintAt(bytes, at, width, end) * (type >= 0xde ? 2 : 1)
      at += width
    } else {
      const [width, more] = sizes[type - 0xc0] as readonly [number, number]
      at += width + more + (width === 0 ? 0 : uintAt(bytes, at, width, end))
    }
  }
  return at <= end ? at : -1
}

/** For each type byte from 0xc0 on: the width of its length field, and the number of further bytes. */
const sizes: readonly (readonly [width: number, more: number])[] = [
  // nil, unused, false, true; bytes; extensions
  [0, 0],
  [0, 0],
  [0, 0],
  [0, 0],
  [1, 0],
  [2, 0],
  [4, 0],
  [1, 1],
  [2, 1],
  [4, 1],
  // floats, unsigned integers and signed integers
  [0, 4],
  [0, 8],
  [0, 1],
  [0, 2],
  [0, 4],
  [0, 8],
  [0, 1],
  [0, 2],
  [0, 4],
  [0, 8],
  // extensions of a fixed size; strings
  [0, 2],
  [0, 3],
  [0, 5],
  [0, 9],
  [0, 17],
  [1, 0],
  [2, 0],
  [4, 0],
]
