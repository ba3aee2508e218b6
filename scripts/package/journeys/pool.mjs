// An application with a Piscina pool. Between tasks, Piscina blocks the event loop of its workers.

import { setTimeout as sleep } from 'node:timers/promises'
import { Piscina } from 'piscina'
import { Cluster } from 'ringspun'

/** Returns the stale page, and leaves a refresh running when the task ends. */
export default async function render(handle) {
  const cluster = await Cluster.attach(handle)
  await cluster.bucket('results').put('last', 'done')
  await cluster.cache('pages').set('home', 'old')
  await sleep(300)
  return cluster.cache('pages').getOrSet('home', () => sleep(200, 'new'))
}

if (!Piscina.isWorkerThread) {
  const cluster = await Cluster.open()
  const results = cluster.bucket('results', { conflicts: 'last-write-wins' })
  const pages = cluster.cache('pages', { ttl: 200, stale: 3_000 })
  const pool = new Piscina({ filename: import.meta.url, minThreads: 1, maxThreads: 1 })
  console.log(await pool.run(cluster.handle())) // old
  await sleep(3_200)
  // The worker's lease on the key lasts 30 seconds.
  const stuck = sleep(15_000, 'still waiting for the worker', { ref: false })
  console.log(await Promise.race([pages.getOrSet('home', () => 'new'), stuck])) // new
  await cluster.admin.makeExact('results')
  console.log((await results.get('last')).value) // done
  await cluster.admin.dropBucket('results')
  await pool.destroy()
  await cluster.close()
}
