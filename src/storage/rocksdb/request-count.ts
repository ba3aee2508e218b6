// Works around a defect in rocksdb-native 3.18.1 (docs/internals/dependencies.md). The library counts the
// requests in flight, so that it closes a database only after the last one. It subtracts an iterator whose
// first seek fails twice: when the seek ends, and when the iterator is closed. If the thread later exits with
// a request in flight, the library closes the database twice, which crashes the process.
//
// The count is a word of the database's handle, an ArrayBuffer, and only this thread changes it. This file
// adds the iterator back. It finds the word by observing an increment, so it assumes no struct layout.
//
// Invariant: an iterator is counted exactly once, from its opening until it is closed.

import { assert } from '../../base/assert.js'

export const miscountingVersion = '3.18.1'

export type NativeCall = (...args: unknown[]) => unknown

/** Wraps the native `iteratorOpen`, whose first callback reports the result of the seek. */
export function countingFailedSeeks(iteratorOpen: NativeCall): NativeCall {
  let countAt = -1
  return (...args) => {
    const words = new Int32Array(args[0] as ArrayBuffer)
    const callbackAt = args.findIndex((argument) => typeof argument === 'function')
    const onOpen = args[callbackAt] as NativeCall
    args[callbackAt] = function (this: unknown, error: unknown) {
      if (error) words[countAt] = (words[countAt] as number) + 1
      return onOpen.call(this, error)
    }
    const before = countAt < 0 ? words.slice() : undefined
    iteratorOpen(...args)
    if (before !== undefined) countAt = incrementedWord(before, words)
  }
}

function incrementedWord(before: Int32Array, after: Int32Array): number {
  const changed = [...after.keys()].filter((at) => after[at] !== before[at])
  const [at = 0] = changed
  const isCount = changed.length === 1 && after[at] === (before[at] as number) + 1
  assert(isCount, 'opening an iterator changes only the request count of its database')
  return at
}
