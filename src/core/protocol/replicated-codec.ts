// Encodes `replicated` in one byte. Bits 0 and 1 hold the level, bit 2 `existed`, bit 3 `overtaken` and bit 4
// `mayBeDisplaced`. If bit 5 is set, the timestamp `before` follows.

import { Malformed, type Reader, type Writer } from '../../base/bytes.js'
import type { Timestamp } from '../versions/object.js'
import type { Level, Replicated } from './write.js'

export const levels: readonly Level[] = ['memory', 'os', 'disk']
export const levelNumber: Readonly<Record<Level, number>> = { memory: 0, os: 1, disk: 2 }

const hasBefore = 32

/** The interned messages, indexed by their byte, so that messages with the same content share one object. */
const replicatedMessages: readonly (Replicated | undefined)[] = Array.from({ length: 32 }, (_, flags) => {
  const level = levels[flags & 3]
  if (level === undefined) return undefined
  return {
    type: 'replicated',
    level,
    ...((flags & 4) !== 0 && { existed: true }),
    ...((flags & 8) !== 0 && { overtaken: true }),
    ...((flags & 16) !== 0 && { mayBeDisplaced: true }),
  }
})

export function replicatedMessage(
  level: Level,
  existed: boolean,
  overtaken: boolean,
  mayBeDisplaced: boolean,
  before?: Timestamp,
): Replicated {
  const message = replicatedMessages[
    flagsOfReplicated({ level, existed, overtaken, mayBeDisplaced })
  ] as Replicated
  return before === undefined ? message : { ...message, before }
}

export function writeReplicated(writer: Writer, message: Replicated): void {
  const { before } = message
  writer.u8(flagsOfReplicated(message) | (before === undefined ? 0 : hasBefore))
  if (before !== undefined) writer.f64(before)
}

export function readReplicated(reader: Reader): Replicated {
  const flags = reader.u8()
  const message = replicatedOf(flags & ~hasBefore)
  return (flags & hasBefore) === 0 ? message : { ...message, before: reader.f64() }
}

export function flagsOfReplicated(message: Omit<Replicated, 'type'>): number {
  const { level, existed, overtaken, mayBeDisplaced } = message
  return (
    levelNumber[level] |
    (existed === true ? 4 : 0) |
    (overtaken === true ? 8 : 0) |
    (mayBeDisplaced === true ? 16 : 0)
  )
}

/** Returns the message for a byte. Throws `Malformed` for an unknown level. */
export function replicatedOf(flags: number): Replicated {
  const message = replicatedMessages[flags]
  if (message === undefined) throw new Malformed('unknown level')
  return message
}
