// A reader of handover-reads.long.test.ts. `floors` has the oldest version that each key may still have,
// first for the bucket and then for the cache. An odd version is a value, and an even one a removal.
//
// While `control[0]` is 1, a blocking reader does not yield to its event loop, so only the fence can stop it.

import { setTimeout as sleep } from 'node:timers/promises'
import { parentPort, workerData } from 'node:worker_threads'

const { entry, options, floors, issued, control, isBlocking } = workerData
const { Cluster } = await import(entry)
const cluster = await Cluster.open({ conflicts: 'siblings', ...options, log: () => {} })
const [bucket, cache] = [cluster.bucket('rows'), cluster.cache('pages', { ttl: 600_000 })]
const keys = floors.length / 2
const faults = new Set()
const counts = {}
const pending = new Set()
const unanswered = Symbol('unanswered')

const reads = [
  ['getSync', 0, (key) => (bucket.getSync(key) ?? { value: unanswered }).value],
  [
    'get',
    0,
    (key) =>
      bucket.get(key).then(
        ({ value }) => value,
        () => unanswered,
      ),
  ],
  ['cache.peek', keys, (key) => cache.peek(key)?.value ?? unanswered],
  ['cache.get', keys, async (key) => (await cache.get(key)) ?? unanswered],
]

async function check([name, offset, read], key) {
  if (pending.has(name + key)) return
  pending.add(name + key)
  const floor = Atomics.load(floors, offset + key)
  const value = await read(`${key}`)
  pending.delete(name + key)
  if (value === unanswered) return
  counts[name] = (counts[name] ?? 0) + 1
  const isLost = value === undefined && floor % 2 === 1 && Atomics.load(issued, offset + key) === floor
  if (isLost || value < floor) faults.add(`${name} of ${key} returned ${value} after version ${floor}`)
}

parentPort.postMessage('ready')
while (Atomics.load(control, 0) !== 2) {
  for (let key = 0; key < keys; key++) for (const read of reads) void check(read, key)
  Atomics.add(control, isBlocking ? 1 : 2, 1)
  await (isBlocking && Atomics.load(control, 0) === 1 ? Atomics.wait(control, 0, 1, 3) : sleep(3))
}
await cluster.close()
parentPort.postMessage({ faults: [...faults], counts })
