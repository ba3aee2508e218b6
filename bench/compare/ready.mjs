// How long does an empty host need to become ready? Fills a home on one NATS server with 100-byte values, and
// starts a host with default options in a new process. `--keys 20000,200000` sets the sizes.

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { jetstream } from '../../dist/adapters/jetstream.js'
import { Cluster } from '../../dist/index.js'
import { startNats } from '../stores/nats.mjs'
import { diskDirectory, table } from '../tools.mjs'

const replicated = { home: 'all', conflicts: 'last-write-wins' }
const batch = 1_000
const value = Buffer.alloc(100, 'x')

export async function run({ options }) {
  const { dir, remove } = diskDirectory(options.dir)
  const nats = await startNats(dir, 1, {})
  if (nats === undefined) return []
  const rows = []
  try {
    for (const keys of String(options.keys ?? '20000,200000')
      .split(',')
      .map(Number)) {
      const name = `ready-${keys}`
      await fill(`${dir}/${name}-writer`, jetstream({ name, connect: nats.connect }), keys)
      const given = JSON.stringify({ dir: `${dir}/${name}`, name, servers: nats.connection.getServer() })
      const program = `import(${JSON.stringify(import.meta.url)}).then((bench) => bench.startHost(${given}))`
      const row = JSON.parse((await promisify(execFile)(process.execPath, ['-e', program])).stdout)
      if (row.keys !== keys) throw new Error(`the host was ready with ${row.keys} of ${keys} keys`)
      rows.push(row)
    }
    table(rows)
    return rows
  } finally {
    await nats.close()
    remove()
  }
}

async function fill(dir, home, keys) {
  const cluster = await Cluster.open({ dir, home, nodes: 1, timeout: 60_000 })
  const bucket = cluster.bucket('users', replicated)
  for (let from = 0; from < keys; from += batch) {
    const entries = Array.from({ length: Math.min(batch, keys - from) }, (_, at) => [
      `user${from + at}`,
      value,
    ])
    await bucket.putMany(entries, { home: true })
  }
  await cluster.close()
}

/** Runs in the new process, and prints its row. */
export async function startHost({ dir, name, servers }) {
  const { connect } = await import('@nats-io/transport-node')
  const startedAt = performance.now()
  const cluster = await Cluster.open({ dir, home: jetstream({ name, connect: () => connect({ servers }) }) })
  const bucket = cluster.bucket('users', replicated)
  await cluster.ready()
  const ms = performance.now() - startedAt
  const { userCPUTime, systemCPUTime, maxRSS } = process.resourceUsage()
  const keys = await bucket.count({ timeout: 60_000 })
  const costs = { 'CPU ms': (userCPUTime + systemCPUTime) / 1000, 'peak RSS MiB': maxRSS / 1024 }
  console.log(JSON.stringify({ keys, 'ready after ms': ms, 'keys/s': (1000 * keys) / ms, ...costs }))
  await cluster.close()
}
