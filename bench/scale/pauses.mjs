// How long does a write wait for one paused node? Each kind of write runs at a fixed rate on three nodes with
// siblings by default, while each node in turn pauses. The table shows the slowest write in milliseconds, the
// share of the writes during the pauses that took over 150 ms, and the number that failed.
//
//     --only REGEXP     selects among the kinds of writes
//     --pause-ms MS     default 2000
//     --earlier COMMIT  also runs that commit or built checkout

import { setTimeout as sleep } from 'node:timers/promises'
import { pathToFileURL } from 'node:url'
import { checkOptions, selectNames, wholeNumber } from '../arguments.mjs'
import { buildsToCompare } from '../builds.mjs'
import { diskDirectory, table, temporaryDirectory } from '../tools.mjs'

const everyMs = 4
const slowMs = 150
const latest = { conflicts: 'last-write-wins' }
const put = (bucket, key) => bucket.put(key, 1)

const kinds = {
  siblings: { write: put },
  'siblings, dw 2': { bucket: { dw: 2 }, write: put },
  'last-write-wins': { bucket: latest, write: put },
  'last-write-wins, dw 2': { bucket: { ...latest, dw: 2 }, write: put },
  delete: { write: (bucket, key) => bucket.delete(key) },
  'put, then delete': { write: (bucket, key) => put(bucket, key).then(() => bucket.delete(key)) },
  'server routing': { cluster: { routing: 'server' }, write: put },
  conditional: { write: (bucket, key) => bucket.put(key, 1, { condition: 'absent' }) },
  exact: { bucket: { exact: true }, write: put },
}

export async function run({ options }) {
  checkOptions(options, ['only', 'pause-ms', 'earlier', 'dir'])
  const pauseMs = wholeNumber('pause-ms', options['pause-ms'] ?? 2_000, 1)
  const { dir, remove } = diskDirectory(options.dir)
  const rows = []
  try {
    const builds = buildsToCompare(options.earlier, dir)
    for (const kind of selectNames(Object.keys(kinds), options.only))
      for (const [build, folder] of builds)
        rows.push({ kind, build, ...(await measure(folder, dir, kinds[kind], pauseMs)) })
  } finally {
    remove()
  }
  table(rows)
  return rows
}

async function measure(folder, parent, kind, pauseMs) {
  const { Cluster } = await import(pathToFileURL(`${folder}/dist/ringspun.js`))
  const { dir, remove } = temporaryDirectory(parent)
  const cluster = await Cluster.open({
    conflicts: 'siblings',
    dir,
    threads: 3,
    log: () => {},
    ...kind.cluster,
  })
  const bucket = cluster.bucket('things', kind.bucket)
  const latencies = []
  let [keys, failed] = [0, 0]
  const timed = async () => {
    const calledAt = performance.now()
    await kind.write(bucket, `k${keys++}`).catch(() => failed++)
    return performance.now() - calledAt
  }
  try {
    while (keys < 1_500) await timed()
    for (const node of [1, 2, 3]) {
      const writes = []
      const timer = setInterval(() => writes.push(timed()), everyMs)
      await sleep(500)
      const before = writes.length
      await cluster.faults.stall(node, pauseMs)
      await sleep(pauseMs)
      clearInterval(timer)
      latencies.push(...(await Promise.all(writes)).slice(before))
    }
  } finally {
    await cluster.close()
    remove()
  }
  const slow = latencies.filter((ms) => ms > slowMs).length
  return {
    slowest: Math.max(...latencies),
    'slow %': (100 * slow) / latencies.length,
    failed: String(failed),
  }
}
