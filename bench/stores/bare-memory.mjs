// The lower bound for a read of two copies in shared memory: one index slot in each, the entry that it names,
// one entry copied, the other compared. No keys, no hashes, no validation, no concurrent writer. How much the
// read slows down with more objects depends only on the machine's caches.

import { useLargePages } from '../../dist/base/system/large-pages.js'

/** 176 bytes for each entry, the size of an object with a value of 100 bytes. */
const entryWords = 44
/** Coprime to powers of ten, so each object gets a slot of its own. */
const scatter = 7_368_787

export function bareMemory(objects) {
  const copies = [openCopy(objects), openCopy(objects)]
  const target = new Int32Array(entryWords)
  return (number) => {
    const place = ((number * 31) % objects) * 2
    const [one, other] = copies
    const from = one[place + 1]
    const beside = other[place + 1]
    for (let i = 0; i < entryWords; i++) target[i] = one[from + i]
    let differs = 0
    for (let i = 0; i < entryWords; i++) differs |= other[beside + i] ^ target[i]
    return differs
  }
}

function openCopy(objects) {
  const memory = new SharedArrayBuffer(objects * (entryWords + 2) * 4)
  useLargePages(memory)
  const words = new Int32Array(memory)
  for (let place = 0; place < objects; place++) {
    const entry = objects * 2 + ((place * scatter) % objects) * entryWords
    words[place * 2 + 1] = entry
    for (let i = 0; i < entryWords; i += 16) words[entry + i] = place
  }
  return words
}
