// Nodes that share a thread (the option `threads`). The life-cycle matrix covers their calls.

import { execFile } from 'node:child_process'
import { readdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, onTestFinished, test, vi } from 'vitest'
import { openMembers } from '../../processes/members.js'
import { openCluster, quick, refusalOf, temporary, until } from './cluster-helpers.js'

const entry = JSON.stringify(new URL('../../../dist/ringspun.js', import.meta.url).href)
const patient = { timeout: 60_000 }
const keys = Array.from({ length: 300 }, (_, at) => `k${at}`)
const bucketOf = (cluster) => cluster.bucket('b', { conflicts: 'last-write-wins' })
const write = (cluster, value) =>
  bucketOf(cluster).putMany(
    keys.map((key) => [key, value]),
    patient,
  )
const read = async (cluster) => [
  ...new Set((await bucketOf(cluster).getMany(keys, patient)).map(({ value }) => value)),
]
const run = async (code: string, env = {}) =>
  (await promisify(execFile)(process.execPath, ['-e', code], { env: { ...process.env, ...env } })).stdout

test('a directory opens with any number of threads', async () => {
  const dir = temporary()
  let last: string | undefined
  for (const threads of [0, undefined, 2, 1]) {
    const cluster = await openCluster({ dir, threads })
    expect(await read(cluster)).toEqual([last])
    last = `written with ${threads}`
    await write(cluster, last)
    await cluster.close()
  }
})

test.each([0, 1])('a killed or wiped node restarts without the others, with threads: %i', async (threads) => {
  const cluster = await openCluster({ dir: temporary(), threads })
  const nodes = () => cluster.status().nodes
  for (const [at, fault] of ['kill', 'wipe'].entries()) {
    await write(cluster, fault)
    await cluster.faults[fault](2)
    await until(
      'node 2 is complete again',
      () =>
        nodes()[1].generation === at + 2 &&
        nodes().every(({ state, complete }) => state === 'up' && complete),
    )
    expect(await read(cluster)).toEqual([fault])
  }
  expect(nodes().map(({ generation }) => generation)).toEqual([1, 3, 1])
})

test('nodes that share a thread have small log files and no block cache', async () => {
  const dir = temporary()
  const cluster = await openCluster({ dir, threads: 1 })
  for (let round = 0; round < 20; round++) await write(cluster, 'x'.repeat(500))
  const store = join(dir, 'node-1', 'objects')
  const sizes = readdirSync(join(store, 'redo')).map(
    (name) => statSync(join(store, 'redo', name), { throwIfNoEntry: false })?.size ?? 0,
  )
  expect(sizes).not.toEqual([])
  expect(Math.max(...sizes)).toBeLessThanOrEqual(2 ** 20)
  const options = readdirSync(store).find((name) => name.startsWith('OPTIONS'))
  expect(readFileSync(join(store, options), 'utf8')).toContain('no_block_cache=true')
})

test('a holder runs the nodes in its main thread', async () => {
  const {
    members: [first, second],
  } = await openMembers(2, { threads: 0 })
  await first.do('put', { key: 'key', value: 1, options: patient })
  expect(await second.do('get', { key: 'key', options: patient })).toEqual([1])
})

test('fake timers do not stop nodes in memory that run in the same thread', async () => {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const cluster = await openCluster({ threads: 0 })
  await write(cluster, 1)
  expect(await read(cluster)).toEqual([1])
  await cluster.close()
})

test('the process survives the termination of a thread whose nodes are writing', async () => {
  const owner = `import(${entry}).then(async ({ Cluster }) => {
    const { parentPort, workerData: dir } = require('node:worker_threads')
    const cluster = await Cluster.open({ ...${JSON.stringify(quick)}, dir, threads: 0, log() {} })
    for (let at = 0; ; at++) {
      await cluster.bucket('b').put(String(at), Buffer.alloc(20_000), { timeout: 60_000 })
      if (at === 20) parentPort.postMessage('writing')
    }
  })`
  const output = await run(`for (const workerData of ${JSON.stringify([temporary(), temporary()])}) {
    const worker = new worker_threads.Worker(${JSON.stringify(owner)}, { eval: true, workerData })
    worker.once('message', () => worker.terminate().then(() => console.log('terminated')))
  }`)
  expect(output).toBe('terminated\nterminated\n')
})

test('asking for more than three nodes on disk causes a warning about the default thread pool', async () => {
  const program = (nodes) => `import(${entry})
    .then(({ Cluster }) => Cluster.open({ ...${JSON.stringify({ ...quick, dir: temporary(), nodes })}, threads: 0, log: console.log }))
    .then((cluster) => cluster.close())`
  const unset = { UV_THREADPOOL_SIZE: undefined }
  expect(await run(program(4), unset)).toMatch(/^warn .*set UV_THREADPOOL_SIZE=16/m)
  expect(await run(program(3), unset)).not.toContain('UV_THREADPOOL_SIZE')
  const manyCores = `os.availableParallelism = () => 6; require('node:module').syncBuiltinESMExports();`
  expect(await run(manyCores + program(undefined), unset)).not.toMatch(/^warn/m)
})

test('a cache without threads loads neither the HTTP client of Node.js nor a thread pool', async () => {
  const loaded = await run(`import(${entry}).then(async ({ Cluster }) => {
    const cluster = await Cluster.open({ conflicts: 'siblings', threads: 0 })
    await cluster.cache('c', { ttl: 1_000 }).getOrSet('key', () => 1)
    await cluster.close()
    console.log([...process.moduleLoadList, ...Object.keys(require.cache)].join())
  })`)
  expect(loaded).toContain('comlink')
  expect(loaded).not.toMatch(/undici|piscina|rocksdb/)
})

test.each([-1, 1.5, 65, '1'])('threads: %j is refused', async (threads) => {
  expect(await refusalOf({ threads })).toMatchObject({ code: 'option-invalid' })
})
