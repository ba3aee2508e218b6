// An application thread for tests. It attaches to the cluster and calls cache methods in response to `{ id,
// action, args }` messages.
//
// Shared memory layout: word 0 counts loads, word 1 is the origin's version, which loaders read, word 2 is
// set when a loader starts, and word 3 is set when the test releases the loaders that it holds.

import { setTimeout as sleep } from 'node:timers/promises'
import { parentPort, workerData } from 'node:worker_threads'
import { Cluster } from '../../../dist/ringspun.js'

const { handle, memory, cache: cacheName } = workerData
const words = new Int32Array(memory)
const cluster = await (workerData.shared ? Cluster.open(workerData.shared) : Cluster.attach(handle))
const caches = new Map()

function cacheOf({ name = cacheName, options = {} }) {
  const id = JSON.stringify([name, options])
  if (!caches.has(id)) caches.set(id, cluster.cache(name, options))
  return caches.get(id)
}

/**
 * Creates a loader that reads the origin and sleeps for `ms`. Loads numbered below `exitsBefore` then exit
 * the thread, and those below `throwsBefore` throw. With `hangs`, the loader waits until it is aborted.
 * With `isHeld`, it does not finish before the test releases it.
 */
function loaderOf({ ms = 20, exitsBefore = 0, throwsBefore = 0, hangs = false, isHeld = false, keep = {} }) {
  return async (load) => {
    const number = Atomics.add(words, 0, 1)
    const version = Atomics.load(words, 1)
    Atomics.store(words, 2, 1)
    Atomics.notify(words, 2)
    load.keep(keep)
    await sleep(ms)
    while (isHeld && Atomics.load(words, 3) === 0) await sleep(5)
    if (number < exitsBefore) process.exit(1)
    if (number < throwsBefore)
      throw Object.assign(new TypeError(`load ${number} failed`), { code: 'E_ORIGIN' })
    if (hangs)
      await new Promise((_, reject) =>
        load.signal.addEventListener('abort', () => reject(load.signal.reason)),
      )
    return { version, text: 'x'.repeat(50) }
  }
}

const plainError = ({ name, message, code }) => ({ name, message, code })

const actions = {
  /** Makes `calls` concurrent calls to `getOrSet`, and returns each distinct result with its count. */
  async ask({ key = 'key', calls = 1, plan = {}, call, ...cache }) {
    const all = Array.from({ length: calls }, () => cacheOf(cache).getOrSet(key, loaderOf(plan), call))
    const results = new Map()
    for (const { value, reason } of await Promise.allSettled(all)) {
      const text = JSON.stringify(
        reason === undefined ? { version: value.version } : { error: plainError(reason) },
      )
      results.set(text, (results.get(text) ?? 0) + 1)
    }
    return [...results].map(([text, count]) => ({ ...JSON.parse(text), count }))
  },
  /** Calls a loader that throws an HTTP error, and returns the properties of the error that the call got. */
  notFound: ({ key = 'key', ...cache }) =>
    cacheOf(cache)
      .getOrSet(key, () => Promise.reject(Object.assign(new Error('gone'), { status: 410 })))
      .catch((error) => ({ ...error, message: error.message })),
  addTier: ({ options }) =>
    void cluster.cache(cacheName, { ...options, tier: { get: async () => undefined } }),
  peek: ({ key = 'key', ...cache }) => cacheOf(cache).peek(key),
  invalidate: ({ tags, how, ...cache }) => cacheOf(cache).invalidate(tags, how),
  clear: ({ how, ...cache }) => cacheOf(cache).clear(how),
  delete: ({ key = 'key', ...cache }) => cacheOf(cache).delete(key),
  set: ({ key = 'key', value, ...cache }) => cacheOf(cache).set(key, value),
  stats: (cache) => cacheOf(cache).stats(),
  close: () => cluster.close(),
}

parentPort.on('message', async ({ id, action, args }) => {
  try {
    parentPort.postMessage({ id, result: await actions[action](args) })
  } catch (error) {
    parentPort.postMessage({ id, error: plainError(error) })
  }
})
parentPort.postMessage({ id: 0 })
