// A cache shared by all threads of a process: four threads request the same page at once, and only one
// renders it.
// Run it with: node examples/cache.mjs

import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { Cluster } from 'ringspun'

const options = { ttl: 60_000, grace: 600_000, retryAfter: 0 }

/** Runs in every thread, including the main thread. */
async function visit(cluster, visitors) {
  const pages = cluster.cache('pages', options)
  const render = async () => {
    await new Promise((resolve) => setTimeout(resolve, 200))
    return '<h1>News</h1>'
  }
  const all = Array.from({ length: visitors }, () => pages.getOrSet('/news', render))
  return (await Promise.all(all)).filter((page) => page === '<h1>News</h1>').length
}

if (isMainThread) {
  const cluster = await Cluster.open()
  const workers = [1, 2, 3].map(() => new Worker(new URL(import.meta.url), { workerData: cluster.handle() }))
  const answers = workers.map((worker) => new Promise((resolve) => worker.once('message', resolve)))
  console.log('In each of four threads, a thousand visitors request a page that takes 200 ms to render.')
  const served = await Promise.all([visit(cluster, 1000), ...answers])
  const pages = cluster.cache('pages', options)
  console.log(
    `${served.reduce((sum, each) => sum + each)} visitors got the page. It was rendered ${pages.stats().loads} time.`,
  )

  console.log('\nThe page is invalidated, and now the origin is down.')
  await pages.clear('stale')
  const fails = () => Promise.reject(new Error('the origin is down'))
  console.log('Visitors still get:', await pages.getOrSet('/news', fails))
  await cluster.close()
} else {
  const cluster = await Cluster.attach(workerData)
  parentPort.postMessage(await visit(cluster, 1000))
  await cluster.close()
}
