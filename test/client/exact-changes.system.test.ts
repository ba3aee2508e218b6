// An exact bucket changes its quorums, its durability or its mode, and any bucket becomes exact.

import { cpSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, it } from 'vitest'
import type { Bucket, Cluster } from '../../dist/index.js'
import { sharedDirectory } from '../processes/members.js'
import { temporary, until } from '../runtime/threads/cluster-helpers.js'
import { expectRefused, openSmall } from './helpers.js'

const keys = Array.from({ length: 60 }, (_, at) => `k${at}`)
const exact = { exact: true } as const
const siblings = { conflicts: 'siblings' } as const
const sharing = {
  'the owning thread': false,
  'shared memory': { lingerMs: 0 },
  'a socket': { lingerMs: 0, memory: 'socket' },
} as const

const open = (options = {}) => openSmall({ timeout: 30_000, ...options })
const fill = (bucket: Bucket<unknown>, value: unknown) => bucket.putMany(keys.map((key) => [key, value]))
const untilCopied = (cluster: Cluster) =>
  until('the copy has ended', () => cluster.status().partitionsToCopy === 0)
const catalogIn = (dir: string) => JSON.parse(readFileSync(join(dir, 'buckets.json'), 'utf8'))

async function expectValues(bucket: Bucket<unknown>, value: unknown): Promise<void> {
  const [found, count] = await Promise.all([Promise.all(keys.map((key) => bucket.get(key))), bucket.count()])
  expect(found.map((each) => each.values)).toEqual(keys.map(() => [value]))
  expect(count).toBe(keys.length)
}

/** Returns the directory of a cluster that was closed while an exact bucket went from n = 1 to 3. */
async function interruptedRaise(): Promise<string> {
  const dir = temporary()
  const cluster = await open({ dir })
  await fill(cluster.bucket('stock', { ...exact, n: 1 }), 1)
  cluster.bucket('stock', { n: 3 })
  await cluster.close()
  return dir
}

it.each(Object.entries(sharing))(
  'reads through %s are right from the moment of a change',
  async (_, shared) => {
    const cluster = await open({ dir: sharedDirectory(), shared })
    const stock = cluster.bucket('stock', { ...exact, n: 1 })
    const steps = [
      [{ n: 3 }, { n: 3, r: 2, w: 2, dw: 2 }],
      [{ w: 1 }, { n: 3, r: 3, w: 1, dw: 1 }],
      [
        { w: 3, durability: 'os' },
        { n: 3, w: 3, dw: 3, durability: 'os' },
      ],
      [
        { n: 1, w: 1 },
        { n: 1, r: 1, w: 1, dw: 1 },
      ],
    ] as const
    for (const [at, [change, expected]] of steps.entries()) {
      await fill(stock, at)
      expect(cluster.bucket('stock', change).properties).toMatchObject({ ...exact, ...expected })
      await expectValues(stock, at)
      await cluster.admin.repair()
      await expectValues(stock, at)
    }
  },
)

it('concurrent updates of several processes count exactly while the quorums change', async () => {
  const dir = sharedDirectory()
  const clients = await Promise.all(
    [undefined, 'socket'].map((memory) => open({ dir, shared: { lingerMs: 0, memory } })),
  )
  await clients[0].setBucket('stock', { ...exact, n: 1 })
  const counts = keys.slice(0, 8).map((key) => ({ key, acknowledged: 0, seen: new Set<number>() }))
  let isDone = false
  const work = async (stock: Bucket<number>, count: (typeof counts)[number]) => {
    while (!isDone) {
      const { value } = await stock.update(count.key, (old = 0) => old + 1)
      count.seen.add(value as number)
      const atLeast = ++count.acknowledged
      expect((await stock.get(count.key)).value).toBeGreaterThanOrEqual(atLeast)
    }
  }
  const workers = clients.flatMap((client) => counts.map((count) => work(client.bucket('stock'), count)))
  const changes = [{ n: 3 }, { n: 1 }, { n: 3, w: 1 }, { w: 2 }, { n: 2 }, { n: 3 }]
  const changeAll = async () => {
    for (const [at, change] of changes.entries()) {
      await clients[at % 2].setBucket('stock', change)
      // Every third change is replaced halfway.
      if (at % 3 !== 1) await clients[0].admin.repair()
    }
    isDone = true
  }
  await Promise.all([changeAll(), ...workers])
  for (const { key, acknowledged, seen } of counts)
    expect([(await clients[1].bucket('stock').get(key)).value, seen.size]).toEqual([
      acknowledged,
      acknowledged,
    ])
})

