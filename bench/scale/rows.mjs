// How fast can a node's store be scanned, and how fast is a listing that reads it? Fills three nodes with
// `--objects` keys (default 100,000) and values of 20 bytes. It then reads all rows directly from the stores,
// with one thread and with three, and lists the keys after reopening the cluster. CPU time covers the whole
// process.

import { fileURLToPath } from 'node:url'
import { Worker } from 'node:worker_threads'
import { Cluster } from '../../dist/index.js'
import { diskDirectory, flushed, median, priced, table } from '../tools.mjs'

const nodes = 3
const chunk = 10_000
const rounds = 5

export async function run({ options }) {
  const objects = Number(options.objects ?? 100_000)
  const { dir, remove } = diskDirectory(options.dir)
  const open = () => Cluster.open({ dir: `${dir}/data`, nodes, dw: 0, log: () => {} })
  try {
    await fill(await open(), objects)
    const results = []
    for (const threads of [1, nodes]) results.push(await readStores(`${dir}/data`, threads))
    const cluster = await open()
    const bucket = cluster.bucket('listed', { conflicts: 'last-write-wins' })
    for (const what of ['listing, the first after opening', 'listing, the second'])
      results.push({ what, ...(await timed(() => listed(bucket))) })
    await cluster.close()
    table(
      results.map(({ what, perSecond, cpu }) => ({
        what,
        'rows/s': perSecond,
        'CPU µs per row': cpu,
      })),
    )
    return results
  } finally {
    remove()
  }
}

async function fill(cluster, objects) {
  const bucket = cluster.bucket('listed', { conflicts: 'last-write-wins' })
  const value = Buffer.alloc(20, 'x')
  for (let at = 0; at < objects; at += chunk) {
    const count = Math.min(chunk, objects - at)
    const entries = Array.from({ length: count }, (_, i) => [`user${String(at + i).padStart(9, '0')}`, value])
    await bucket.putMany(entries, { w: 3, timeout: 600_000 })
  }
  await flushed(cluster)
  await cluster.close()
}

async function listed(bucket) {
  let count = 0
  for await (const _ of bucket.keys({ timeout: 600_000 })) count++
  return count
}

/** Lets each thread read the whole store of one node, and returns the medians. */
async function readStores(data, threads) {
  const file = fileURLToPath(new URL('rows-worker.mjs', import.meta.url))
  const workers = Array.from(
    { length: threads },
    (_, at) => new Worker(file, { workerData: `${data}/node-${at + 1}/objects` }),
  )
  const answers = () =>
    Promise.all(workers.map((worker) => new Promise((resolve) => worker.once('message', resolve))))
  await answers()
  const all = []
  for (let round = 0; round < rounds; round++) {
    const read = async () => {
      const counts = answers()
      for (const worker of workers) worker.postMessage('read')
      return (await counts).reduce((sum, count) => sum + count, 0)
    }
    all.push(await timed(read))
  }
  const ended = workers.map((worker) => new Promise((resolve) => worker.once('exit', resolve)))
  for (const worker of workers) worker.postMessage('end')
  await Promise.all(ended)
  return {
    what: `stores alone, ${threads === 1 ? 'one thread' : `${threads} threads`}`,
    perSecond: median(all.map(({ perSecond }) => perSecond)),
    cpu: median(all.map(({ cpu }) => cpu)),
  }
}

/** `read` returns the number of rows that it has read. */
function timed(read) {
  return priced(async () => {
    const begun = performance.now()
    const count = await read()
    return { count, perSecond: (count / (performance.now() - begun)) * 1000 }
  })
}
