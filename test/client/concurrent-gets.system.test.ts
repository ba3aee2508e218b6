// Each of many concurrent gets has the same result as it would alone, and its failure affects no other.

import { expect, test } from 'vitest'
import { until } from '../runtime/threads/cluster-helpers.js'
import { expectRefused, openShared, openSmall } from './helpers.js'

const cluster = await openShared()

test('each concurrent get has its own result, whatever its bucket, key and quorum', async () => {
  const plain = cluster.bucket<number>('plain', { conflicts: 'last-write-wins' })
  const lists = cluster.bucket<string>('lists')
  // The keys exceed the initial size of the key buffer, and contain multi-byte characters.
  const keyOf = (at: number) => `${at}${'ü'.repeat(at % 90)}`
  const numbers = Array.from({ length: 500 }, (_, at) => at)
  await plain.putMany(
    numbers.map((at) => [keyOf(at), at]),
    { w: 3 },
  )
  await lists.putMany(
    numbers.map((at) => [keyOf(at), `list ${at}`]),
    { w: 3 },
  )
  for (let round = 0; round < 20; round++) {
    const asked = numbers.flatMap((at) => {
      const options = { r: 1 + ((at + round) % 3) }
      return [plain.get(keyOf(at), options), lists.get(keyOf(at), options), plain.get(`no ${at}`, options)]
    })
    const found = (await Promise.all(asked)).map(({ values }) => values[0])
    expect(found).toEqual(numbers.flatMap((at) => [at, `list ${at}`, undefined]))
  }
})

test('modifying the key or options after the call does not affect a get', async () => {
  const bucket = cluster.bucket<string>('taken')
  await bucket.putMany([
    ['a', 'one'],
    ['b', 'two'],
  ])
  const key = Buffer.from('a')
  const options: { r: number; signal?: AbortSignal } = { r: 3 }
  const first = bucket.get(key, options)
  key.write('b')
  options.r = -1
  options.signal = AbortSignal.abort()
  expect((await Promise.all([first, bucket.get(key)])).map(({ value }) => value)).toEqual(['one', 'two'])
})

test('a refused get does not affect concurrent ones', async () => {
  const bucket = cluster.bucket<string>('refused')
  await bucket.put('k', 'v', { w: 3 })
  const gets = [
    bucket.get('k'),
    bucket.get('k', { signal: AbortSignal.abort() }),
    bucket.get(''),
    bucket.get('k', { r: 9 }),
    bucket.get('k', { pr: 9 }),
    bucket.get('k'),
  ]
  const [first, aborted, noKey, badR, badPr, last] = gets
  const refusals = [
    expectRefused(() => aborted, 'aborted'),
    expectRefused(() => noKey, 'key-empty'),
    expectRefused(() => badR, 'quorum-invalid'),
    expectRefused(() => badPr, 'quorum-invalid'),
  ]
  expect([(await first)?.value, (await last)?.value]).toEqual(['v', 'v'])
  await Promise.all(refusals)
})

test('a merge function may read, and one that throws fails only its own key', async () => {
  const plain = cluster.bucket<string>('plain.read')
  await plain.put('k', 'v', { w: 3 })
  const inner: Promise<unknown>[] = []
  const merged = cluster.bucket<string>('merged', {
    merge: (a, b) => {
      inner.push(plain.get('k'), plain.get('k'))
      if (a.startsWith('bad') || b.startsWith('bad')) throw new Error('cannot merge')
      return [a, b].sort().join()
    },
  })
  for (const key of ['good', 'bad']) {
    await Promise.all([merged.put(key, `${key} 1`, { w: 3 }), merged.put(key, `${key} 2`, { w: 3 })])
  }
  const asked = [plain.get('k'), merged.get('good'), merged.get('bad'), merged.get('good'), plain.get('k')]
  const all = await Promise.allSettled(asked)
  expect(all.map((one) => (one.status === 'fulfilled' ? one.value.value : 'thrown'))).toEqual([
    'v',
    'good 1,good 2',
    'thrown',
    'good 1,good 2',
    'v',
  ])
  expect(inner.length).toBeGreaterThan(0)
  expect(await Promise.all(inner)).toMatchObject(inner.map(() => ({ values: ['v'] })))
})

