// A worker that reads random keys from an object buffer until the test stops it. It checks that each value is
// intact, belongs to the key, and is no older than the previous read of that key.

import { parentPort, workerData } from 'node:worker_threads'

const { memory, control, keys, seed, urls } = workerData
const { copied, ObjectReader } = await import(urls.reader)
const { ObjectCopy } = await import(urls.copy)
const { soughtOf, versionOf } = await import(urls.values)
const { seededRandom } = await import(urls.random)

const reader = new ObjectReader(memory)
const random = seededRandom(seed)
const sought = Array.from({ length: keys }, (_, number) => soughtOf(number))
const seen = new Float64Array(keys)
const copy = new ObjectCopy()
const report = { reads: 0, found: 0, torn: 0, stale: 0 }

parentPort.postMessage('reading')
const words = new Int32Array(control)
while (Atomics.load(words, 0) === 0) {
  for (let i = 0; i < 100; i++) {
    // Mostly a few hot keys, which are overwritten during reads.
    const number = Math.floor(random() ** 3 * keys)
    const result = reader.copyInto(sought[number], copy)
    report.reads++
    if (result !== copied) continue
    report.found++
    const version = versionOf(number, copy.value)
    if (version < 0) report.torn++
    else if (version < seen[number]) report.stale++
    else seen[number] = version
  }
  Atomics.store(words, 1, report.found)
}
parentPort.postMessage(report)
