// One of several threads that read, load and invalidate the same keys in random order. For each key, shared
// memory holds the origin's version and a floor. The floor is the origin's version when the last invalidation
// started, and is written after that invalidation has returned.
//
// Invariant: a call never returns a version below the floor that it saw when it started.

import { parentPort, workerData } from 'node:worker_threads'
import { Cluster } from '../../../dist/ringspun.js'

const { handle, versions, floors, seed, keys, steps, refreshes } = workerData
const origin = new Int32Array(versions)
const floor = new Int32Array(floors)
const cluster = await (workerData.shared
  ? Cluster.open({ ...workerData.shared, log: () => {} })
  : Cluster.attach(handle))
/** With `refreshes`, values become stale at once, so every call triggers a background reload. */
const lifetime = refreshes ? { ttl: 1, stale: 600_000 } : { ttl: 600_000 }
const cache = cluster.cache('races', { jitter: 0, ...lifetime })
const groups = Array.from({ length: 16 }, (_, index) => cache.namespace(`group${index}`))

/** Mulberry32, a seeded random number generator. */
function randomOf(start) {
  let state = start
  return (below) => {
    state = (state + 0x6d2b79f5) | 0
    let mixed = Math.imul(state ^ (state >>> 15), 1 | state)
    mixed = (mixed + Math.imul(mixed ^ (mixed >>> 7), 61 | mixed)) ^ mixed
    return ((mixed ^ (mixed >>> 14)) >>> 0) % below
  }
}

const turns = (count) =>
  new Promise((resolve) => {
    const turn = (left) => (left === 0 ? resolve() : setImmediate(turn, left - 1))
    turn(count)
  })

const faults = []
let loads = 0

async function race(key) {
  const random = randomOf(seed * 1_000_003 + key)
  const group = groups[key % groups.length]
  const name = `key ${key}`
  const load = async (context) => {
    loads++
    context.keep({ tags: [`tag ${key}`] })
    await turns(random(3))
    const version = Atomics.load(origin, key)
    await turns(random(12))
    return version
  }
  const trail = []
  const read = async (what, call) => {
    const least = Atomics.load(floor, key)
    const version = await call()
    trail.push(`${what} ${version}`)
    if (version !== undefined && version < least)
      faults.push(`key ${key}: ${what} gave ${version}, not ${least}: ${trail.join(', ')}`)
  }
  const invalidate = async (what, call) => {
    const version = Atomics.add(origin, key, 1) + 1
    await call()
    trail.push(`${what} ${version}`)
    for (let known = Atomics.load(floor, key); known < version; known = Atomics.load(floor, key))
      Atomics.compareExchange(floor, key, known, version)
  }
  const actions = [
    () => read('getOrSet', () => group.getOrSet(name, load)),
    () => read('getOrSet', () => group.getOrSet(name, load)),
    () => read('getOrSet', () => group.getOrSet(name, load)),
    () => read('get', () => group.get(name)),
    () => read('peek', () => group.peek(name)?.value),
    () => invalidate('delete', () => group.delete(name)),
    () =>
      invalidate('invalidate', () =>
        group.invalidate(`tag ${key}`, random(2) === 0 && !refreshes ? 'stale' : 'gone'),
      ),
    () => (random(8) === 0 ? invalidate('clear', () => group.clear()) : turns(1)),
  ]
  for (let step = 0; step < steps; step++) {
    await turns(random(6))
    await actions[random(actions.length)]()
  }
  await read('getOrSet', () => group.getOrSet(name, load))
}

parentPort.postMessage('ready')
parentPort.once('message', async () => {
  const sideBySide = 64
  for (let key = 0; key < keys; key += sideBySide) {
    const some = Array.from({ length: Math.min(sideBySide, keys - key) }, (_, index) => race(key + index))
    await Promise.all(some)
  }
  parentPort.postMessage({ faults, loads })
  await cluster.close()
})
