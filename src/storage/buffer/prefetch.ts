// Prefetches object buffer entries into the CPU cache, many at a time, before any of them is read ("group
// prefetching": Chen, Ailamaki, Gibbons, Mowry, ICDE 2004). A CPU overlaps ten or more loads if they are
// independent and few instructions lie between them. Each step is therefore done for all objects before the
// next: the index slot, the entry, and the entry's further cache lines.
//
// Invariant: nothing is written, and no result depends on the words that are read, which may be garbage.

import { entryHeaderBytes, entryWord, keyLengthShift } from './layout.js'

/** The words in a cache line. */
const lineWords = 16
/** The offset of the last word loaded. Entries of up to 180 bytes load whole at any cache line alignment. */
const lastWord = 44
/** The most slots searched for a hash, which span at most two cache lines. */
const placesMax = 8

export class Prefetcher {
  private readonly memories: Int32Array[] = []
  private readonly hashes: Int32Array
  private readonly words: Int32Array
  private count = 0
  /** Written only so that the compiler does not remove the loads. */
  loaded = 0

  constructor(most: number) {
    this.hashes = new Int32Array(most)
    this.words = new Int32Array(most)
  }

  /** `word` is the offset of the hash's home slot in `memory`. */
  add(memory: Int32Array, hash: number, word: number): void {
    const at = this.count
    if (at === this.words.length) return
    this.memories[at] = memory
    this.hashes[at] = hash
    this.words[at] = word
    this.count = at + 1
  }

  /** Prefetches everything that was added, and resets the list. */
  load(): void {
    const { memories, words, hashes, count } = this
    let loaded = 0
    for (let i = 0; i < count; i++) loaded |= (memories[i] as Int32Array)[words[i] as number] as number
    for (let i = 0; i < count; i++) {
      const memory = memories[i] as Int32Array
      const hash = hashes[i] as number
      let word = words[i] as number
      for (const end = word + 2 * placesMax; word < end && memory[word] !== hash;) word += 2
      const entry = (memory[word + 1] as number) << 1
      words[i] = entry >= 0 && entry < memory.length - lastWord ? entry : 0
    }
    for (let i = 0; i < count; i++) {
      const memory = memories[i] as Int32Array
      const word = words[i] as number
      loaded |=
        (memory[word] as number) |
        (memory[word + lineWords] as number) |
        (memory[word + 2 * lineWords] as number) |
        (memory[word + lastWord] as number)
    }
    // A put reads the checksum at the end of the object that it replaces (core/merkle/tree.ts).
    for (let i = 0; i < count; i++) {
      const memory = memories[i] as Int32Array
      const word = words[i] as number
      const keyLength = (memory[word + entryWord.state] as number) >>> keyLengthShift
      const bytes = entryHeaderBytes + keyLength + (memory[word + entryWord.valueLength] as number)
      const end = word + (bytes >> 2)
      if (end > word + lastWord && end < memory.length) loaded |= memory[end] as number
    }
    this.loaded = loaded
    this.count = 0
  }
}
