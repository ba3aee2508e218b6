// Retries every operation that writes a metadata file, while failing-disk.cjs fails each write in turn. The
// program must exit by itself.
//
// Usage: metadata-faults.mjs MODE DIR

import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { connect } from 'node:net'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { isMainThread, Worker, workerData } from 'node:worker_threads'
import { Cluster, RingspunError } from '../../dist/ringspun.js'

const [mode, dir] = isMainThread ? process.argv.slice(2) : workerData.args
const armed = join(process.env.FAULTS, 'armed')
const home = fileURLToPath(new URL('./home.mjs', import.meta.url))
const options = { dir, nodes: 1, partitions: 4, conflicts: 'last-write-wins', home, log: () => {} }
const patient = { timeout: 60_000 }
const stored = (file) => JSON.parse(readFileSync(join(dir, file), 'utf8'))

/** Repeats the operation until it succeeds. Returns the number of that attempt, and its result. */
async function untilStored(name, operation) {
  for (let attempt = 1; attempt < 100; attempt++) {
    writeFileSync(armed, name)
    try {
      const result = await operation(attempt)
      // A cache may write only after the failure is known, and that write stores the properties again.
      assert.ok(existsSync(armed) || name === 'cache', `${name} was acknowledged although a write failed`)
      rmSync(armed, { force: true })
      return { attempt, result }
    } catch (error) {
      if (!(error instanceof RingspunError)) throw error
      assert.match(error.message, /EIO/)
      assert.match(
        error.code,
        name === 'open' ? /^(storage-unavailable|holder-failed)$/ : /^storage-unavailable$/,
      )
      // A cache's change that has started is indeterminate, whatever made it fail.
      if (name !== 'cache') assert.equal(error.outcome, 'refused')
    }
  }
  assert.fail(`${name} never succeeds`)
}

async function keysOf(bucket) {
  const keys = []
  for await (const key of bucket.keys({ keyType: 'text' })) keys.push(key)
  return keys
}

/** Only the put of the last attempt may be in the bucket. */
async function openBucket(cluster, name, properties) {
  const put = (attempt) => cluster.bucket(name, properties).put(`k${attempt}`, { age: 1 }, patient)
  const { attempt } = await untilStored(name, put)
  const { indexes, ...plain } = properties
  assert.deepEqual({ ...stored('buckets.json')[name], ...plain }, stored('buckets.json')[name])
  assert.deepEqual(await keysOf(cluster.bucket(name)), [`k${attempt}`])
}

async function runOperations(cluster) {
  await openBucket(cluster, 'first-use', {})
  assert.equal(stored('buckets.json')['first-use'].conflicts, 'last-write-wins')
  await openBucket(cluster, 'properties', { conflicts: 'siblings', ttl: 3_600_000 })
  await openBucket(cluster, 'exact', { exact: true })
  await openBucket(cluster, 'indexes', { indexes: { age: ['age'] } })
  assert.ok(stored('indexes.json').indexes.age)
  // Only a bucket that already exists changes the replicator's checkpoint when it is given a home.
  await cluster.setBucket('home', { ttl: 3_600_000 })
  await openBucket(cluster, 'home', { home: 'all' })

  const bucket = cluster.bucket('properties')
  await untilStored('set-bucket', async () => {
    assert.equal(bucket.properties.ttl, 3_600_000)
    assert.equal(stored('buckets.json').properties.ttl, 3_600_000)
    await cluster.setBucket('properties', { ttl: 7_200_000 })
  })
  assert.equal(stored('buckets.json').properties.ttl, 7_200_000)

  await untilStored('clear', async () => {
    assert.equal((await keysOf(bucket)).length, 1)
    await bucket.clear()
  })
  assert.deepEqual(await keysOf(bucket), [])
  assert.equal(stored('buckets.json').properties.generation, 1)

  const { result } = await untilStored('types', () =>
    cluster.bucket('first-use').counter('c').add(1, patient),
  )
  assert.equal(Number(result), 1)

  await untilStored('cache', () => cluster.cache('kept', { keep: 'restart' }).set('k', 1))
  assert.equal(stored('buckets.json')['@cache:kept'].durability, 'disk')
  assert.deepEqual(stored('ringspun.json').needs.toSorted(), ['exact', 'generations', 'home', 'types'])
}

