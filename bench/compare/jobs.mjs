// How many jobs per second does BullMQ add and process, on ringspun and on a Redis that syncs every write?
// The two alternate for `--rounds` rounds (default 5) of `--jobs` jobs (default 3,000), after `--warm-up`
// rounds (default 4): each of ringspun's threads must compile its own code first.

import * as bull from 'bullmq'
import { bullmq } from '../../dist/adapters/bullmq.js'
import { Cluster } from '../../dist/index.js'
import { openRedisDurable } from '../stores/redis.mjs'
import { alternate, diskDirectory, priced, ratio, ratioText, table } from '../tools.mjs'

export async function run({ options }) {
  const jobs = Number(options.jobs ?? 3_000)
  const { dir, remove } = diskDirectory(options.dir)
  const cluster = await Cluster.open({ dir: `${dir}/data`, nodes: 3, log: () => {} })
  const redis = await openRedisDurable(dir)
  let results
  try {
    const stores = [{ classes: bull.withBackend(await bullmq(cluster)), connection: {}, pids: [] }]
    if (redis !== undefined) {
      const { host, port } = redis.client.options
      stores.push({ classes: bull, connection: { host, port, maxRetriesPerRequest: null }, pids: redis.pids })
    }
    let round = 0
    const contestants = stores.map((store) => ({ run: () => runRound(store, `bench-${round++}`, jobs) }))
    results = await alternate(contestants, Number(options.rounds ?? 5), Number(options['warm-up'] ?? 4))
  } finally {
    await cluster.close()
    await redis?.close()
    remove()
  }
  const [own, other] = results
  table(
    Object.keys(workloads).map((what) => ({
      what,
      'vs Redis': other === undefined ? '' : ratioText(ratio(own, other, what)),
      'ringspun/s': own[what],
      'CPU µs': own[`${what}, CPU`],
      'Redis/s': other?.[what] ?? '',
      'Redis CPU µs': other?.[`${what}, CPU`] ?? '',
    })),
  )
  return results
}

/** They run in this order on one queue. `share` is the part of `--jobs` that a workload handles. */
const workloads = {
  'add, 64 at once': { share: 1, act: ({ queue }, count) => addJobs(queue, count, 64) },
  'process, 64 at once': { share: 1, act: ({ work }, count) => work(count, 64) },
  'add, one by one': { share: 0.1, act: ({ queue }, count) => addJobs(queue, count, 1) },
  'process, one by one': { share: 0.1, act: ({ work }, count) => work(count, 1) },
  addBulk: {
    share: 1,
    act: ({ queue }, count) =>
      queue.addBulk(Array.from({ length: count }, (_, n) => ({ name: 'job', data: { n } }))),
  },
}

function addJobs(queue, count, lanes) {
  return Promise.all(
    Array.from({ length: lanes }, async (_, lane) => {
      for (let n = lane; n < count; n += lanes) await queue.add('job', { n })
    }),
  )
}

async function runRound({ classes: { Queue, Worker }, connection, pids }, name, jobs) {
  const queue = new Queue(name, { connection })
  await queue.waitUntilReady()
  const workers = []
  const work = (count, concurrency) =>
    new Promise((resolve) => {
      let left = count
      const worker = new Worker(name, async () => {}, { connection, concurrency })
      workers.push(worker)
      worker.on('completed', () => --left === 0 && resolve())
    })
  const figures = {}
  for (const [what, { share, act }] of Object.entries(workloads)) {
    const count = Math.ceil(jobs * share)
    const { perSecond, cpu } = await priced(async () => {
      const begun = performance.now()
      await act({ queue, work }, count)
      return { count, perSecond: (count / (performance.now() - begun)) * 1_000 }
    }, pids)
    Object.assign(figures, { [what]: perSecond, [`${what}, CPU`]: cpu })
    await workers.pop()?.close()
  }
  await queue.close()
  return { perSecond: figures['process, 64 at once'], ...figures }
}
