// Several processes share one cluster. The node:cluster workers all open it the same way, serve the same
// carts, and render a page only once between them.
// Run it with: node examples/workers.mjs

import workers from 'node:cluster'
import { once } from 'node:events'
import { mkdtempSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Cluster, RingspunError } from 'ringspun'

const dir = process.env.SHOP ?? mkdtempSync(join(tmpdir(), 'ringspun-'))
const merge = (versions) => [...new Set(versions.flat())].sort()

/** Runs in each worker. `POST /ann?item=milk` adds to a cart, and `GET /ann` returns it. */
async function serve() {
  // With `shared: true`, the nodes would keep running for a minute after the last worker exits.
  const cluster = await Cluster.open({ dir, shared: { lingerMs: 1_000 } })
  const carts = cluster.bucket('carts', { conflicts: 'siblings' })
  const pages = cluster.cache('pages', { ttl: 60_000 })
  const handlers = {
    async POST(cart, item) {
      for (let tries = 1; ; tries++) {
        try {
          const { values, context } = await carts.get(cart)
          await carts.put(cart, merge([...values, item]), { context })
          return 'added'
        } catch (error) {
          // Adding an item is idempotent, so it is safe to retry.
          if (!(error instanceof RingspunError) || tries === 10) throw error
        }
      }
    },
    async GET(cart) {
      const news = await pages.getOrSet('/news', async () => {
        await new Promise((resolve) => setTimeout(resolve, 200))
        return `rendered by worker ${process.pid}`
      })
      return JSON.stringify({ news, items: merge((await carts.get(cart)).values) })
    },
  }
  const server = createServer(async ({ method, url }, response) => {
    const { pathname, searchParams } = new URL(url, 'http://shop')
    response.end(await handlers[method](pathname, searchParams.get('item')))
  })
  // The workers share this port, which the operating system picks.
  server.listen(0, '127.0.0.1', () => process.send(server.address().port))
  process.once('SIGTERM', async () => {
    // Finish the in-flight requests first.
    await new Promise((resolve) => server.close(resolve))
    await cluster.close()
    process.disconnect()
  })
}

/** Replaces a worker as in a rolling deploy: the new one is serving before the old one exits. */
async function replace(worker) {
  const next = workers.fork({ SHOP: dir })
  await once(next, 'message')
  worker.kill('SIGTERM')
  await once(worker, 'exit')
  return next
}

async function drive() {
  let running = [1, 2, 3].map(() => workers.fork({ SHOP: dir }))
  const [[port]] = await Promise.all(running.map((worker) => once(worker, 'message')))
  const ask = (path, method) =>
    fetch(`http://127.0.0.1:${port}${path}`, { method, headers: { connection: 'close' } })

  console.log('Three workers serve one shop. Ann puts 60 items into her cart, all at once.')
  const add = (item) => ask(`/ann?item=item+${item}`, 'POST')
  await Promise.all(Array.from({ length: 60 }, (_, item) => add(item)))
  const views = await Promise.all(Array.from({ length: 30 }, async () => (await ask('/ann')).json()))
  console.log(`The cart has ${views[0].items.length} of 60 items.`)
  const pages = new Set(views.map(({ news }) => news))
  console.log(`30 visitors read the news page, which was rendered ${pages.size} time.`)

  console.log('\nA deploy replaces all workers, while Ann keeps shopping.')
  let isOver = false
  const deploy = (async () => {
    for (const worker of running) running = [...running.slice(1), await replace(worker)]
    isOver = true
  })()
  let items = 60
  while (!isOver) await add(items++)
  await deploy
  const after = await (await ask('/ann')).json()
  console.log(`Look: she added ${items - 60} items during the deploy.`)
  console.log(`The cart has ${after.items.length === items ? 'all' : after.items.length} of them.`)
  console.log(
    `The news page is ${pages.has(after.news) ? 'still' : 'no longer'} the one that the old workers rendered.`,
  )
  for (const worker of running) worker.kill('SIGTERM')
}

await (workers.isPrimary ? drive() : serve())
