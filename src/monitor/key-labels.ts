// How the dashboard names a key: a label for people, and an id for URLs.
//
// Invariant: different keys get different ids, and labels that look different.

import { isUtf8 } from 'node:buffer'
import { createHash } from 'node:crypto'
import { escapeCharacter, printable } from '../base/printable.js'
import type { KeyLabel } from './source.js'

/** A key can have 64 KiB, but a URL must fit into the 8 KiB that servers and proxies allow for headers. */
const idBytesMax = 1024
const labelCharactersMax = 200

/** Visible ASCII with single inner spaces, which resembles neither hex nor an escape sequence. */
const plainKey = /^(?!0x)[!-[\]-~]+( [!-[\]-~]+)*$/

function digestOf(key: Uint8Array): string {
  return createHash('sha256').update(key).digest('hex')
}

/** The id of a long key is its prefix and its digest. */
export function idOf(key: Uint8Array): string {
  const prefix = Buffer.from(key.subarray(0, idBytesMax)).toString('base64url')
  return key.length > idBytesMax ? `${prefix}.${digestOf(key)}` : prefix
}

export function isLongId(id: string): boolean {
  return id.includes('.')
}

/** Returns the whole key, unless the id is a long one. */
export function prefixOf(id: string): Buffer {
  return Buffer.from(id.split('.', 1)[0] as string, 'base64url')
}

/** Bytes that are not UTF-8 are shown in hex, at most `hexBytesMax` of them. */
export function textOfBytes(bytes: Uint8Array, hexBytesMax = bytes.length): string {
  const view = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
  return isUtf8(view) ? view.toString() : `0x${view.toString('hex', 0, hexBytesMax)}`
}

export function labelOf(key: Uint8Array): KeyLabel {
  const whole = textOfBytes(key)
  const text = printable(whole.slice(0, labelCharactersMax))
  if (whole.length > labelCharactersMax) {
    const detail = `${key.length.toLocaleString('en')} bytes, SHA-256 ${digestOf(key).slice(0, 16)}`
    return { text, isCut: true, detail }
  }
  if (!isUtf8(key)) return { text, detail: 'binary' }
  if (plainKey.test(whole)) return { text }
  return { text, detail: JSON.stringify(whole).replace(/[^ -~]/gu, escapeCharacter) }
}
