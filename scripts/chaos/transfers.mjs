// Four processes move money between 20 accounts in one shared directory, while each round kills some of them,
// the holder process, or all at once with SIGKILL. The total must be right in every snapshot that a process
// reads, after every restart, and in every backup, which is taken under load and then restored.
//
//     node scripts/chaos/transfers.mjs [--rounds 100] [--backup-every 5] [--seed 1]
//
// Each transfer also counts itself in a key of its process, and is retried with its ID until it is
// acknowledged. That count shows a transfer that was lost or applied twice.

import { strict as assert } from 'node:assert'
import { execFile, fork } from 'node:child_process'
import { randomUUID } from 'node:crypto'
import { once } from 'node:events'
import { createWriteStream, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { parseArgs, promisify } from 'node:util'
import { randomBelow, seededRandom } from '../../dist/base/random.js'
import { Cluster, RingspunError } from '../../dist/ringspun.js'

const accounts = Array.from({ length: 20 }, (_, at) => `account ${at}`)
const opening = 100
const total = accounts.length * opening
const patient = { timeout: 30_000 }
const small = { nodes: 3, partitions: 16, memory: 32 * 1024 * 1024, log: () => {} }
const cli = fileURLToPath(new URL('../../dist/cli/main.js', import.meta.url))

const { values: options } = parseArgs({
  options: {
    rounds: { type: 'string', default: '100' },
    'backup-every': { type: 'string', default: '5' },
    seed: { type: 'string', default: '1' },
    teller: { type: 'string' },
    dir: { type: 'string' },
  },
})

async function retrying(call) {
  const until = Date.now() + 120_000
  for (;;) {
    try {
      return await call()
    } catch (error) {
      if (!(error instanceof RingspunError) || Date.now() > until) throw error
      await sleep(20)
    }
  }
}

const balanceOf = (account) => account?.balance ?? 0
const sum = (values) => values.reduce((all, account) => all + balanceOf(account), 0)
const openShared = (dir, shared) => retrying(() => Cluster.open({ ...small, dir, shared }))

const bankOf = (cluster) => cluster.bucket('bank', { exact: true, indexes: { balance: ['balance'] } })

async function valuesIn(entries) {
  const values = []
  for await (const { value } of entries) values.push(value)
  return values
}

/** Checks the total with every kind of read. */
async function audit(cluster, where) {
  const bank = bankOf(cluster)
  const keys = accounts.map((key) => [bank, key])
  const byBalance = { ...patient, index: 'balance' }
  const reads = {
    'a transaction': async () => (await cluster.update(keys, () => undefined, patient)).values,
    'a batch': async () => valuesIn(await bank.getMany(accounts, patient)),
    'a listing': () => valuesIn(bank.entries(patient)),
    'a scan': async () => valuesIn((await bank.scan(patient)).entries),
    'a page of an index': async () => valuesIn((await bank.range(byBalance)).entries),
    'an iteration by index': () => valuesIn(bank.range({ ...byBalance, limit: 6 })),
    'an iteration by key': () => valuesIn(bank.range({ ...patient, limit: 6 })),
  }
  const check = async ([name, read]) =>
    assert.equal(sum(await retrying(read)), total, `the total of ${name} ${where}`)
  await Promise.all(Object.entries(reads).map(check))
}

/** Runs in a child process until it is killed. The last teller works without shared memory. */
async function teller(number, dir) {
  process.on('disconnect', () => process.exit())
  const cluster = await openShared(dir, { lingerMs: 0, ...(number === 3 && { memory: 'socket' }) })
  const [bank, counts] = [bankOf(cluster), cluster.bucket('counts', { exact: true })]
  const random = seededRandom(process.pid)
  const name = `teller ${number}`
  const { value: before = 0 } = await retrying(() => counts.update(name, (count = 0) => count, patient))
  for (let count = before + 1; ; count++) {
    const from = randomBelow(random, accounts.length)
    const to = (from + 1 + randomBelow(random, accounts.length - 1)) % accounts.length
    const wanted = 1 + randomBelow(random, opening)
    const keys = [
      [bank, accounts[from]],
      [bank, accounts[to]],
      [counts, name],
    ]
    // An empty account is deleted, so that snapshots also meet keys that come and go.
    const transfer = ([source, target, made], { remove }) => {
      const amount = Math.min(balanceOf(source), wanted)
      const balances = [balanceOf(source) - amount, balanceOf(target) + amount]
      return [...balances.map((balance) => (balance > 0 ? { balance } : remove())), made + 1]
    }
    const id = randomUUID()
    const { values, replayed } = await retrying(() => cluster.update(keys, transfer, { ...patient, id }))
    assert.equal(values[2], count, `the number of transfers of ${name}`)
    const audits = count % 20 === 0
    if (audits) await audit(cluster, `in ${name}`)
    process.send({ count, audits, replayed }, () => {})
  }
}

class Tellers {
  seen = { transfers: 0, audits: 0, replayed: 0 }
  acknowledged = [0, 0, 0, 0]
  children = []
  failure

  constructor(dir) {
    this.dir = dir
  }

  start(number) {
    const child = fork(fileURLToPath(import.meta.url), ['--teller', number, '--dir', this.dir])
    child.on('message', ({ count, audits, replayed }) => {
      if (count <= this.acknowledged[number]) this.failure ??= `teller ${number} has lost transfer ${count}`
      this.acknowledged[number] = count
      this.seen.transfers++
      this.seen.audits += audits
      this.seen.replayed += replayed
    })
    child.on('exit', (code) => {
      if (code !== null) this.failure ??= `teller ${number} has failed`
    })
    this.children[number] = child
  }

  async kill(numbers) {
    const running = numbers.map((number) => this.children[number]).filter((child) => child?.connected)
    await Promise.all(running.map((child) => child.kill('SIGKILL') && once(child, 'close')))
  }

  /** Waits until every teller has made more transfers. */
  async progress() {
    const before = [...this.acknowledged]
    const until = Date.now() + 180_000
    while (this.acknowledged.some((count, number) => count < before[number] + 3)) {
      assert.equal(this.failure, undefined)
      assert.ok(Date.now() < until, 'a teller makes no progress')
      await sleep(10)
    }
  }
}

async function checkBackup(cluster, folder, acknowledged) {
  const [file, dir] = [join(folder, 'backup'), join(folder, 'restored')]
  await retrying(() => cluster.admin.backup(createWriteStream(file)))
  await promisify(execFile)(process.execPath, [cli, 'restore', file, '--dir', dir])
  const restored = await Cluster.open({ ...small, dir })
  try {
    await audit(restored, 'in a restored backup')
    for (const [number, count] of acknowledged.entries())
      assert.ok(
        (await restored.bucket('counts').get(`teller ${number}`)).value >= count,
        'a backup misses a transfer',
      )
  } finally {
    await restored.close()
  }
  rmSync(dir, { recursive: true })
}

async function main() {
  const folder = mkdtempSync(join(tmpdir(), 'ringspun-transfers-'))
  const dir = join(folder, 'data')
  const random = seededRandom(Number(options.seed))
  const tellers = new Tellers(dir)
  const everyone = [0, 1, 2, 3]
  const done = { rounds: 0, holdersKilled: 0, backups: 0 }
  const cluster = await openShared(dir, { lingerMs: 0 })
  try {
    const entries = accounts.map((key) => [key, { balance: opening }])
    await retrying(() => bankOf(cluster).putMany(entries, patient))
    for (const number of everyone) tellers.start(number)
    for (let round = 1; round <= Number(options.rounds); round++) {
      await tellers.progress()
      if (round % Number(options['backup-every']) === 0) {
        await checkBackup(cluster, folder, [...tellers.acknowledged])
        done.backups++
      }
      await sleep(100 * random())
      // The rounds kill, in turn: one teller, the holder, and the holder with all tellers.
      const victims = [everyone, [randomBelow(random, everyone.length)], []][round % 3]
      if (round % 3 !== 1) {
        process.kill(Number(readFileSync(join(dir, 'processes', 'pid'), 'latin1')), 'SIGKILL')
        done.holdersKilled++
      }
      await tellers.kill(victims)
      await audit(cluster, `after round ${round}`)
      for (const number of victims) tellers.start(number)
      done.rounds = round
      if (round % 10 === 0) console.error(JSON.stringify({ ...done, ...tellers.seen }))
    }
    await tellers.progress()
    console.log(JSON.stringify({ ...done, ...tellers.seen }))
  } finally {
    await tellers.kill(everyone)
    await cluster.close()
    rmSync(folder, { recursive: true, force: true, maxRetries: 20 })
  }
}

if (options.teller === undefined) await main()
else await teller(Number(options.teller), options.dir)
