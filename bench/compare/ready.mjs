// How long does an empty host need to become ready? Fills a home on one NATS server with 100-byte values, and
// starts a host with default options in a new process. Another process writes the same keys without a home.
// `--keys 20000,200000` sets the sizes, and `--heap 256` limits both heaps, in MiB. `--against COMMIT` adds
// the download of another build, without that limit.

import { execFile } from 'node:child_process'
import { rmSync } from 'node:fs'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { startNats } from '../../scripts/servers/nats.mjs'
import { checkOptions, wholeNumber } from '../arguments.mjs'
import { findBuild } from '../builds.mjs'
import { diskDirectory, table } from '../tools.mjs'

const batch = 1_000
const value = Buffer.alloc(100, 'x')

export async function run({ options }) {
  checkOptions(options, ['keys', 'heap', 'against', 'dir'])
  const sizes = (options.keys ?? '20000,200000').split(',').map((keys) => wholeNumber('keys', keys, 1))
  const heap = options.heap ? [`--max-old-space-size=${wholeNumber('heap', options.heap, 16)}`] : []
  const { dir, remove } = diskDirectory(options.dir)
  const nats = await startNats(dir, 1, {})
  if (nats === undefined) return []
  const rows = []
  try {
    const other = options.against && findBuild(options.against, dir)
    for (const keys of sizes) {
      const local = { build: findBuild(), dir: `${dir}/host`, keys }
      const host = { ...local, servers: nats.connection.getServer() }
      await inProcess({ ...host, writes: true, settings: { nodes: 1 } })
      const baseline = await inProcess({ ...local, writes: true }, heap)
      const add = (run, row) =>
        rows.push({ run, ...row, 'RSS / local': row['peak RSS MiB'] / baseline['peak RSS MiB'] })
      add('local writes', baseline)
      add('download', await inProcess(host, heap))
      if (other) add(`download, ${options.against}`, await inProcess({ ...host, build: other }))
    }
    return rows
  } finally {
    if (rows.length > 0) table(rows)
    await nats.close()
    remove()
  }
}

async function inProcess(task, flags = []) {
  const program = `import(${JSON.stringify(import.meta.url)}).then((bench) => bench.runHost(${JSON.stringify(task)}))`
  const row = JSON.parse((await promisify(execFile)(process.execPath, [...flags, '-e', program])).stdout)
  rmSync(task.dir, { recursive: true })
  if (row.keys !== task.keys) throw new Error(`the host was ready with ${row.keys} of ${task.keys} keys`)
  return row
}

async function fill(bucket, keys, options) {
  for (let from = 0; from < keys; from += batch) {
    const entries = Array.from({ length: Math.min(batch, keys - from) }, (_, at) => [
      `user${from + at}`,
      value,
    ])
    await bucket.putMany(entries, { timeout: 60_000, ...options })
  }
}

async function homeOf(build, name, servers) {
  const { connect } = await import('@nats-io/transport-node')
  const { jetstream } = await import(pathToFileURL(`${build}/dist/adapters/jetstream.js`))
  return jetstream({ name, connect: () => connect({ servers }) })
}

/** Runs in the new process, and prints its row. */
export async function runHost({ build, dir, keys, servers, writes, settings }) {
  const { Cluster } = await import(pathToFileURL(`${build}/dist/index.js`))
  const home = servers && (await homeOf(build, `ready-${keys}`, servers))
  const startedAt = performance.now()
  const cluster = await Cluster.open({ dir, home, ...settings })
  const bucket = cluster.bucket('users', { conflicts: 'last-write-wins', home: home ? 'all' : 'none' })
  await cluster.ready()
  if (writes) await fill(bucket, keys, home && { home: true })
  const ms = performance.now() - startedAt
  const { userCPUTime, systemCPUTime, maxRSS } = process.resourceUsage()
  const costs = { 'CPU ms': (userCPUTime + systemCPUTime) / 1000, 'peak RSS MiB': maxRSS / 1024 }
  const found = await bucket.count({ timeout: 60_000 })
  console.log(JSON.stringify({ keys: found, ms, 'keys/s': (1000 * keys) / ms, ...costs }))
  await cluster.close()
}
