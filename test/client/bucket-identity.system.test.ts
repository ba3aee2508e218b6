// Tests that handles, transactions, reads, backups and hosts tell a bucket from its dropped or converted
// predecessor.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import { checkBackup } from '../../dist/cli/recovery/backup-file.js'
import { backupOf } from '../../dist/client/operator/backup.js'
import { readJson, writeJson } from '../../dist/storage/json-files.js'
import { sharedDirectory } from '../processes/members.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'
import { expectRefused, openSmall } from './helpers.js'
import { openHost, startHome } from './home/hosts.js'

const patient = { timeout: 60_000 }
const latest = { conflicts: 'last-write-wins' } as const
const keys = Array.from({ length: 20 }, (_, at) => `k${at}`)
const ones = keys.map((key) => [key, 1])

it('an old handle writes to a new bucket of its name only if that keeps its guarantees', async () => {
  const cluster = await openSmall({ threads: 0 })
  const options = { exact: true, ttl: 600_000 }
  const tokens = cluster.bucket('tokens', options)
  const writes = [
    () => tokens.put('ann', 1),
    () => tokens.putMany(ones),
    () => tokens.delete('ann'),
    () => tokens.update('ann', () => 1),
    () => tokens.counter('visits').add(1),
    () => cluster.update([[tokens, 'ann']], () => [1]),
    () => tokens.clear(),
  ]
  for (const weaker of [{ exact: true }, { ...options, n: 1 }, { ...latest, ttl: 600_000 }, {}]) {
    await cluster.admin.dropBucket('tokens')
    expect(await cluster.bucket('tokens', weaker).count(patient)).toBe(0)
    for (const write of writes) await expectRefused(write, 'bucket-dropped')
  }
  cluster.bucket('tokens', options)
  for (const write of writes) await write()
})

it('other clients learn that a name was reopened, and their first write fixes its kind', async () => {
  const dir = sharedDirectory()
  const first = await openSmall({ dir, threads: 1, shared: { lingerMs: 0 } })
  const second = await openSmall({ dir, threads: 1, shared: { lingerMs: 0, memory: 'socket' } })
  const carts = second.bucket('carts')
  await carts.put('ann', 'tea', patient)
  await first.admin.dropBucket('carts')
  await expectRefused(() => carts.put('ann', 'tea'), 'bucket-dropped')
  first.bucket('carts')
  await expect.poll(() => second.buckets().length, patient).toBe(1)
  await carts.put('ann', 'jam', patient)
  await expectRefused(() => first.setBucket('carts', { exact: true }), 'option-invalid')
})

it('a bucket is recorded for transactions after a drop, whether or not the shutdown was graceful', async () => {
  const dir = temporary()
  const file = join(dir, 'transactions.json')
  const recorded = () => readJson(file).buckets
  const transact = (cluster, name) =>
    cluster.update(
      keys.map((key) => [cluster.bucket(name, { exact: true }), key]),
      () => keys,
      patient,
    )
  const first = await openSmall({ dir, threads: 0 })
  first.bucket('orders', { exact: true })
  await transact(first, 'scratch')
  await first.admin.dropBucket('scratch')
  const saved = readJson(file)
  await first.close()
  expect(recorded()).not.toContain('scratch')
  // A crash would have left the earlier file.
  writeJson(file, saved, false)
  await transact(await openSmall({ dir, threads: 0 }), 'orders')
  expect(recorded()).toContain('orders')
})

it('reads that started before a conversion never show a part of a transaction', async () => {
  const cluster = await openSmall({ threads: 0 })
  const accounts = cluster.bucket('accounts', latest)
  await accounts.putMany(ones, patient)
  const paged = { limit: 2, ...patient }
  const start = (loop) => loop[Symbol.asyncIterator]()
  const rest = async (loop) => {
    const values = []
    for await (const { value } of loop) values.push(value)
    return values
  }
  const [undisturbed, ...loops] = ['entries', 'entries', 'keys', 'range'].map((method) =>
    start(accounts[method](paged)),
  )
  const awaited = accounts.range(paged)
  await Promise.all([awaited, ...[undisturbed, ...loops].map((loop) => loop.next())])
  await cluster.admin.makeExact('accounts')
  expect(await rest(undisturbed)).toHaveLength(keys.length - 1)
  await cluster.update(
    keys.map((key) => [accounts, key]),
    () => keys.map(() => 2),
    patient,
  )
  for (const loop of loops) await expectRefused(() => rest(loop), 'expired')
  expect(await rest(awaited)).toEqual(keys.map(() => 2))
})

it('a backup finishes while the ttl of a bucket keeps changing', async () => {
  const cluster = await openSmall({ dir: temporary(), threads: 0 })
  await cluster.bucket('users').putMany(ones, patient)
  const frames = []
  for await (const frame of backupOf(cluster)) {
    frames.push(frame)
    cluster.bucket('users', { ttl: 600_000 + frames.length })
  }
  const file = join(temporary(), 'backup')
  writeFileSync(file, Buffer.concat(frames))
  expect((await checkBackup(file)).keys).toBe(keys.length)
})

it('a backup never combines the keys of a new bucket with the properties of another', async () => {
  const cluster = await openSmall({ dir: temporary(), threads: 0 })
  await cluster.bucket('users', { ...latest, ttl: 600_000 }).putMany(ones, patient)
  const changes = [
    () => {},
    () => cluster.admin.dropBucket('users').then(() => cluster.bucket('users')),
    () => cluster.bucket('users', { exact: true }).put('ann', 1, patient),
  ]
  const frames = []
  for await (const frame of backupOf(cluster)) {
    frames.push(frame)
    await changes.shift()?.()
  }
  const file = join(temporary(), 'backup')
  writeFileSync(file, Buffer.concat(frames))
  const { byName, keys: count } = await checkBackup(file)
  expect(count).toBe(1)
  expect(byName.get('users').properties).toMatchObject({ exact: true, ttl: 0 })
})

it('other hosts do not bring back a dropped bucket, and it gets all keys when it rejoins', async () => {
  const home = startHome()
  const [anna, bert] = [await openHost(home, 'anna'), await openHost(home, 'bert')]
  const [homed, waiting] = [
    { ...latest, home: 'all' },
    { ...patient, home: true },
  ]
  const count = () => bert.bucket('carts', homed).count(patient)
  await anna.bucket('carts', homed).putMany(ones, waiting)
  await bert.bucket('carts', homed).put('own', 1, waiting)
  await expect.poll(count, patient).toBe(keys.length + 1)
  await bert.setBucket('carts', { home: 'none' })
  await bert.admin.dropBucket('carts')
  await anna.bucket('carts').put('later', 1, waiting)
  await expect.poll(() => bert.status().home.lastError, patient).toContain('was dropped on this host')
  expect(bert.buckets()).toEqual([])
  await expect.poll(count, patient).toBe(keys.length + 2)
})
