// What snapshots and abandoned locks cost other calls, and what becomes of them after a restart.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it, onTestFinished, vi } from 'vitest'
import { RingspunError } from '../../dist/base/errors.js'
import { transactionsOf } from '../../dist/client/transactions/ports.js'
import { Attempt } from '../../dist/transactions/attempt.js'
import { LockSearch } from '../../dist/transactions/lock-search.js'
import { readPacked, unpack } from '../fixtures/packed-directory.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'
import { abandon } from './abandoned-transaction.js'
import { expectRefused, openSmall } from './helpers.js'

const patient = { timeout: 60_000 }
const names = [...'abcdef']
const isQuiet = (cluster, bucket: string) => cluster.core.activity.tables.stateOf(bucket) > 0

function spyOn(object, method: string) {
  const spy = vi.spyOn(object, method)
  onTestFinished(() => spy.mockRestore())
  return spy
}

async function all(items) {
  const found = []
  for await (const item of items) found.push(item)
  return found
}

async function bankOf(cluster, name = 'bank') {
  const bank = cluster.bucket(name, { exact: true })
  const keys = names.map((key) => [bank, key])
  const setAll = (value: number) => cluster.update(keys, () => names.map(() => value), patient)
  await setAll(0)
  await expect.poll(() => isQuiet(cluster, name), patient).toBe(true)
  return { bank, setAll }
}

it('reads of a quiet bucket resolve no locks, and its counts and key lists read no values', async () => {
  const cluster = await openSmall()
  const { bank } = await bankOf(cluster)
  const { resolver } = transactionsOf(cluster.core)
  const [resolved, sent] = [spyOn(resolver, 'read'), spyOn(cluster.core.current.requests, 'send')]
  expect(await bank.count(patient)).toBe(6)
  expect(await all(bank.keys(patient))).toHaveLength(6)
  expect(await bank.getMany(names, patient)).toHaveLength(6)
  expect(sent.mock.calls.filter(([{ form }]) => form === 'objects')).toEqual([])
  expect(resolved).not.toHaveBeenCalled()
})

it('counts and key lists omit the deleted keys in a merged page while a transaction is in flight', async () => {
  const cluster = await openSmall()
  const { bank } = await bankOf(cluster)
  // Only partitions with a live key are read, so there are enough deleted keys to fill them all.
  for (const key of ['f', ...Array.from({ length: 64 }, (_, at) => `f${at}`)]) {
    await bank.put(key, 0, patient)
    await bank.delete(key, patient)
  }
  const { activity } = cluster.core
  const { requests } = cluster.core.current
  const send = requests.send.bind(requests)
  // With `since`, the gateway merges the pages of the replicas, as it does when they differ.
  spyOn(requests, 'send').mockImplementation((message, ...rest) =>
    send(message.form === 'objects' ? { ...message, since: 0 } : message, ...rest),
  )
  activity.enter('bank')
  expect(await bank.count(patient)).toBe(5)
  expect(await bank.count({ ...patient, prefix: 'f' })).toBe(0)
  expect((await bank.scan({ ...patient, values: false })).entries).toHaveLength(5)
  expect((await bank.scan(patient)).entries).toHaveLength(5)
  expect(await all(bank.keys(patient))).toHaveLength(5)
})

it('200 loops and a backup run side by side, and cost the transactions of other buckets no image', async () => {
  const cluster = await openSmall({ dir: temporary() })
  const [{ bank, setAll }, other] = [await bankOf(cluster), await bankOf(cluster, 'other')]
  const loops = []
  for (let at = 0; at < 200; at++) {
    if (at % 10 === 0) await setAll(at)
    loops.push(bank.entries({ ...patient, limit: 1 }))
    await loops[at].next()
  }
  const saved = spyOn(transactionsOf(cluster.core).snapshots, 'save')
  await other.setAll(1)
  expect(saved).not.toHaveBeenCalled()
  const [report] = await Promise.all([cluster.admin.backup(join(temporary(), 'backup')), setAll(-1)])
  expect(report.keys).toBe(12)
  for (const [at, loop] of loops.entries())
    expect((await all(loop)).map(({ value }) => value)).toEqual(new Array(5).fill(at - (at % 10)))
  await expect.poll(() => cluster.core.activity.tables.snapshots()).toEqual([])
})

it('a loop that has passed a stuck transaction fails rather than show half of it', async () => {
  const cluster = await openSmall()
  const { bank } = await bankOf(cluster)
  const locked = spyOn(Attempt.prototype, 'lock')
  await abandon(cluster, 'bank', { a: 1, f: 1 }, false, 0)
  const { ports } = transactionsOf(cluster.core)
  const fullDisk = spyOn(ports, 'put').mockRejectedValue(new RingspunError('unavailable', 'the disk is full'))
  const loop = bank.range({ ...patient, limit: 1 })[Symbol.asyncIterator]()
  expect((await loop.next()).value.value).toBe(0)
  fullDisk.mockRestore()
  const deletions = new Map(locked.mock.calls.map(([key]) => [key, undefined]))
  expect(await locked.mock.contexts[0].commit(deletions, () => true)).toBe(true)
  await expectRefused(() => all(loop), 'expired')
})

it('a start trusts the list of quiet buckets only if no store has changed since it was written', async () => {
  spyOn(LockSearch.prototype, 'sweep').mockResolvedValue(undefined)
  const dir = temporary()
  const path = join(dir, 'quiet-buckets')
  const first = await openSmall({ dir })
  await bankOf(first)
  await first.close()
  const note = readFileSync(path)
  const second = await openSmall({ dir })
  expect(isQuiet(second, 'bank')).toBe(true)
  await abandon(second, 'bank', { x: 1 }, false)
  await second.close()
  // An earlier release would have left the file in place.
  writeFileSync(path, note)
  expect(await (await openSmall({ dir })).bucket('bank').count(patient)).toBe(6)
})

it.each(['readers', 'the sweeper'])(
  '%s can finish the transactions that release f99f26a left',
  async (who) => {
    const dir = temporary()
    unpack(readPacked('interrupted-transactions.json.gz'), dir)
    const cluster = await openSmall({ dir })
    const bank = cluster.bucket('bank', { indexes: { balance: ['balance'] } })
    if (who === 'the sweeper') await expect.poll(() => isQuiet(cluster, 'bank'), patient).toBe(true)
    const byBalance = bank.range({ ...patient, index: 'balance', keyType: 'text', limit: 2 })
    const [count, entries] = await Promise.all([bank.count(patient), all(byBalance)])
    expect(count).toBe(5)
    expect(entries.map(({ key, value }) => key + value.balance)).toEqual(['b1', 'c10', 'd10', 'e10', 'a19'])
    const { keys } = transactionsOf(cluster.core)
    await expect.poll(() => all(keys.list('@snapshots', 'i', patient.timeout)), patient).toEqual([])
  },
)