/** The change pauses at each failure and then continues by itself, while requests are served. */
async function addNode(cluster) {
  const bucket = cluster.bucket('first-use')
  writeFileSync(armed, 'alternate')
  const commit = () => {
    cluster.admin.plan({ join: 1 })
    return cluster.admin.commit()
  }
  await assert.rejects(commit(), { code: 'storage-unavailable', message: /owner\.json/ })
  await assert.rejects(commit(), { code: 'storage-failed', message: /ring\.json/ })
  while (cluster.admin.ring().nodes.length < 2 || cluster.admin.transfers().isChanging) {
    assert.ok(cluster.admin.ring().epoch <= stored('ring.json').ring.epoch)
    await bucket.put('during', 1, patient)
    await sleep(50)
  }
  assert.equal(stored('ringspun.json').nodes, 2)
  rmSync(armed)
}

/** Resolves with the server and its port, or rejects with the error that it printed before it exited. */
async function serve() {
  const program = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url))
  const flags = ['--nodes', '1', '--partitions', '4', '--conflicts', 'last-write-wins', '--home', home]
  const server = spawn(process.execPath, [program, 'serve', '--port', '0', '--dir', dir, ...flags])
  let errors = ''
  server.stderr.on('data', (text) => {
    errors += text
  })
  const [first] = await Promise.race([once(server.stdout, 'data'), once(server, 'close')])
  const port = /resp=\S+:(\d+)/.exec(String(first))?.[1]
  if (port !== undefined) return { server, port: Number(port) }
  assert.equal(first, 74)
  assert.match(errors, /storage-unavailable/)
  throw new RingspunError('storage-unavailable', errors)
}

async function selectDatabase(port) {
  const socket = connect(port, '127.0.0.1')
  await untilStored('select', async () => {
    for (const command of ['SELECT 3', 'SET k v']) {
      socket.write(`${command}\r\n`)
      const reply = String((await once(socket, 'data'))[0])
      if (reply.startsWith('-')) throw new RingspunError('storage-unavailable', reply)
    }
  })
  socket.destroy()
  assert.equal(stored('buckets.json')['@3'].conflicts, 'last-write-wins')
}

const open = async (given) => (await untilStored('open', () => Cluster.open(given))).result
const shared = { ...options, shared: { lingerMs: 0 } }

const modes = {
  async alone() {
    const cluster = await open(options)
    await runOperations(cluster)
    await addNode(cluster)
    await cluster.close()
  },
  async thread() {
    const cluster = isMainThread ? await Cluster.open(options) : await Cluster.attach(workerData.handle)
    const data = isMainThread && { args: [mode, dir], handle: cluster.handle() }
    if (isMainThread) await once(new Worker(new URL(import.meta.url), { workerData: data }), 'exit')
    else await runOperations(cluster)
    await cluster.close()
  },
  async shared() {
    const cluster = await open(shared)
    await runOperations(cluster)
    await cluster.close()
  },
  async served() {
    const { server, port } = (await untilStored('open', serve)).result
    process.once('exit', () => server.kill('SIGKILL'))
    const cluster = await Cluster.open({
      conflicts: 'siblings',
      ...shared,
      shared: { lingerMs: 0, memory: 'socket' },
    })
    await runOperations(cluster)
    await selectDatabase(port)
    await cluster.close()
    server.kill('SIGTERM')
  },
}

// Holder processes and servers are started through this wrapper, which preloads the failing disk.
process.execPath = join(process.env.FAULTS, 'node')
await modes[mode]()
