// Helpers for the checks of assumptions: starting a thread from source code, waiting for its messages and its
// exit, and failing with a reason. This is plain JavaScript without dependencies, because
// scripts/package/check-package.mjs runs the checks on every supported version of Node.js.

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'

/** Throws when an assumption does not hold. */
export function hold(isSo, reason) {
  if (!isSo) throw new Error(reason)
}

/** The result of a check that cannot run on this machine. */
export function skipped(reason) {
  return { skipped: reason }
}

const preamble = `
  const { parentPort, workerData } = require('node:worker_threads')
  const words = workerData.words && new Int32Array(workerData.words)
`

/**
 * Starts a thread that runs `source`. The source can use `parentPort`, `workerData` and `words`, which is a
 * view of `workerData.words`.
 */
export function thread(source, workerData = {}, options = {}) {
  return new Worker(preamble + source, { eval: true, workerData, ...options })
}

/** Allocates zeroed words in shared memory. */
export function sharedWords(count = 16) {
  return new Int32Array(new SharedArrayBuffer(count * 4))
}

export async function message(from) {
  const [value] = await once(from, 'message')
  return value
}

/** Collects the exit codes of a worker, and returns them along with a promise for the first. */
export function watchExit(worker) {
  const codes = []
  const first = new Promise((resolve) => {
    worker.on('exit', (code) => {
      codes.push(code)
      resolve(code)
    })
  })
  return { codes, first }
}

/** Waits for several rounds of the event loop, so that everything that is due can run. */
export async function rounds(count = 5) {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve))
}

/** Blocks until a word reaches a value, without running the event loop. */
export function awaitWord(words, at, value) {
  const end = Date.now() + 4_000
  for (let seen = Atomics.load(words, at); seen < value; seen = Atomics.load(words, at)) {
    hold(Date.now() < end, `word ${at} is ${seen} and not ${value}`)
    Atomics.wait(words, at, seen, 10)
  }
}

/** Wraps a callback-style call of the store in a promise. */
export function promised(call) {
  return new Promise((resolve, reject) => {
    call((error, result) => (error === undefined ? resolve(result) : reject(error)))
  })
}
