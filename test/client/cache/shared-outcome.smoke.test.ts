// A call that waits for the load of another thread receives its result, also if that result is not stored.

import { setImmediate } from 'node:timers/promises'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '../../../dist/index.js'
import { openShared } from '../helpers.js'

const cluster = await openShared()

test('an entry that was stored and invalidated a moment ago does not hide the result of a load', async () => {
  const attached = await Cluster.attach(cluster.handle())
  onTestFinished(() => attached.close())
  const [own, other] = [cluster.cache<string>('prices'), attached.cache<string>('prices')]
  const results = new Set<string>()
  // The entry and the waiting call must fall into the same millisecond, which takes a few tries.
  for (let round = 0; round < 100; round++) {
    const key = `lamp-${round}`
    await own.set(key, 'old', { tags: [key] })
    await own.invalidate(key, 'gone')
    const { promise: started, resolve: start } = deferred()
    const { promise: joined, resolve: join } = deferred()
    const loaded = own.getOrSet(key, async ({ keep }) => {
      keep({ store: false })
      start()
      await joined
      return 'first'
    })
    await started
    const waited = other.getOrSet(key, () => 'second')
    await expect.poll(async () => (await other.stats()).joined, { interval: 1 }).toBeGreaterThan(round)
    await setImmediate()
    join()
    for (const result of await Promise.all([loaded, waited])) results.add(result)
  }
  expect([...results]).toEqual(['first'])
})

function deferred(): { promise: Promise<void>; resolve: () => void } {
  let resolve = () => {}
  const promise = new Promise<void>((settle) => {
    resolve = settle
  })
  return { promise, resolve }
}
