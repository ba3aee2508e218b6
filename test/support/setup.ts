// Runs before each test file.

import fc from 'fast-check'
import { afterAll, beforeEach, expect, inject, vi } from 'vitest'
import { setCodeFolder } from '../../src/runtime/threads/ready-threads.js'
import { endFile } from './end-of-file.js'
import { isTimeout, waitTimedOut } from './retried.js'

// Property tests draw the same cases in every run, so a commit passes or fails on every machine alike.
// `RINGSPUN_RUNS=50` draws more cases (see runs.ts).
fc.configureGlobal({ seed: 1 })

// Nodes start from V8's code cache for earlier nodes, as they do in a holder process. This saves a fifth of
// the cost of a cluster.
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

// A fast path for equal typed arrays, which Vitest would compare property by property. If they differ, Vitest
// still does that, and reports where.
expect.addEqualityTesters([
  (a, b) => {
    const areAlike = ArrayBuffer.isView(a) && ArrayBuffer.isView(b) && a.constructor === b.constructor
    return areAlike && bytesOf(a).equals(bytesOf(b)) ? true : undefined
  },
])
