// Runs before each file of tests.

import fc from 'fast-check'
import { afterAll, beforeEach, expect, inject, vi } from 'vitest'
import { setCodeFolder } from '../../src/runtime/threads/ready-threads.js'
import { endFile } from './end-of-file.js'
import { isTimeout, waitTimedOut } from './retried.js'

// Tests by properties draw the same cases in each run, so a commit is green or red on every machine. `RINGSPUN_RUNS=50` draws further
// cases (runs.ts).
fc.configureGlobal({ seed: 1 })

// Nodes begin with the code that V8 has made for earlier ones, as those of a holder do. That saves a fifth of the cost of a cluster.
setCodeFolder(inject('codeFolder'))

afterAll(endFile)

// A wrong result fails at once. The configuration file cannot pass a function as the condition.
beforeEach(({ task }) => {
  if (typeof task.retry === 'number') task.retry = { count: task.retry, condition: isTimeout }
})

// Files share a process, so this runs repeatedly on the same `vi`.
if (vi.waitFor.name !== 'waitForMarked') {
  const { waitFor } = vi
  vi.waitFor = function waitForMarked(callback, options) {
    return waitFor(callback, options).catch((error: Error) => {
      error.cause ??= new Error(waitTimedOut)
      throw error
    })
  }
}

const bytesOf = ({ buffer, byteOffset, byteLength }: ArrayBufferView) =>
  Buffer.from(buffer, byteOffset, byteLength)

// Vitest compares typed arrays by the names of their elements. It still does where they differ, and says where.
expect.addEqualityTesters([
  (a, b) => {
    const areAlike = ArrayBuffer.isView(a) && ArrayBuffer.isView(b) && a.constructor === b.constructor
    return areAlike && bytesOf(a).equals(bytesOf(b)) ? true : undefined
  },
])