it('a raise resumes after a restart, and the bucket then survives the loss of a node', async () => {
  const dir = await interruptedRaise()
  const second = await open({ dir })
  expect(second.bucket('stock').properties).toMatchObject({ n: 3, w: 2 })
  await expectValues(second.bucket('stock'), 1)
  await untilCopied(second)
  await second.close()
  expect(catalogIn(dir).stock).toMatchObject({ n: 3, r: 2, w: 2 })
  rmSync(join(dir, 'node-1'), { recursive: true })
  await expectValues((await open({ dir })).bucket('stock'), 1)
})

it('an unfinished raise is safe in a release that ignores it, and after that release', async () => {
  const [ignored, resumed] = [await interruptedRaise(), temporary()]
  rmSync(join(ignored, 'quorums.state'))
  cpSync(ignored, resumed, { recursive: true })
  const catalog = catalogIn(ignored)
  expect(catalog.stock).toMatchObject({ n: 3, r: 3, w: 1 })
  writeFileSync(join(ignored, 'buckets.json'), JSON.stringify({ ...catalog, '*': { recorded: true } }))
  await expectValues((await open({ dir: ignored })).bucket('stock'), 1)
  const cluster = await open({ dir: resumed })
  expect(cluster.status().partitionsToCopy).toBeGreaterThan(0)
  await expectValues(cluster.bucket('stock'), 1)
})

it('a bucket with transactions changes its quorums, but keeps its mode', async () => {
  const dir = temporary()
  const first = await open({ dir })
  const accounts = first.bucket<number>('accounts', { ...exact, n: 1 })
  await first.update([[accounts, 'ann']], () => [10])
  await first.setBucket('accounts', { n: 3 })
  await first.update([[accounts, 'ann']], ([ann]) => [ann + 1])
  await first.close()
  const second = await open({ dir, shared: { lingerMs: 0 } })
  for (const options of [siblings, { exact: false }]) {
    const { message } = await expectRefused(() => second.bucket('accounts', options), 'option-invalid')
    expect(message).toContain('transaction')
  }
  expect((await second.bucket('accounts').get('ann')).value).toBe(11)
})

it.each([...Object.entries(sharing), ['a cluster without dir', undefined] as const])(
  'an exact bucket takes siblings through %s, and keeps its values and data types',
  async (_, shared) => {
    const cluster = await open(shared === undefined ? {} : { dir: sharedDirectory(), shared })
    const carts = cluster.bucket('carts', exact)
    await carts.put('ann', 'milk')
    for (const amount of [1, 2]) await carts.counter('visits').add(amount)
    const reading = carts.get('ann')
    expect(cluster.bucket('carts', siblings).properties.exact).toBeUndefined()
    expect((await reading).value).toBe('milk')
    await carts.put('ann', 'tea', { w: 3 })
    for (const amount of [4, 8]) await carts.counter('visits').add(amount)
    await cluster.admin.repair()
    expect((await carts.get('ann')).values.toSorted()).toEqual(['milk', 'tea'])
    expect((await carts.get('visits', { r: 3 })).value).toBe(15)
  },
)

it('only exact: false or siblings end exactness, and a merge function alone is refused', async () => {
  const cluster = await open({ dir: temporary() })
  await cluster.bucket('carts', exact).put('ann', 'milk')
  expect(cluster.bucket('carts', { conflicts: 'last-write-wins' }).properties.exact).toBe(true)
  await expectRefused(() => cluster.bucket('carts', { merge: (a) => a }), 'option-invalid')
  await expectRefused(() => cluster.bucket('carts', { dw: 0 }), 'option-invalid')
  const changed = await cluster.setBucket('carts', { exact: false, n: 1, durability: 'memory' })
  expect(changed).toMatchObject({ conflicts: 'last-write-wins', n: 1, r: 1, w: 1, dw: 1 })
  expect([changed.exact, (await cluster.bucket('carts').get('ann')).value]).toEqual([undefined, 'milk'])
})

it('the bucket of locks keeps its mode and durability', async () => {
  const cluster = await open({ dir: temporary() })
  await cluster.lock('job', () => {})
  for (const options of [siblings, { exact: false }, { durability: 'os' } as const])
    await expectRefused(() => cluster.bucket('ringspun.locks', options), 'option-invalid')
})

