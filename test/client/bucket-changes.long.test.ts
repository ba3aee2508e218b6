// How a bucket is recorded, converted and dropped, and the warning about options that the code has lost.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { setImmediate, setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { expect, it } from 'vitest'
import { seededRandom } from '../../dist/base/random.js'
import { sharedDirectory } from '../processes/members.js'
import { temporary } from '../runtime/threads/cluster-helpers.js'
import { seeds } from '../support/runs.js'
import { expectRefused, openSmall } from './helpers.js'

const patient = { timeout: 60_000 }
const latest = { conflicts: 'last-write-wins' } as const
const indexed = { ...latest, indexes: { age: ['age'] } }
const sharing = { 'the owning thread': false, 'a socket': { lingerMs: 0, memory: 'socket' } }
const propertiesOf = (cluster, bucket) => cluster.buckets().find(({ name }) => name === bucket)?.properties

it.each(Object.entries(sharing))(
  'a write through %s records its bucket, but a read does not',
  async (_, shared) => {
    const dir = sharedDirectory()
    const first = await openSmall({ dir, shared })
    await first.bucket('carts').put('ann', 'tea', patient)
    await first.bucket('unused').get('ann', patient)
    await first.close()
    const cluster = await openSmall({ dir })
    expect(() => cluster.bucket('carts', { exact: true })).toThrow('was used before')
    expect(cluster.bucket('unused', { exact: true }).properties.exact).toBe(true)
  },
)

it('the buckets that an earlier release did not record are found by their objects', async () => {
  const dir = temporary()
  const first = await openSmall({ dir })
  first.catalog.needsRecord = () => false
  await first.bucket('carts').put('ann', 'tea', patient)
  await first.close()
  const cluster = await openSmall({ dir })
  expect(() => cluster.bucket('carts', { exact: true })).toThrow('was used before')
})

it('an exact bucket without a directory can be opened twice with the same options', async () => {
  const cluster = await openSmall()
  const options = { exact: true, durability: 'memory' } as const
  expect(await cluster.setBucket('bank', options)).toEqual(await cluster.setBucket('bank', options))
})

it.each(Object.entries(sharing))(
  '%s warns once about a weaker option that the code has lost',
  async (_, shared) => {
    const dir = sharedDirectory()
    const first = await openSmall({ dir })
    for (const name of ['lost', 'kept', 'reset'])
      first.bucket(name, { durability: 'memory', ttl: 1_000, r: 1 })
    first.bucket('stronger', { w: 3 })
    await first.close()
    const warnings = []
    const cluster = await openSmall({
      dir,
      shared,
      log: (_level, text) => /^bucket/.test(text) && warnings.push(text),
    })
    for (let times = 0; times < 2; times++) {
      for (const name of ['lost', 'kept', 'reset', 'stronger', 'new']) cluster.bucket(name)
      cluster.bucket('kept', { durability: 'memory', ttl: 1_000, r: 1 })
      await cluster.setBucket('reset', { durability: 'disk', ttl: 0, r: 2 })
      await setImmediate()
    }
    expect(warnings).toEqual([
      expect.stringContaining("setBucket('lost', { durability: 'disk', ttl: 0, r: 2 })"),
    ])
    expect(propertiesOf(cluster, 'lost').durability).toBe('memory')
    expect(propertiesOf(cluster, 'reset')).toEqual(propertiesOf(cluster, 'new'))
  },
)

it('a converted bucket keeps its values, expiries, deletions, data types and indexes', async () => {
  const dir = temporary()
  const cluster = await openSmall({ dir })
  for (const age of [1, 2])
    await cluster.bucket('users', { conflicts: 'siblings' }).put('twin', { age }, patient)
  await expectRefused(() => cluster.admin.makeExact('users'), 'too-many-siblings')
  const users = cluster.bucket('users', { ...indexed, r: 1, w: 2, dw: 0 })
  const expiresAt = Date.now() + 3_600_000
  for (const key of ['ann', 'bob']) await users.put(key, { age: 30 }, { ...patient, expiresAt })
  await users.delete('bob', patient)
  await users.counter('visits').add(5, patient)
  const { value: twin } = await users.get('twin', { ...patient, r: 3 })
  await cluster.admin.makeExact('users')
  expect(users.properties).toMatchObject({ exact: true, r: 2, w: 2, dw: 2 })
  expect(await users.get('ann', patient)).toMatchObject({ value: { age: 30 }, expiresAt })
  await users.counter('visits').add(1, patient)
  await cluster.update(
    [
      [users, 'twin'],
      [users, 'bob'],
    ],
    ([first, bob]) => [{ age: bob?.age ?? 40 }, first],
    patient,
  )
  await cluster.close()
  const again = (await openSmall({ dir })).bucket('users', { ...indexed, exact: true })
  const { entries } = await again.range({ ...patient, index: 'age', keyType: 'text' })
  expect(entries.map(({ key, value }) => key + value.age)).toEqual([`bob${twin.age}`, 'ann30', 'twin40'])
  expect((await again.get('visits', patient)).value).toBe(6)
})

it('a conversion keeps values that were written to memory', async () => {
  const [durable, diskless] = [await openSmall({ dir: temporary() }), await openSmall()]
  for (const each of [durable, diskless])
    await each.bucket('users', { ...latest, durability: 'memory' }).put('ann', 1, patient)
  durable.bucket('users', { durability: 'disk' })
  for (const each of [durable, diskless]) {
    await each.admin.makeExact('users')
    expect((await each.bucket('users').update('ann', (value) => value + 1, patient)).value).toBe(2)
  }
})

