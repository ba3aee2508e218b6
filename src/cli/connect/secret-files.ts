// Reads the small text files that hold passwords, certificates and private keys.
//
// Invariants: a password file fails closed. A line that may not have been meant as a password is never
// accepted as one, and no message quotes the contents of a file.

import { closeSync, openSync, readSync } from 'node:fs'
import { RingspunError } from '../../base/errors.js'
import { decodeText } from '../../tables/text.js'

const fileBytesMax = 1024 * 1024
/** The current password, and the next one while clients switch to it. */
const passwordsMax = 2

const blank = /^[\s\p{Default_Ignorable_Code_Point}]*$/u
const comment = /^\s*(#+|\/\/|;)(\s|$)/
/** Tab is the only control character people type. NUL usually means UTF-16 without a byte order mark. */
const controlCharacter = /[^\P{Cc}\t]/u

function invalid(path: string, reason: string, cause?: unknown): RingspunError {
  return new RingspunError('option-invalid', reason, { file: path }, cause)
}

/** Stops reading at the limit, because the file may be a pipe or a device without an end. */
function readBytes(path: string): Buffer {
  const bytes = Buffer.alloc(fileBytesMax + 1)
  let length = 0
  let file: number | undefined
  try {
    file = openSync(path, 'r')
    for (let count = -1; count !== 0 && length < bytes.length; length += count)
      count = readSync(file, bytes, length, bytes.length - length, null)
  } catch (error) {
    const { code, message } = error as NodeJS.ErrnoException
    throw invalid(path, `cannot read ${path}: ${code ?? message}`, error)
  } finally {
    if (file !== undefined) closeSync(file)
  }
  if (length > fileBytesMax) throw invalid(path, `${path} has more than ${fileBytesMax} bytes`)
  return bytes.subarray(0, length)
}

export function textIn(path: string): string {
  return decodeText(readBytes(path))
}

/** Returns one or two passwords, one per line. Blank lines and comments are skipped. */
export function passwordsIn(path: string): readonly string[] {
  const lines = textIn(path)
    .split(/\r\n?|\n/)
    .map((text, index) => ({ text: text.replace(/^\ufeff/, ''), place: `line ${index + 1} of ${path}` }))
    .filter(({ text }) => !blank.test(text) && !comment.test(text))
  if (lines.length === 0) throw invalid(path, `${path} holds no password`)
  for (const { text, place } of lines) {
    if (controlCharacter.test(text) || text.includes('\ufffd'))
      throw invalid(path, `${place} is not plain text: save the file as UTF-8, without control characters`)
    if (lines.length > 1 && /^\s*#/.test(text))
      throw invalid(path, `${place} could be a comment or a password: put a space after "#", or remove it`)
  }
  if (lines.length > passwordsMax)
    throw invalid(path, `${path} has ${lines.length} passwords: keep at most ${passwordsMax}, one per line`)
  return lines.map(({ text }) => text)
}
