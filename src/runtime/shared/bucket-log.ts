// The latest changes to buckets, as a ring buffer in shared memory. A thread reads it synchronously, and so
// needs no turn of its event loop to learn of a change (client/attach/bucket-follower.ts).
//
//     end of the last record | end of the record being written | per record: length, JSON
//
// Invariants: only the owning thread writes, and it never waits for a reader. A reader detects that its next
// record has been overwritten. Positions count bytes, and wrap around like 32-bit integers.

import { createSharedMemory, loadWord } from '../../base/system/shared-memory.js'

const endWord = 0
const reservedWord = 1
const headerBytes = 8
const lengthBytes = 4
/** A power of two, with room for a few thousand changes. */
const ringBytes = 256 * 1024

export function createBucketLog(): SharedArrayBuffer {
  return createSharedMemory('bucket log', headerBytes + ringBytes)
}

export class BucketLog<Change> {
  private readonly words: Int32Array
  private readonly ring: Uint8Array

  constructor(memory: SharedArrayBuffer) {
    this.words = new Int32Array(memory, 0, headerBytes / 4)
    this.ring = new Uint8Array(memory, headerBytes, ringBytes)
  }

  get end(): number {
    return loadWord(this.words, endWord)
  }

  /** Returns the new end. */
  append(change: Change): number {
    const record = Buffer.concat([Buffer.alloc(lengthBytes), Buffer.from(JSON.stringify(change))])
    record.writeInt32LE(record.length - lengthBytes)
    const start = this.end
    const end = (start + record.length) | 0
    Atomics.store(this.words, reservedWord, end)
    for (const [at, byte] of record.entries()) Atomics.store(this.ring, (start + at) & (ringBytes - 1), byte)
    return Atomics.store(this.words, endWord, end)
  }

  /** Reads the record that starts at a position before `end`. Returns undefined if it was overwritten. */
  read(position: number): { readonly change: Change; readonly end: number } | undefined {
    const length = this.copy(position, lengthBytes)?.readInt32LE()
    const json = length === undefined ? undefined : this.copy(position + lengthBytes, length)
    return json && { change: JSON.parse(json.toString()), end: (position + lengthBytes + json.length) | 0 }
  }

  private copy(position: number, length: number): Buffer | undefined {
    const bytes = Buffer.alloc(length)
    for (let at = 0; at < length; at++) bytes[at] = Atomics.load(this.ring, (position + at) & (ringBytes - 1))
    return (Atomics.load(this.words, reservedWord) - position) >>> 0 <= ringBytes ? bytes : undefined
  }
}
