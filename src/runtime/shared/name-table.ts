// Bucket names in shared memory, each with a number. Several tables are built on it.
//
//     header, whose second word is the number of entries | per entry: number, length of the name, name
//
// Invariants: only the owning thread creates entries. An entry is never removed or moved.

import { latin1Slice, latin1Write } from '../../base/bytes.js'

const countWord = 1
/** The header's other words belong to the table that contains these entries. */
const headerWords = 16
/** An entry holds the number, the length, and 64 characters. */
const entryWords = 18
const numberAt = 0
const lengthAt = 1
const nameAt = 2

/** Returns the size of the whole table. */
export function tableBytes(entriesMax: number): number {
  return (headerWords + entriesMax * entryWords) * 4
}

/** A view of the entries, usable from any thread. */
export class NameTable {
  private readonly words: Int32Array
  private readonly bytes: Buffer
  /** The index of each name that this thread has read. */
  private readonly entries = new Map<string, number>()

  constructor(
    memory: SharedArrayBuffer,
    private readonly entriesMax: number,
    offset = 0,
  ) {
    this.words = new Int32Array(memory, offset, (memory.byteLength - offset) >>> 2)
    this.bytes = Buffer.from(memory, offset, memory.byteLength - offset)
  }

  indexOf(name: string): number | undefined {
    this.read()
    return this.entries.get(name)
  }

  /** Returns 0 for a name without an entry. */
  numberOf(name: string): number {
    const entry = this.indexOf(name)
    return entry === undefined ? 0 : Atomics.load(this.words, wordOf(entry) + numberAt) >>> 0
  }

  /** Adds to the number of a name, if it has an entry. */
  add(name: string, amount: number): void {
    const entry = this.indexOf(name)
    if (entry !== undefined) Atomics.add(this.words, wordOf(entry) + numberAt, amount)
  }

  names(): Iterable<string> {
    this.read()
    return this.entries.keys()
  }

  private read(): void {
    const count = Atomics.load(this.words, countWord)
    for (let entry = this.entries.size; entry < count; entry++) {
      const word = wordOf(entry)
      const start = (word + nameAt) * 4
      const length = this.words[word + lengthAt] as number
      this.entries.set(latin1Slice(this.bytes, start, start + length), entry)
    }
  }

  /** How many more names fit. */
  get room(): number {
    this.read()
    return this.entriesMax - this.entries.size
  }

  /** Only the owning thread may call this, and there must be room for the name. */
  set(name: string, number: number): void {
    this.read()
    const entry = this.entries.get(name) ?? this.entries.size
    const word = wordOf(entry)
    Atomics.store(this.words, word + numberAt, number | 0)
    if (this.entries.has(name)) return
    latin1Write(this.bytes, name, (word + nameAt) * 4)
    this.words[word + lengthAt] = name.length
    Atomics.store(this.words, countWord, entry + 1)
  }
}

function wordOf(entry: number): number {
  return headerWords + entry * entryWords
}
