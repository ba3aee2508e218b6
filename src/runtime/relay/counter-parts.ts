// Finds the changed parts of a thread's counters, for processes that have a copy of them. A thread has many
// counters, and most are 0.

import type { NodeId } from '../../base/units.js'
import type { Counters } from '../shared/counters.js'
import type { CountersPart } from './messages.js'

const partLength = 64

/** Returns the parts of the counters that differ from `known`, and updates `known`. */
export function changedParts(thread: NodeId, row: Float64Array, known: Float64Array): CountersPart[] {
  const parts: CountersPart[] = []
  for (let at = 0; at < row.length; at += partLength) {
    const values = row.slice(at, at + partLength)
    if (bytesOf(values).equals(bytesOf(known.subarray(at, at + partLength)))) continue
    known.set(values, at)
    parts.push({ thread, at, values })
  }
  return parts
}

/** Counters are compared as bytes, because some of the doubles hold names. */
function bytesOf({ buffer, byteOffset, byteLength }: Float64Array): Buffer {
  return Buffer.from(buffer, byteOffset, byteLength)
}

export function takeParts(counters: Counters, parts: readonly CountersPart[]): void {
  for (const { thread, at, values } of parts) counters.rowOf(thread).set(values, at)
}
