// Knows whether the nodes share libuv's thread pool with an application. The pool has one queue, so an
// application's password hashes or file operations delay every call that is queued after them.

import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads'
import { randomBytes } from '../../base/system/entropy.js'
import { runtime } from '../../base/system/node-process.js'

const ownsPoolKey = 'ringspun.owns-pool'

/** Declares that no application runs in this process. Call it before any node thread is spawned. */
export function declarePoolOwned(): void {
  setEnvironmentData(ownsPoolKey, true)
}

/** Bun and Deno have no libuv pool. */
export function isPoolShared(): boolean {
  return runtime === 'node' && getEnvironmentData(ownsPoolKey) !== true
}

/** Sends a trivial job through the pool's queue. */
export function probePool(done: () => void): void {
  randomBytes(1, done)
}
