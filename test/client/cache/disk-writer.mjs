// A process that changes a kept cache with a small budget at random. Each value has a version. After a set or
// a removal has returned, it logs the version below which the key must never be found again.

import { randomBytes } from 'node:crypto'
import { appendFileSync } from 'node:fs'
import { seededRandom } from '../../../dist/base/random.js'
import { Cluster } from '../../../dist/ringspun.js'

const { cluster: options, cache: cacheOptions, log, seed, keys } = JSON.parse(process.argv[2])
const cluster = await Cluster.open({ ...options, log: () => {} })
const cache = cluster.cache('kept', cacheOptions)
const random = seededRandom(seed, 1)
const lanes = 8
let changes = 0

async function change(key) {
  const version = seed * 1_000_000 + ++changes
  const value = { version, padding: randomBytes(random() < 0.5 ? 8_000 : 40_000) }
  const tagged = { tags: [key] }
  const choice = random()
  if (choice < 0.55) return cache.getOrSet(key, () => value, tagged)
  if (choice < 0.8) await cache.set(key, value, tagged)
  else if (choice < 0.9) await cache.delete(key)
  else await cache.invalidate(key, 'gone')
  appendFileSync(log, `${key} ${version}\n`)
}

// Each lane has its own keys, so the changes of a key are in order.
for (let lane = 0; lane < lanes; lane++) {
  void (async () => {
    for (;;) {
      await change(String(lane + lanes * Math.floor((random() * keys) / lanes)))
      process.send(cache.stats().diskBytes)
    }
  })()
}
