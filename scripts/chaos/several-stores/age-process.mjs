// Applies some steps of the history to a directory, and then closes it or crashes.

import { Cluster } from '../../../dist/ringspun.js'
import { retrying, whole } from '../load.mjs'
import { say, sleep } from '../tools.mjs'
import { buckets, changesOf, clusterOptions, stateAfter } from './history.mjs'

const { steps, crashes, overflows, ...given } = JSON.parse(process.argv[2])
const cluster = await Cluster.open({
  conflicts: 'siblings',
  ...given,
  ...clusterOptions,
  threads: 0,
  log: () => {},
})
const patient = { timeout: 60_000 }

async function apply({ bucket: name, key, value }) {
  const bucket = cluster.bucket(name, buckets[name])
  const options = { ...patient, context: (await bucket.get(key, patient)).context }
  await (value === undefined ? bucket.delete(key, options) : bucket.put(key, Buffer.from(value), options))
}

async function waitForReaping(step) {
  const live = stateAfter(step).filter(({ value }) => value !== undefined).length
  while ((await cluster.verify({ deep: true })).listed > 3 * live) await sleep(200)
}

/** A node remembers its last 2 MiB of keys, and its peers can fetch those without reading any range. */
async function overflowRecentKeys() {
  const filler = cluster.bucket('filler', buckets.latest)
  for (let count = 0; count < 40; count++)
    await retrying(() => filler.put('x'.repeat(60_000), Buffer.alloc(17_000), patient))
}

await whole(cluster)
if (overflows) await overflowRecentKeys()
for (const step of steps) {
  await cluster.admin.flush()
  const changes = changesOf(step)
  while (changes.length > 0)
    await Promise.all(changes.splice(0, 24).map((each) => retrying(() => apply(each))))
  if (step === 1) await waitForReaping(step)
}
if (crashes) process.stdout.write('{}\n', () => process.kill(process.pid, 'SIGKILL'))
else await cluster.close().then(() => say('{}'))
