// A worker that writes to an object buffer like a node, until the test terminates it. It puts objects,
// flushes them to a fake store that holds one version number per key, and marks them as flushed. It records
// accepted puts in `acknowledged` and flushed versions in `stored`. Both are shared, and outlive the thread.

import { parentPort, workerData } from 'node:worker_threads'

const { memory, progress, acknowledged, stored, keys, seed, urls } = workerData
const { ObjectBuffer } = await import(urls.buffer)
const { hashOf, isWhole, keyOf, makeValue } = await import(urls.values)
const { seededRandom } = await import(urls.random)

const random = seededRandom(seed)
const buffer = new ObjectBuffer(memory)
const adoption = buffer.adopt(isWhole)
parentPort.postMessage(adoption)
const acknowledgedVersions = new Int32Array(acknowledged)
const storedVersions = new Int32Array(stored)
const words = new Int32Array(progress)

function flush(countMax) {
  const taken = []
  buffer.handOutNext(countMax, 1e9, (key, _hash, value, token) => {
    taken.push({ number: Number(key.slice(2, 8)), token, version: Buffer.from(value).readUInt32LE(4) })
  })
  for (const { number, token, version } of taken) {
    Atomics.store(storedVersions, number, version)
    buffer.markFlushed(keyOf(number), hashOf(number), token)
  }
}

for (;;) {
  const number = Math.floor(random() * keys)
  const version = Math.max(acknowledgedVersions[number], storedVersions[number]) + 2
  const length = Math.floor(random() * (random() < 0.02 ? 12_000 : 700))
  if (buffer.put(keyOf(number), hashOf(number), makeValue(number, version, length), 'unflushed')) {
    Atomics.store(acknowledgedVersions, number, version)
    Atomics.add(words, 0, 1)
  } else flush(1e6)
  if (random() < 0.05) flush(10)
}
