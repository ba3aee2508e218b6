// A bucket without options is exact, from its first write on and for every program that shares it.

import { execFileSync } from 'node:child_process'
import { expect, onTestFinished, test } from 'vitest'
import { Cluster } from '../../../dist/index.js'
import { sharedDirectory } from '../../processes/members.js'
import { temporary } from '../../runtime/threads/cluster-helpers.js'

const merge = (a, b) => [a, b].sort().join('+')

async function open(options = {}) {
  const cluster = await Cluster.open({
    threads: 0,
    partitions: 8,
    timeout: 60_000,
    log: () => {},
    ...options,
  })
  onTestFinished(() => cluster.close())
  return cluster
}

async function afterTwoPuts(bucket) {
  for (const value of ['a', 'b']) await bucket.put('key', value)
  return (await bucket.get('key')).value
}

/** Opens two programs on one holder. Other sharing options give the second its own attachment. */
async function twoPrograms(first, second) {
  const dir = sharedDirectory()
  return [
    await open({ dir, shared: { lingerMs: 0 }, ...first }),
    await open({ dir, shared: { lingerMs: 0, memory: 'socket' }, ...second }),
  ]
}

test('a second put replaces the first, and the bucket stays exact whatever the next open names', async () => {
  const dir = temporary()
  const first = await open({ dir })
  expect(first.options).not.toHaveProperty('conflicts')
  expect(await afterTwoPuts(first.bucket('orders'))).toBe('b')
  await first.bucket('cleared').clear()
  await first.close()
  const second = await open({ dir, conflicts: 'siblings', durability: 'memory' })
  for (const name of ['orders', 'cleared'])
    expect(second.bucket(name).properties).toMatchObject({ exact: true, durability: 'disk' })
})

test('a bucket that was only read takes a merge function, also after a restart', async () => {
  const dir = temporary()
  const first = await open({ dir })
  for (const name of ['carts', 'lists']) await first.bucket(name).get('key')
  expect(await afterTwoPuts(first.bucket('carts', { merge }))).toBe('a+b')
  await first.close()
  const second = await open({ dir })
  expect(await afterTwoPuts(second.bucket('lists', { merge }))).toBe('a+b')
  expect((await second.bucket('carts').get('key')).values).toEqual(['a', 'b'])
})

test("a program's new buckets take its own defaults, not those of the holder", async () => {
  const [script, app] = await twoPrograms({ conflicts: 'siblings', durability: 'memory', ttl: 60_000 }, {})
  script.bucket('orders')
  await app.bucket('orders').put('key', 1)
  await app.bucket('carts', { merge }).put('key', 1)
  await script.bucket('scratch').put('key', 1)
  expect(script.bucket('orders').properties).toMatchObject({ exact: true, durability: 'disk', ttl: 0 })
  expect(script.bucket('carts').properties).toMatchObject({ durability: 'disk', dw: 1, ttl: 0 })
  expect(script.bucket('scratch').properties).toMatchObject({ conflicts: 'siblings', durability: 'memory' })
  expect((await script.bucket('orders').get('key')).expiresAt).toBe(0)
})

test('if two programs create a bucket at once, both write to the same kind of bucket', async () => {
  const programs = await twoPrograms({ conflicts: 'siblings', n: 1 }, {})
  for (let round = 0; round < 6; round++) {
    const buckets = (round % 2 ? programs.toReversed() : programs).map((each) => each.bucket(`b${round}`))
    await Promise.all(buckets.map((bucket, at) => bucket.put(`key ${at}`, at)))
    expect(buckets[0].properties).toEqual(buckets[1].properties)
    for (const bucket of buckets)
      expect((await bucket.getMany(['key 0', 'key 1'])).map(({ value }) => value)).toEqual([0, 1])
  }
})

test.each([0, 1])(
  'early put %i succeeds if another program creates the bucket during its encoding',
  async (at) => {
    const [first, second] = await twoPrograms({ conflicts: 'siblings' }, {})
    const bucket = first.bucket('orders')
    const creating = second.bucket('orders').put('other', 1)
    const slow = {
      get field() {
        return Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 500)
      },
    }
    await Promise.all([creating, at === 1 && bucket.put('first', 1), bucket.put('key', slow)])
    expect((await second.bucket('orders').get('key')).value).toEqual({ field: 'timed-out' })
  },
)

test('another program can name the mode of a bucket with options, until one of them writes', async () => {
  const [first, second] = await twoPrograms({}, {})
  await first.setBucket('carts', { clockEntries: 12 })
  expect(await afterTwoPuts(second.bucket('carts', { merge }))).toBe('a+b')
  expect(first.bucket('carts').properties).toMatchObject({ conflicts: 'siblings', clockEntries: 12 })
  await expect(first.setBucket('carts', { exact: true })).rejects.toMatchObject({ code: 'option-invalid' })
})

test('a transaction can be the first use of a bucket, whatever mode the holder names', async () => {
  const [, app] = await twoPrograms({ conflicts: 'siblings' }, {})
  const keys = ['ann', 'bob'].map((key) => [app.bucket('accounts'), key])
  await app.update(keys, () => [1, 2])
  expect((await app.bucket('accounts').get('bob')).value).toBe(2)
})

test.each([
  ['writes', [1, 2]],
  ['only reads', undefined],
])('a transaction that %s is refused if its bucket gets siblings meanwhile', async (_, changes) => {
  const [alone, [first, second]] = [await open(), await twoPrograms({}, {})]
  await alone.bucket('written').put('other', 1)
  for (const [name, app, other] of [
    ['new', alone, alone],
    ['written', alone, alone],
    ['mapped', first, second],
    ['socket', second, first],
  ]) {
    const bucket = app.bucket(name)
    const keys = ['key', 'second'].map((key) => [bucket, key])
    const transaction = app.update(keys, async () => {
      await other.setBucket(name, { conflicts: 'siblings' })
      for (const value of ['a', 'b']) await other.bucket(name).put('key', value)
      return changes
    })
    await expect(transaction).rejects.toMatchObject({ code: 'option-invalid', outcome: 'refused' })
    expect((await bucket.getMany(['key', 'second'])).map(({ values }) => values)).toEqual([['a', 'b'], []])
  }
})

test('calls that are in flight while another program creates their bucket keep its siblings', async () => {
  const dir = sharedDirectory()
  const app = await open({ dir, shared: { lingerMs: 0, memory: 'socket' } })
  const calls = {
    got: (bucket) => bucket.get('key').then(({ values }) => values),
    read: (bucket) => app.update([[bucket, 'key']], () => undefined),
    added: (bucket) => bucket.counter('key').add(1),
  }
  const results = Object.entries(calls).map(([name, call]) =>
    call(app.bucket(name)).catch(({ code }) => code),
  )
  const program = `
    import { Cluster } from '${new URL('../../../dist/index.js', import.meta.url)}'
    const cluster = await Cluster.open({ dir: process.argv[1], shared: true, timeout: 60_000, log() {} })
    for (const name of process.argv.slice(2))
      for (const value of [1, 2]) await cluster.bucket(name, { conflicts: 'siblings' }).put('key', value)
    await cluster.close()`
  execFileSync(process.execPath, ['--input-type=module', '-e', program, dir, ...Object.keys(calls)])
  expect(await Promise.all(results)).toEqual([[1, 2], 'option-invalid', 'unavailable'])
  for (const name of Object.keys(calls)) expect((await app.bucket(name).get('key')).values).toEqual([1, 2])
})
