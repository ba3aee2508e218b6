// Compares two ways to persist an index, on one RocksDB store and without the rest of a node:
//
//     rows         each flush writes one row per new entry
//     checkpoints  the list lives in memory, and each flush rewrites the chunks of it that have changed
//
// Usage: node scripts/studies/compare-index-designs.mjs [entries ...]     (Linux, after npm run build)

import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { openRocksStore } from '../../dist/storage/rocksdb/rocksdb-store.js'

const flushEntries = 10_000
const chunkEntries = 512
const open = promisify(openRocksStore)
const call = (store, method, ...given) => promisify(store[method].bind(store))(...given)
const cpuMs = () => (process.cpuUsage().user + process.cpuUsage().system) / 1000
const bytesWritten = () => Number(/wchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))[1])

function lastNotAbove(length, isNotAbove) {
  let low = -1
  for (let high = length - 1; low < high;) {
    const middle = (low + high + 1) >> 1
    if (isNotAbove(middle)) low = middle
    else high = middle - 1
  }
  return low
}

const designs = {
  rows: () => ({
    flush: (entries) => entries.map((entry) => ({ row: `x${entry}`, value: Buffer.alloc(0) })),
    firstPage: (store) => call(store, 'walk', 'x', 'y', 256),
  }),
  checkpoints(chunks = [{ row: 'x', entries: [] }]) {
    const insert = (entry, changed) => {
      const at = lastNotAbove(chunks.length, (index) => chunks[index].row <= `x${entry}`)
      const { entries } = chunks[at]
      entries.splice(lastNotAbove(entries.length, (index) => entries[index] <= entry) + 1, 0, entry)
      changed.add(chunks[at])
      if (entries.length <= chunkEntries) return
      const upper = entries.splice(chunkEntries / 2)
      chunks.splice(at + 1, 0, { row: `x${upper[0]}`, entries: upper })
      changed.add(chunks[at + 1])
    }
    return {
      flush(entries) {
        const changed = new Set()
        for (const entry of entries) insert(entry, changed)
        return [...changed].map(({ row, entries: own }) => ({ row, value: Buffer.from(own.join('\n')) }))
      },
      async firstPage(store) {
        const loaded = []
        for (let after = 'w'; after !== undefined;) {
          const rows = await call(store, 'walk', after, 'y', 256)
          for (const { value } of rows) loaded.push(Buffer.from(value).toString('latin1').split('\n'))
          after = rows.at(-1)?.row
        }
        return loaded
      },
    }
  },
}

async function measure(name, count, order) {
  const dir = mkdtempSync(join(tmpdir(), 'ringspun-designs-'))
  const design = designs[name]()
  const field = (at) => String(order === 'random' ? Math.imul(at, 0x9e3779b1) >>> 0 : at).padStart(20, '0')
  let store = await open(dir, {})
  const [cpu, bytes] = [cpuMs(), bytesWritten()]
  for (let first = 0; first < count; first += flushEntries) {
    const entries = Array.from({ length: flushEntries }, (_, at) => `${field(first + at)}order-${first + at}`)
    const writes = design.flush(entries)
    for (let at = 0; at < writes.length; at += 512)
      await call(store, 'commit', writes.slice(at, at + 512), 'os')
  }
  await call(store, 'close')
  const written = `${(((cpuMs() - cpu) * 1000) / count).toFixed(1)} µs and ${Math.round((bytesWritten() - bytes) / count)} B`
  store = await open(dir, {})
  const reopened = cpuMs()
  await design.firstPage(store)
  console.log(
    `${count} ${order} ${name}: ${written} per entry, first page ${(cpuMs() - reopened).toFixed(0)} ms`,
  )
  await call(store, 'close')
  rmSync(dir, { recursive: true })
}

const sizes = process.argv.length > 2 ? process.argv.slice(2).map(Number) : [100_000, 1_000_000]
for (const count of sizes)
  for (const order of ['ascending', 'random']) for (const name in designs) await measure(name, count, order)
