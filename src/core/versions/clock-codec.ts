// The encoding of clock entries in objects, contexts and messages. Decoding validates what merging relies on:
// the order, the ranges, and the absence of NaN.
//
//     f64 actor, varint counter, varint counter - line + 1 (0: all events of the actor), u32 time
//
// Objects and contexts without lines omit the third field.

import { Malformed, type Reader, type Writer } from '../../base/bytes.js'
import type { ClockEntry, VersionVector } from './object.js'

export function writeEntry(writer: Writer, { actor, counter, line, time }: ClockEntry): void {
  writer.f64(actor)
  writer.varint(counter)
  writer.varint(line === undefined ? 0 : counter - line + 1)
  writer.u32(time)
}

function readEntry(reader: Reader, hasLines: boolean): ClockEntry {
  const actor = actorOf(reader)
  const counter = counterOf(reader)
  const back = hasLines ? reader.varint() : 0
  const time = reader.u32()
  if (back > counter) throw new Malformed('a line out of range')
  return back === 0 ? { actor, counter, time } : { actor, counter, line: counter - back + 1, time }
}

/** Reads `count` entries. */
export function readClock(reader: Reader, count: number, hasLines: boolean): VersionVector {
  // The common case. An array grown from empty would reserve space for seventeen elements.
  if (count === 1) return [readEntry(reader, hasLines)]
  const clock: ClockEntry[] = []
  let last: ClockEntry | undefined
  let full: ClockEntry | undefined
  for (let i = 0; i < count; i++) {
    const entry = readEntry(reader, hasLines)
    const isAfter =
      last === undefined ||
      entry.actor > last.actor ||
      (entry.actor === last.actor && (entry.line ?? 0) > (last.line ?? 0))
    const isCovered = full?.actor === entry.actor && full.counter >= entry.counter
    if (!isAfter || isCovered) throw new Malformed('clock out of order')
    if (entry.line === undefined) full = entry
    clock.push(entry)
    last = entry
  }
  return clock
}

export function actorOf(reader: Reader): number {
  const actor = reader.f64()
  if (!Number.isSafeInteger(actor) || actor < 1) throw new Malformed('an actor out of range')
  return actor
}

export function counterOf(reader: Reader): number {
  const counter = reader.varint()
  if (counter === 0) throw new Malformed('a counter of 0')
  return counter
}