it.each(Object.entries(sharing))('makeExact through %s refuses unmerged siblings', async (_, shared) => {
  const cluster = await open({ dir: sharedDirectory(), shared })
  // The deciders' terms start before the siblings are written.
  await fill(cluster.bucket('other', exact), 0)
  const carts = cluster.bucket('carts', { ...siblings, w: 3 })
  for (const item of ['milk', 'tea']) await carts.put('ann', item)
  const refusal = await expectRefused(() => cluster.admin.makeExact('carts'), 'too-many-siblings')
  expect(refusal.details).toMatchObject({ bucket: 'carts', key: 'ann' })
  expect((await carts.get('ann')).values.toSorted()).toEqual(['milk', 'tea'])
  await expectRefused(() => cluster.admin.makeExact('carts', { latest: true } as never), 'option-unknown')
  await cluster.admin.makeExact('carts', { keepLatest: true })
  expect(carts.properties).toMatchObject({ ...exact, conflicts: 'last-write-wins' })
  for (let times = 0; times < 2; times++) expect((await carts.get('ann')).values).toEqual(['tea'])
  expect((await carts.getMany(['ann', 'bob'])).map(({ values }) => values)).toEqual([['tea'], []])
  expect((await carts.range()).entries.map(({ values }) => values)).toEqual([['tea']])
  expect((await carts.update('ann', (item) => `${item}!`)).value).toBe('tea!')
})

it('makeExact accepts equal siblings, but not a value beside a later delete', async () => {
  const cluster = await open()
  const carts = cluster.bucket('carts', { ...siblings, w: 3 })
  for (let times = 0; times < 2; times++) await carts.put('ann', 'milk')
  const { context } = await carts.put('bob', 'jam')
  await carts.put('bob', 'tea')
  await carts.delete('bob', { context })
  await expectRefused(() => cluster.admin.makeExact('carts'), 'too-many-siblings')
  await carts.update('bob', (item) => item)
  await cluster.admin.makeExact('carts')
  expect((await carts.getMany(['ann', 'bob'])).map(({ values }) => values)).toEqual([['milk'], ['tea']])
})

it('a memory-only bucket without a directory answers every get right after makeExact', async () => {
  const cluster = await open()
  for (const name of ['a', 'b', 'c', 'd']) {
    const carts = cluster.bucket(name, { ...siblings, durability: 'memory' })
    await Promise.all(keys.map((key) => carts.update(key, () => 'tea')))
    await cluster.admin.makeExact(name)
    await expectValues(carts, 'tea')
  }
})

it('with keepLatest, a later delete removes the key', async () => {
  const cluster = await open({ dir: temporary() })
  await fill(cluster.bucket('other', exact), 0)
  const carts = cluster.bucket('carts', { ...siblings, w: 3 })
  const { context } = await carts.put('bob', 'jam')
  await carts.put('bob', 'tea')
  await carts.delete('bob', { context })
  await cluster.admin.makeExact('carts', { keepLatest: true })
  const found = [carts.getSync('bob')?.value, (await carts.get('bob')).value, await carts.has('bob')]
  expect([...found, await carts.count()]).toEqual([undefined, undefined, false, 0])
  await carts.put('bob', 'new', { condition: 'absent' })
})

it("makeExact creates a missing bucket with the caller's defaults, and for good", async () => {
  const options = { dir: sharedDirectory(), shared: { lingerMs: 0 } }
  await open({ ...options, ttl: 60_000 })
  const cluster = await open(options)
  await cluster.admin.makeExact('carts')
  const { properties } = cluster.bucket('carts', { conflicts: 'last-write-wins' })
  expect(properties).toMatchObject({ ...exact, ttl: 0 })
})

it.each(Object.entries(sharing))(
  'makeExact through %s creates a bucket on disk, although the default is memory',
  async (_, shared) => {
    const defaults = { conflicts: 'last-write-wins', durability: 'memory' }
    const cluster = await open({ dir: sharedDirectory(), shared, ...defaults })
    cluster.bucket('opened')
    for (const name of ['missing', 'opened', 'default']) {
      await cluster.admin.makeExact(name)
      expect(cluster.bucket(name).properties).toMatchObject({ ...exact, durability: 'disk', dw: 2 })
    }
  },
)

it('a process does not read with a lower n before the holder has stored it', async () => {
  const cluster = await open({ dir: sharedDirectory(), shared: { lingerMs: 0 } })
  const stock = cluster.bucket('stock', exact)
  await stock.put('k', 1)
  await until('the key is read from memory', () => stock.getSync('k') !== undefined)
  expect(cluster.bucket('stock', { n: 1 }).getSync('k')).toBeUndefined()
})

it('makeExact moves a memory-only bucket to disk, unless it refuses the bucket', async () => {
  const dir = temporary()
  const cluster = await open({ dir })
  const carts = cluster.bucket('carts', { ...siblings, durability: 'memory', w: 3 })
  for (const item of ['milk', 'tea']) await fill(carts, item)
  await expectRefused(() => cluster.admin.makeExact('carts'), 'too-many-siblings')
  expect(carts.properties.durability).toBe('memory')
  await cluster.admin.makeExact('carts', { keepLatest: true })
  await cluster.close()
  await expectValues((await open({ dir })).bucket('carts', exact), 'tea')
})
