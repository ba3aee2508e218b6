// Loads entries of object buffers into the processor's caches, many at a time, before any of them is read ("group prefetching": Chen,
// Ailamaki, Gibbons, Mowry, ICDE 2004). A processor overlaps ten loads and more if none depends on another and few instructions lie
// between them. So each step is done for all objects before the next: slot of the index, entry, further lines of the entry.
//
// Invariant: nothing is written, and no result depends on the words that are read, which may be garbage.

import { entryHeaderBytes, entryWord, keyLengthShift } from './layout.js'

/** Words of a cache line. */
const lineWords = 16
/** Word of the last load. Entries of up to 180 bytes are loaded whole, wherever in a line they begin. */
const lastWord = 44
/** Slots searched for a hash: two lines at most. */
const placesMax = 8

export class Prefetcher {
  private readonly memories: Int32Array[] = []
  private readonly hashes: Int32Array
  private readonly words: Int32Array
  private count = 0
  /** Written so that the compiler keeps the loads. */
  loaded = 0

  constructor(most: number) {
    this.hashes = new Int32Array(most)
    this.words = new Int32Array(most)
  }

  /** `word`: the home of the hash in `memory`. */
  add(memory: Int32Array, hash: number, word: number): void {
    const at = this.count
    if (at === this.words.length) return
    this.memories[at] = memory
    this.hashes[at] = hash
    this.words[at] = word
    this.count = at + 1
  }

  /** Loads all that was added, and forgets it. */
  load(): void {
    const { memories, words, hashes, count } = this
    let loaded = 0
    for (let i = 0; i < count; i++) loaded |= (memories[i] as Int32Array)[words[i] as number] as number
    for (let i = 0; i < count; i++) {
      const memory = memories[i] as Int32Array
      const hash = hashes[i] as number
      let word = words[i] as number
      for (const end = word + 2 * placesMax; word < end && memory[word] !== hash; ) word += 2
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
