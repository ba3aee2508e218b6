// The application of the rounds in full-disk.mjs. It runs one phase, and prints how many writes of each kind
// were acknowledged. It shares its directory, so that the memory of a holder process is in use too.

import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync, rmSync, statfsSync, statSync, truncateSync } from 'node:fs'
import { appendFile } from 'node:fs/promises'
import { connect } from 'node:net'
import { dirname, join } from 'node:path'
import { withBackend } from 'bullmq'
import { Cluster } from 'ringspun'
import { bullmq, connection } from 'ringspun/bullmq'
import { lineOf, readLine } from '../../dist/processes/greeting.js'
import { retrying, whole } from './load.mjs'
import { must, random, say, sleep } from './tools.mjs'

const {
  phase,
  ballast,
  backup,
  acknowledged = { transfers: 0, orders: 0, jobs: 0 },
  ...given
} = JSON.parse(process.argv[2])
const log = (level, text) => level === 'info' || console.error(text.slice(0, 200))
const cluster = await Cluster.open({
  ...given,
  nodes: 3,
  partitions: 8,
  memory: 16 << 20,
  ...(phase !== 'restored' && { shared: { lingerMs: 0 } }),
  log,
})
const accounts = cluster.bucket('accounts', { exact: true })
const orders = cluster.bucket('orders', { conflicts: 'last-write-wins', indexes: { byNumber: ['number'] } })
const { Queue, Worker } = withBackend(await bullmq(cluster))
const queue = new Queue('mail', { connection }).on('error', () => {})
const names = ['payer', 'payee']

/** Each write is idempotent, so it can be repeated after an indeterminate result. */
const writes = {
  transfers: (number) =>
    cluster.update(
      names.map((name) => [accounts, name]),
      () => [-number, number],
    ),
  orders: (number) => orders.put(`order-${number}`, { number, text: 'x'.repeat(100_000) }),
  jobs: (number) => queue.add('mail', { number }, { jobId: `job-${number}` }),
}

async function writeNext(kind) {
  await writes[kind](acknowledged[kind] + 1)
  acknowledged[kind]++
}

async function writeEach(count) {
  for (let left = count; left > 0; left--)
    await Promise.all(Object.keys(writes).map((kind) => retrying(() => writeNext(kind))))
}

/** The last write of each kind may have taken effect without being acknowledged. */
function expectCount(kind, found) {
  assert.ok([0, 1].includes(found - acknowledged[kind]), `${found} ${kind} of ${acknowledged[kind]}`)
}

async function valuesOf(entries) {
  const all = []
  for await (const { values } of entries) all.push(...values)
  return all
}

async function checkReads() {
  for (const entries of [await accounts.getMany(names), accounts.entries(), accounts.range()]) {
    const [one, other] = await valuesOf(entries)
    assert.equal(one + other, 0, 'a transaction is visible in part')
    expectCount('transfers', Math.abs(one))
  }
  expectCount('transfers', (await accounts.get('payee')).value)
  const numbers = (await valuesOf(orders.range({ index: 'byNumber' }))).map(({ number }) => number)
  assert.deepEqual(
    numbers,
    Array.from(numbers, (_, at) => at + 1),
  )
  expectCount('orders', numbers.length)
  expectCount('orders', (await valuesOf(orders.entries())).length)
  expectCount('orders', await orders.count())
  assert.equal((await orders.get(`order-${acknowledged.orders}`)).value.number, acknowledged.orders)
  expectCount('jobs', await queue.getWaitingCount())
  assert.equal((await queue.getJob(`job-${acknowledged.jobs}`)).data.number, acknowledged.jobs)
}

/** A sync releases space that the file system had only reserved, so one pass is not enough. */
async function fillDisk() {
  // Reserving most of the space is much cheaper than writing it. If that fails, the loop writes it after all.
  const { bavail, bsize } = statfsSync(dirname(ballast))
  if (!existsSync(ballast)) spawnSync('fallocate', ['-l', String(bavail * bsize - (8 << 20)), ballast])
  for (const bytes of [1 << 20, 1 << 16, 4096, 4096]) {
    const block = Buffer.alloc(bytes, 1)
    try {
      for (;;) await appendFile(ballast, block)
    } catch (error) {
      if (error.code !== 'ENOSPC') throw error
    }
    must('sync', '-f', ballast)
  }
}

/** Writes until so many nodes are full that no write has a quorum. */
async function writeUntilFull() {
  const isFull = () => cluster.status().nodes.filter(({ state }) => state === 'full').length >= 2
  const write = async (kind) => {
    while (!isFull()) await Promise.all([writeNext(kind).catch(() => {}), sleep(50)])
  }
  for (const kind of Object.keys(writes)) void write(kind)
  while (!isFull()) await Promise.all([fillDisk(), sleep(500)])
}

async function runJobs() {
  const seen = new Set()
  const worker = new Worker('mail', async ({ data }) => void seen.add(data.number), {
    connection,
    concurrency: 16,
  })
  worker.on('error', ({ message }) => log('error', message))
  while (seen.size < acknowledged.jobs) await sleep(20)
  await worker.close()
}

/** Asks the holder for its process ID, because its `pid` file may be empty on a full disk. */
async function holderId() {
  const socket = connect(join(given.dir, 'processes', 'socket'))
  socket.write(lineOf({ wants: 'answer' }))
  const response = await readLine(socket)
  socket.destroy()
  return response.process
}

const phases = {
  async fill() {
    await writeEach(5 + random(10))
    await writeUntilFull()
    await retrying(checkReads)
    await cluster.admin.backup(backup)
    // The next holder has just enough space to find the memory of this one, which this process keeps alive.
    await fillDisk()
    truncateSync(ballast, statSync(ballast).size - 256 * 1024)
    process.kill(await holderId(), 'SIGKILL')
    await retrying(() => cluster.admin.hints())
    await retrying(checkReads)
    await fillDisk()
    say(JSON.stringify(acknowledged))
    process.kill(await holderId(), 'SIGKILL')
    process.kill(process.pid, 'SIGKILL')
  },
  async restart() {
    await retrying(checkReads)
    await cluster.admin.backup(backup)
    rmSync(ballast)
    await whole(cluster)
    await writeEach(3)
    await retrying(checkReads)
    await runJobs()
  },
  restored: () => retrying(checkReads),
}

await phases[phase]()
await queue.close()
await cluster.close()
say(JSON.stringify(acknowledged))
