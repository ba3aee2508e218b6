// A smoke test for a new user's first steps: open a cluster on disk, write, close, reopen and read.
// scripts/package/check-package.mjs runs it against the installed package.
import { rm } from 'node:fs/promises'
import { Cluster, RingspunError } from 'ringspun'

const dir = './data'
await rm(dir, { recursive: true, force: true })
const keys = Array.from({ length: 500 }, (_, index) => `key-${index}`)

const first = await Cluster.open({ dir, nodes: 3, memory: 16 * 1024 * 1024 })
const results = await first.bucket('things').putMany(
  keys.map((key) => [key, { key }]),
  { timeout: 60_000 },
)
if (results.some(({ dw, level }) => dw < 1 || level !== 'disk')) throw new Error('a write is not durable')
await first.close()

const second = await Cluster.open({ dir, nodes: 3, memory: 16 * 1024 * 1024 })
const things = second.bucket('things')
const found = await things.getMany(keys)
if (found.some(({ value }, index) => value?.key !== keys[index])) throw new Error('a value was lost')
if ((await things.count()) !== keys.length) throw new Error('the count is wrong')
const refused = await things.put('', 1).catch((error) => error)
if (!(refused instanceof RingspunError) || refused.code !== 'key-empty') throw new Error('expected key-empty')
await second.close()
process.stdout.write(`node ${process.versions.node}: ${keys.length} keys written, closed, opened, read\n`)
