// Runs before each test file.

import fc from 'fast-check'
import { afterAll, beforeEach, expect, inject } from 'vitest'
import { setCodeFolder } from '../../dist/runtime/threads/code-folder.js'
import { endFile } from './end-of-file.js'
import { recordCost } from './file-cost.js'
import { isTimeout } from './retried.js'

// Property tests draw the same cases in every run, so a commit passes or fails on every machine alike.
// `RINGSPUN_RUNS=50` draws more cases (see runs.ts).
fc.configureGlobal({ seed: 1 })

// Nodes start from V8's code cache for earlier nodes, as they do in a holder process. This saves a fifth of
// the cost of a cluster.
setCodeFolder(inject('codeFolder'))

// This is Node's default. Setting it turns off the warning for clusters with more than three nodes.
process.env['UV_THREADPOOL_SIZE'] ??= '4'

if (process.env['RINGSPUN_COSTS']) recordCost(process.env['RINGSPUN_COSTS'])

afterAll(endFile)

// Vitest passes only the last error to the condition, so a timeout during cleanup would excuse a wrong result
// before it. The configuration file cannot pass a function as the condition.
beforeEach(({ task }) => {
  const condition = () => task.result?.errors?.every(isTimeout) === true
  if (typeof task.retry === 'number') task.retry = { count: task.retry, condition }
})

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
