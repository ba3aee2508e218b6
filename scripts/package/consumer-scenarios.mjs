// The scenarios that check-platforms.mjs runs on every platform, in a project that has installed ringspun.
// The last line of output has one result for each column of the support table. The program also serves as its
// own worker thread and child process.
//
//     node consumer-scenarios.mjs [rocksdb|sqlite] [ROLE DIR]

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { renameSync } from 'node:fs'
import { createRequire } from 'node:module'
import { dirname, join, resolve } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { isMainThread, parentPort, Worker, workerData } from 'node:worker_threads'
import { Cluster } from 'ringspun'

const self = fileURLToPath(import.meta.url)
const command = join(dirname(createRequire(self).resolve('ringspun/package.json')), 'dist/cli/main.cjs')
const [store = 'default', role, roleDir] = process.argv.slice(2)
const options = { nodes: 3, partitions: 16, memory: 16 * 2 ** 20, ...(store !== 'default' && { store }) }
const lastWins = { conflicts: 'last-write-wins' }
/** The scenarios check results, not speed, and emulation on a busy machine is slow. */
const patient = { timeout: 120_000 }

const keys = Array.from({ length: 50 }, (_, number) => `key-${number}`)
/** One value in ten is too large for the redo log, and goes straight to the store. */
const valueFor = (number) => `${number}`.padEnd(number % 10 === 0 ? 20_000 : 20, '.')
const entries = keys.map((key, number) => [key, valueFor(number)])

const write = (cluster, bucket) => cluster.bucket(bucket, lastWins).putMany(entries, patient)

async function verify(cluster, bucket) {
  const found = await cluster.bucket(bucket, lastWins).getMany(keys, patient)
  assert.deepEqual(
    found.map(({ value }, number) => [keys[number], value]),
    entries,
  )
}

function start(...args) {
  const flags = process.versions.deno === undefined ? [] : ['run', '-A']
  return spawn(process.execPath, [...flags, ...args], { stdio: ['ignore', 'pipe', 'inherit'] })
}

/** Runs a program until it exits, and returns its output. */
async function complete(...args) {
  const child = start(...args)
  let output = ''
  child.stdout.on('data', (chunk) => (output += chunk))
  const [status] = await once(child, 'close')
  assert.equal(status, 0, `${args.join(' ')} failed: ${output}`)
  return output
}

async function firstProgram(cluster) {
  const users = cluster.cache('users', { ttl: 600_000 })
  assert.deepEqual(await users.getOrSet('ann', () => ({ city: 'Oslo' })), { city: 'Oslo' })
  for (const { level } of await write(cluster, 'first')) assert.equal(level, 'disk')
  await verify(cluster, 'first')
  return 'Yes'
}

async function twoProcesses(cluster) {
  // Windows ignores case, so this is another spelling of the same directory.
  const dir = process.platform === 'win32' ? resolve('data').toUpperCase() : resolve('data')
  const output = await complete(self, store, 'secondProcess', dir)
  await verify(cluster, 'process')
  return output.trim()
}

/** Returns whether the thread could attach by a handle. Otherwise it opens the shared directory. */
async function threads(cluster, shared) {
  const inThread = async (data) => (await once(new Worker(self, { workerData: data }), 'message'))[0]
  const refusal = await inThread({ handle: cluster.handle() })
  if (refusal === 'attached') {
    await verify(cluster, 'thread')
    return 'Yes'
  }
  assert.match(refusal, /open the cluster with shared: true/)
  assert.equal(await inThread({}), 'attached')
  await verify(shared, 'thread')
  return 'With `shared`'
}

async function stop(cluster) {
  await cluster.close()
  assert.match(await complete(command, 'stop', '--dir', './data'), /^stopped process \d+/)
  // Windows refuses this while any file in the directory is open.
  for (let tries = 1; ; tries++) {
    try {
      renameSync('data', 'stopped')
      return 'Yes'
    } catch (error) {
      if (tries === 300) throw error
      await sleep(100)
    }
  }
}

/** Kills a process that is writing, and then a node thread of the process that reopens the directory. */
async function crash() {
  const child = start(self, store, 'writeForever', 'crashed')
  const exited = once(child, 'exit')
  const acknowledged = []
  for await (const line of createInterface({ input: child.stdout }))
    if (acknowledged.push(Number(line)) === 100) child.kill('SIGKILL')
  await exited
  assert(acknowledged.length >= 100, 'the writer exited before it was killed')
  const cluster = await Cluster.open({ ...options, dir: 'crashed' })
  const allUp = () => cluster.status().nodes.every(({ state, complete }) => state === 'up' && complete)
  while (!allUp()) await sleep(50)
  cluster.faults.kill(1)
  while (cluster.status().nodes[0].generation === 1 || !allUp()) await sleep(50)
  const found = await cluster.bucket('crash', lastWins).getMany(acknowledged.map(String), patient)
  assert.deepEqual(
    found.map(({ value }) => value),
    acknowledged.map(valueFor),
  )
  await cluster.close()
  return 'Yes'
}

const roles = {
  async secondProcess() {
    const cluster = await Cluster.open({ ...options, dir: roleDir, shared: true })
    const users = cluster.cache('users', { ttl: 600_000 })
    // Only shared memory lets `peek` find a value that this process has never fetched. It also fails while
    // nodes are slow, so it is retried on the only platform that can have shared memory.
    const mayShare = process.platform === 'linux' && !process.versions.bun && !process.versions.deno
    let isShared = users.peek('ann') !== undefined
    for (let tries = 0; mayShare && !isShared && tries < 300; tries++) {
      await sleep(100)
      isShared = users.peek('ann') !== undefined
    }
    assert.deepEqual(await users.getOrSet('ann', () => 'loaded twice'), { city: 'Oslo' })
    await write(cluster, 'process')
    await cluster.close()
    console.log(isShared ? 'Shared memory' : 'Messages')
  },

  async writeForever() {
    const bucket = (await Cluster.open({ ...options, dir: roleDir })).bucket('crash', lastWins)
    for (let number = 0; ; number++) {
      await bucket.put(String(number), valueFor(number), patient)
      console.log(String(number))
    }
  },

  async thread() {
    const { handle } = workerData
    try {
      const cluster = await (handle ? Cluster.attach(handle) : Cluster.open({ dir: './data', shared: true }))
      await write(cluster, 'thread')
      await cluster.close()
      parentPort.postMessage('attached')
    } catch (error) {
      parentPort.postMessage(error.message)
    }
  },

  async main() {
    const results = {}
    const shared = await Cluster.open({ ...options, dir: './data', shared: true })
    results.Store = { rocksdb: 'RocksDB', sqlite: 'SQLite' }[shared.options.store]
    results['First program'] = await firstProgram(shared)
    results['Two processes'] = await twoProcesses(shared)

    await complete(command, 'backup', 'backup.rsb', '--dir', './data')
    await complete(command, 'restore', 'backup.rsb', '--dir', './restored', '--store', shared.options.store)
    const restored = await Cluster.open({ ...options, dir: './restored' })
    for (const bucket of ['first', 'process']) await verify(restored, bucket)
    results.Backup = 'Yes'
    results.Threads = await threads(restored, shared)
    await restored.close()

    results['`stop`'] = await stop(shared)
    results['`kill -9`'] = await crash()
    console.log(`results ${JSON.stringify(results)}`)
  },
}

await roles[isMainThread ? (role ?? 'main') : 'thread']()
