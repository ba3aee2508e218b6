// Uses most of the library under the globals that a test runner has replaced, before or after the import.
// It prints the results of a backup and of opening a shared cluster, and throws on any other error.

import assert from 'node:assert/strict'
import { writeSync } from 'node:fs'
import { runInNewContext } from 'node:vm'

const { tool, when, options, sharedDir } = JSON.parse(process.argv[2])
const { setTimeout } = globalThis
const tools = {
  'node:test': async () => (await import('node:test')).mock.timers.enable(),
  // Vitest contains Sinon's fake timers, and reads its own configuration from this global.
  async sinon() {
    globalThis.__vitest_worker__ = { config: {} }
    const timers = ['Timeout', 'Interval', 'Immediate'].flatMap((kind) => [`set${kind}`, `clear${kind}`])
    const toFake = [...timers, 'Date', 'performance', 'hrtime', 'nextTick', 'queueMicrotask']
    const { vi } = await import('vitest')
    vi.useFakeTimers({ toFake, now: 0 })
  },
  jsdom: () => Object.assign(globalThis, { Uint8Array: runInNewContext('Uint8Array') }),
}
if (when === 'before') await tools[tool]()
const { Cluster } = await import('../../dist/ringspun.js')
if (when === 'after') await tools[tool]()

const small = { nodes: 3, partitions: 8, memory: 2 ** 25, log: () => {} }
const patient = { timeout: 60_000 }
const open = () => Cluster.open({ ...small, ...options })
const usersOf = (cluster) => cluster.bucket('users', { conflicts: 'last-write-wins' })
const print = (result) => writeSync(1, `${result}\n`)

const first = await open()
await usersOf(first).put('ann', 1, patient)
await usersOf(first).update('ann', (visits) => visits + 1, patient)
assert.equal(await first.cache('pages').getOrSet('home', async () => 1), 1)
assert.equal(await first.lock('job', async () => 2), 2)
await first.close()

const cluster = await open()
const entries = []
for await (const { key, value } of usersOf(cluster).entries()) entries.push([String(key), value])
assert.deepEqual(entries, [['ann', 2]])
print(
  await cluster.admin.backup(`${options.dir}.backup`).then(
    ({ keys }) => keys > 0,
    ({ remedy }) => remedy,
  ),
)
await cluster.faults.wipe(2)
const isBack = ({ state, generation }) => state === 'up' && generation > 1
while (!isBack(cluster.status().nodes[1])) await new Promise((resolve) => setTimeout(resolve, 20))
assert.equal((await usersOf(cluster).get('ann', patient)).value, 2)
await cluster.close()

const sharing = Cluster.open({ ...small, threads: 0, dir: sharedDir, shared: { lingerMs: 0 } })
print(
  await sharing.then(
    (shared) => shared.close().then(() => true),
    ({ remedy }) => remedy,
  ),
)