test('a merge function that calls getSync does not corrupt other gets', async () => {
  const bucket = cluster.bucket<string>('merged.sync', {
    merge: (a, b) => {
      bucket.getSync('other')
      return [a, b].sort().join()
    },
  })
  await bucket.putMany([
    ['other', 'other'],
    ['mine', 'mine'],
  ])
  await Promise.all([bucket.put('m', '1', { w: 3 }), bucket.put('m', '2', { w: 3 })])
  const many = Array.from({ length: 64 }, () => bucket.get('m'))
  expect((await bucket.get('mine')).value).toBe('mine')
  expect((await Promise.all(many)).every(({ value }) => value === '1,2')).toBe(true)
})

test('a get or a delete does not see later writes', async () => {
  const bucket = cluster.bucket<string>('order')
  const keys = Array.from({ length: 40 }, (_, at) => `k${at}`)
  for (let round = 0; round < 10; round++) {
    await bucket.putMany(
      keys.map((key) => [key, 'old']),
      { w: 3 },
    )
    const first = bucket.put('x', '')
    const seen = keys.map((key) => bucket.get(key))
    const written = keys.map((key) => bucket.put(key, 'new'))
    const deleted = keys.flatMap((key) => [bucket.delete(key), bucket.put(key, 'new')])
    // Adds enough work that the first writes are stored before this thread has issued the last.
    const others = keys.flatMap((key) =>
      Array.from({ length: 10 }, (_, at) => bucket.put(`${key} ${at}`, '')),
    )
    expect((await Promise.all(seen)).flatMap(({ values }) => values)).not.toContain('new')
    await Promise.all([first, ...written, ...deleted, ...others])
    const left = await bucket.getMany(keys, { r: 3 })
    expect(left.filter(({ values }) => !values.includes('new'))).toEqual([])
    await bucket.clear()
  }
})

test('a result is the same plain object on every read path', async () => {
  for (const conflicts of ['siblings', 'last-write-wins'] as const) {
    const bucket = cluster.bucket<string>(conflicts, { conflicts })
    await bucket.put('k', 'v', { w: 3 })
    await until('it can be read', () => bucket.getSync('k') !== undefined)
    for (const result of [bucket.getSync('k'), await bucket.get('k'), await bucket.get('k', { pr: 1 })]) {
      expect(structuredClone(result)).toEqual({ values: ['v'], value: 'v', expiresAt: 0 })
      expect(result?.value).toBe('v')
    }
  }
})

test('a refused batch leaves no unhandled rejection', async () => {
  const cluster = await openSmall()
  const bucket = cluster.bucket<string>('default')
  const unhandled: unknown[] = []
  const note = (error: unknown) => unhandled.push(error)
  process.on('unhandledRejection', note)
  // The first keys are requested by message, and those requests time out.
  const keys = [...Array.from({ length: 64 }, (_, at) => `k${at}`), '']
  await expectRefused(() => bucket.getMany(keys, { timeout: 1, r: 3 }), 'key-empty')
  await cluster.close()
  await new Promise((resolve) => setTimeout(resolve, 20))
  process.off('unhandledRejection', note)
  expect(unhandled).toEqual([])
})

test('a merge function may close the cluster', async () => {
  const cluster = await openSmall()
  const ends: Promise<void>[] = []
  const bucket = cluster.bucket<string>('merged', {
    merge: (a, b) => {
      ends.push(cluster.close())
      return [a, b].sort().join()
    },
  })
  await Promise.all([bucket.put('m', '1', { w: 3 }), bucket.put('m', '2', { w: 3 })])
  const get = bucket.get('m')
  ends.push(cluster.close())
  expect((await get).value).toBe('1,2')
  expect(await Promise.all(ends)).toEqual([undefined, undefined])
})

test('gets that were called before close still complete', async () => {
  const cluster = await openSmall()
  const bucket = cluster.bucket<string>('default')
  await bucket.put('k', 'v', { w: 3 })
  const gets = Array.from({ length: 100 }, () => bucket.get('k'))
  const closed = cluster.close()
  const late = expectRefused(() => bucket.get('k'), 'closed')
  expect((await Promise.all(gets)).every(({ value }) => value === 'v')).toBe(true)
  await Promise.all([late, closed])
})

test('continuous concurrent gets do not starve the event loop', async () => {
  const bucket = cluster.bucket<string>('turns')
  await bucket.put('k', 'v', { w: 3 })
  let ticks = 0
  const timer = setInterval(() => ticks++, 1)
  const reader = async () => {
    while (ticks < 5) await bucket.get('k')
  }
  await Promise.all(Array.from({ length: 20 }, reader))
  clearInterval(timer)
  expect(ticks).toBeGreaterThanOrEqual(5)
})
