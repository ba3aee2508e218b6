// Measures what `clear()` of a large indexed bucket costs on the SQLite store: the largest write-ahead log,
// and the longest durable put to another bucket, until the file has shrunk to a twentieth of its size.
//
//     npm run build && node scripts/studies/clear-sqlite.mjs [KEYS]

import { mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout } from 'node:timers/promises'
import { Cluster } from '../../dist/ringspun.js'

const keys = Number(process.argv[2] ?? 1_000_000)
const dir = mkdtempSync(join(tmpdir(), 'ringspun-clear-'))
process.once('exit', () => rmSync(dir, { recursive: true }))
const sizeMiB = (name) => statSync(join(dir, 'node-1', 'objects', name)).size / 2 ** 20

// With one node, no other replica can hide a stall.
const cluster = await Cluster.open({
  dir,
  store: 'sqlite',
  nodes: 1,
  partitions: 16,
  conflicts: 'last-write-wins',
})
const pages = cluster.bucket('pages', { indexes: { byUrl: ['url'] } })
const other = cluster.bucket('other')
const patient = { timeout: 60_000 }
for (let first = 0; first < keys; first += 5_000) {
  const rows = Array.from({ length: Math.min(5_000, keys - first) }, (_, at) => [
    `page-${first + at}`,
    { url: `/${first + at}/`.padEnd(60, 'x') },
  ])
  await pages.putMany(rows, { ...patient, dw: 0 })
  // Neighboring keys share pages, so small flushes make the load faster.
  await cluster.admin.flush()
}
await other.put('key', 0, patient)
await cluster.admin.flush()

const found = { keys, fileMiB: sizeMiB('rows.sqlite'), walMiBMax: 0, puts: 0, putMsMax: 0 }
const sampler = setInterval(() => {
  found.walMiBMax = Math.max(found.walMiBMax, sizeMiB('rows.sqlite-wal'))
}, 2)
const clearedAt = performance.now()
await pages.clear()
while (sizeMiB('rows.sqlite') > found.fileMiB / 20 && performance.now() < clearedAt + 300_000) {
  const start = performance.now()
  await other.put('key', ++found.puts, patient)
  found.putMsMax = Math.max(found.putMsMax, performance.now() - start)
  await setTimeout(20)
}
clearInterval(sampler)
const seconds = (performance.now() - clearedAt) / 1_000
await cluster.close()
console.log({ ...found, seconds, fileMiBAfter: sizeMiB('rows.sqlite') })