it('a conversion waits for hinted writes, which exact reads would miss', async () => {
  const cluster = await openSmall({ dir: temporary() })
  const users = cluster.bucket('users', { ...latest, n: 1 })
  const keys = [...'abcdefghijklmnopqrstuvwxyz']
  await cluster.admin.pauseHints(1)
  cluster.faults.isolate(1)
  await Promise.all(keys.map((key) => users.put(key, key, patient)))
  cluster.faults.heal()
  await expectRefused(() => cluster.admin.makeExact('users'), 'unavailable')
  await cluster.admin.resumeHints(1)
  await cluster.admin.makeExact('users')
  expect((await users.getMany(keys, patient)).map(({ value }) => value)).toEqual(keys)
})

it('writers and a backup run beside a conversion and a drop, and no write is lost or left behind', async () => {
  const dir = sharedDirectory()
  const clients = await Promise.all(
    [undefined, 'socket'].map((memory) => openSmall({ dir, shared: { lingerMs: 0, memory } })),
  )
  for (const seed of seeds(1, 12)) {
    const random = seededRandom(seed)
    const { admin } = clients[seed % 2]
    const buckets = clients.map((client) => client.bucket('users', { ...latest, r: 1, w: 1 + (seed % 3) }))
    const acknowledged = new Map()
    const refused = new Set()
    const write = async (bucket, writer) => {
      for (let count = 0; ; count++) {
        const key = `${writer}.${count}`
        const error = await bucket.put(key, seed, patient).then(
          () => undefined,
          (error) => error,
        )
        if (error?.code === 'bucket-dropped') return
        if (error === undefined) acknowledged.set(key, seed)
        else if (error.code === 'unavailable') refused.add(key)
        else throw error
        await sleep(10 * random())
      }
    }
    await Promise.all(buckets.map((bucket) => bucket.put('first', seed, patient)))
    const background = Promise.all([
      ...[...buckets, ...buckets].map(write),
      admin.backup(join(temporary(), 'backup')),
    ])
    await sleep(300 * random())
    await admin.makeExact('users')
    for (const bucket of buckets) {
      expect(bucket.properties.exact).toBe(true)
      const keys = [...acknowledged.keys(), ...refused]
      const found = await bucket.getMany(keys, patient)
      expect(found.map(({ value }) => value)).toEqual(keys.map((key) => acknowledged.get(key)))
    }
    expect(await admin.dropBucket('users')).toBe(true)
    await background
    for (const bucket of buckets) expect(await bucket.count(patient)).toBe(0)
    for (const client of clients) expect(propertiesOf(client, 'users')).toBeUndefined()
  }
})

it('a dropped bucket loses its indexes, is left out of backups, and can return with other properties', async () => {
  const dir = temporary()
  const cluster = await openSmall({ dir })
  const users = cluster.bucket('users', { ...indexed, exact: true })
  await cluster.update([[users, 'ann']], () => [{ age: 30 }], patient)
  expect(await users.count({ ...patient, index: 'age' })).toBe(1)
  expect([await cluster.admin.dropBucket('users'), await cluster.admin.dropBucket('users')]).toEqual([
    true,
    false,
  ])
  await expectRefused(() => users.put('bob', 1), 'bucket-dropped')
  await expectRefused(() => cluster.admin.dropBucket('default'), 'option-invalid')
  await expectRefused(() => cluster.admin.dropBucket('@commits'), 'bucket-invalid')
  expect(await cluster.admin.backup(join(temporary(), 'backup'))).toMatchObject({ buckets: 0, keys: 0 })
  await cluster.close()
  const again = await openSmall({ dir })
  expect(again.buckets()).toEqual([])
  for (const item of ['tea', 'jam']) await again.bucket('users').put('ann', item, patient)
  await again.close()
  const { values } = await (await openSmall({ dir })).bucket('users').get('ann', patient)
  expect(values.toSorted()).toEqual(['jam', 'tea'])
})

it.each([
  ['makeExact', ['ordinary, indexed, 2 keys', 'exact, indexed, 2 keys']],
  ['dropBucket', ['ordinary, indexed, 2 keys', 'missing', 'ordinary, plain, 0 keys']],
])('%s is atomic under kill -9 at each of its writes', { timeout: 600_000 }, async (method, states) => {
  const [original, dir] = [temporary(), temporary()]
  const first = await openSmall({ dir: original, nodes: 1 })
  for (const key of ['ann', 'bob']) await first.bucket('users', indexed).put(key, { age: 30 }, patient)
  await first.close()
  const script = fileURLToPath(new URL('changed-bucket.mjs', import.meta.url))
  const seen = []
  for (let step = 1, signal = 'SIGKILL'; signal === 'SIGKILL'; step++) {
    rmSync(dir, { recursive: true })
    cpSync(original, dir, { recursive: true })
    ;[, signal] = await once(
      spawn(process.execPath, [script, dir, method, step], { stdio: 'inherit' }),
      'exit',
    )
    const cluster = await openSmall({ dir, nodes: 1 })
    const found = propertiesOf(cluster, 'users')
    const keys = await cluster.bucket('users').count(patient)
    const kind = `${found?.exact ? 'exact' : 'ordinary'}, ${found?.indexes ? 'indexed' : 'plain'}`
    const state = found === undefined && keys === 0 ? 'missing' : `${kind}, ${keys} keys`
    if (state !== seen.at(-1)) seen.push(state)
    await cluster.close()
  }
  expect(seen).toEqual(states)
})
