// Scans JSON text before it is parsed. `JSON.parse` rounds long integers, and it can allocate twenty times
// the size of its input, so both have to be dealt with first.
//
// Invariant: every function runs in linear time on any input, including malformed JSON.

import { RingspunError } from '../base/errors.js'
import { limits } from '../base/limits.js'

export const [quote, backslash, comma, colon] = [34, 92, 44, 58]
export const [openBrace, closeBrace, openBracket, closeBracket] = [123, 125, 91, 93]

export const isOpening = (code: number): boolean => code === openBrace || code === openBracket
export const isClosing = (code: number): boolean => code === closeBrace || code === closeBracket
export const isSpace = (code: number): boolean => code === 32 || code === 10 || code === 13 || code === 9

/** Wraps each integer that a float would round in an object: `{"<marker>":"<digits>"}`. */
export function markLongIntegers(text: string, marker: string): string {
  if (!/\d{16}/.test(text)) return text
  const tokens = /"|-?\d[\d.eE+-]*/g
  let marked = ''
  let copied = 0
  for (let found = tokens.exec(text); found !== null; found = tokens.exec(text)) {
    const [token] = found
    if (token === '"') {
      let at = tokens.lastIndex
      while (at < text.length && text.charCodeAt(at) !== quote)
        at += text.charCodeAt(at) === backslash ? 2 : 1
      tokens.lastIndex = at + 1
    } else if (token.length >= 16 && /^-?[1-9]\d+$/.test(token) && !Number.isSafeInteger(Number(token))) {
      marked += `${text.slice(copied, found.index)}{"${marker}":"${token}"}`
      copied = tokens.lastIndex
    }
  }
  return marked + text.slice(copied)
}

/** The position of the quote that closes the string at `from`, or the end of the text. */
function endOfString(json: Buffer, from: number): number {
  let at = from + 1
  while (at < json.length && json[at] !== quote) at += json[at] === backslash ? 2 : 1
  return Math.min(at, json.length)
}

/** No stored byte takes more JSON than this: `{"$bytes":""},` is stored as two bytes. */
const expansionMax = 8
/** Room for the key, the expiry and the property names around a value. */
const envelopeBytes = limits.keyBytesMax + 256

/** Throws `value-too-large` if the value in this JSON text is certain to exceed the limit. */
export function checkJsonSize(json: Buffer, valueBytesMax: number): void {
  const bytesMax = valueBytesMax + envelopeBytes
  if (json.length <= bytesMax) return
  if (json.length <= expansionMax * bytesMax && leastStoredBytes(json) <= bytesMax) return
  const reason = `the value is too large: its JSON has ${json.length} bytes, and values are limited to ${valueBytesMax} bytes`
  throw new RingspunError('value-too-large', reason, { bytes: json.length, limit: valueBytesMax })
}

const markerName = /^"\$(?:bytes|date|bigint|number|undefined|hole|object|counter|set)"/

/** A lower bound: one byte for each value, property name and character, and nothing for type markers. */
function leastStoredBytes(json: Buffer): number {
  let bytes = 0
  let isInMarker = false
  let previous = 0
  for (let at = 0; at < json.length; at++) {
    const code = json[at] as number
    if (isSpace(code)) continue
    if (code === comma || (isOpening(previous) && !isClosing(code))) bytes++
    if (code === quote) {
      const end = endOfString(json, at)
      const isContent: boolean = isInMarker && previous === colon
      isInMarker = !isContent && json[at + 1] === 36 && markerName.test(json.toString('latin1', at, at + 12))
      if (!isContent && !isInMarker) bytes += leastCharacters(json, at + 1, end)
      at = end
    } else if (code === colon && !isInMarker) bytes++
    previous = code
  }
  return bytes
}

function leastCharacters(json: Buffer, from: number, end: number): number {
  let count = 0
  for (let at = from; at < end; count++) at += json[at] !== backslash ? 1 : json[at + 1] === 117 ? 6 : 2
  return count
}

/** Merged replicas can hold more siblings than a put may create. */
const detachedMax = 10 * limits.siblingsMax
const siblingsName = /^"siblings"\s*:\s*\[/

/**
 * Cuts the elements of the top-level array "siblings" out of an entry, so that they can be checked and parsed
 * one at a time. In `rest`, a 0 takes the place of each.
 */
export function detachSiblings(json: Buffer): { readonly rest: Buffer; readonly siblings: Buffer[] } {
  const siblings: Buffer[] = []
  let depth = 0
  let first = -1
  let start = -1
  for (let at = 0; at < json.length && siblings.length < detachedMax; at++) {
    const code = json[at] as number
    if (code === quote) {
      const mayMatch = depth === 1 && first < 0 && json[at + 1] === 115
      const name = mayMatch ? siblingsName.exec(json.toString('latin1', at, at + 32))?.[0] : undefined
      if (name !== undefined) first = start = at + name.length
      at = endOfString(json, at)
    } else if (first >= 0 && depth === 2 && (code === comma || isClosing(code))) {
      siblings.push(json.subarray(start, at))
      start = at + 1
      if (code !== comma) break
    } else if (isOpening(code)) depth++
    else if (isClosing(code)) depth--
  }
  if (siblings.length === 0) return { rest: json, siblings }
  const placeholders = Buffer.from(siblings.map(() => '0').join())
  return { rest: Buffer.concat([json.subarray(0, first), placeholders, json.subarray(start - 1)]), siblings }
}
