// The writes of one thread to one key take effect in call order, whether or not the caller awaits them.

import { expect, test } from 'vitest'
import { conflicts } from '../support/conflict-modes.js'
import { errorOf, expectRefused, openShared, openSmall } from './helpers.js'

/** Only last-write-wins buckets merge queued puts, and show their order in the stored value. */
const lastWins = { conflicts: 'last-write-wins' } as const
const patient = { timeout: 60_000 }
const cluster = await openShared({ conflicts })
const routed = await openShared({ ...lastWins, routing: 'server' })

function times<R>(length: number, make: (at: number) => R): R[] {
  return Array.from({ length }, (_, at) => make(at))
}

test('merged puts each report what they replaced, and only the last context is current', async () => {
  const bucket = cluster.bucket<number>('merged', { ...lastWins, w: 3 })
  const results = await Promise.all([
    bucket.put('k', 1),
    bucket.put('k', 2),
    bucket.delete('k'),
    bucket.put('k', 3),
    bucket.put('k', 4),
  ])
  expect(results.slice(1).map(({ existed }) => existed)).toEqual([true, true, false, true])
  const replace = (at: number) =>
    bucket.put('k', 5, { condition: 'unchanged', context: results[at]?.context })
  for (const at of [0, 1, 2, 3]) await expectRefused(() => replace(at), 'condition-failed')
  await replace(4)
})

if (conflicts === 'last-write-wins')
  test('thirty thousand puts and additions on one key need few versions', async () => {
    const bucket = cluster.bucket<number>('hot')
    const puts = await Promise.all(times(30_000, (at) => bucket.put('put', at, patient)))
    expect((await bucket.get('put')).value).toBe(29_999)
    expect(new Set(puts.map((put) => (put as unknown as { stamp: number }).stamp)).size).toBe(2)
    const sums = await Promise.all(times(5_000, () => bucket.counter('sum').add(1, patient)))
    expect(sums).toEqual(times(5_000, (at) => at + 1))
  })

test('a write is ordered after every entry of an earlier batch, however large', async () => {
  const bucket = cluster.bucket<string>('batches')
  const keys = times(3_000, (at) => `k${at}`)
  await Promise.all([
    bucket.putMany(
      keys.map((key) => [key, 'batch'] as const),
      patient,
    ),
    bucket.put('k2999', 'later', patient),
    bucket.deleteMany(keys.slice(0, 2_000), patient),
    bucket.update('k1999', (value) => value ?? 'recreated', patient),
  ])
  const found = await bucket.getMany(['k0', 'k1999', 'k2998', 'k2999'])
  const last = conflicts === 'siblings' ? ['batch', 'later'] : ['later']
  expect(found.map(({ values }) => values)).toEqual([[], ['recreated'], ['batch'], last])
})

test('a failed batch releases the keys that it had not reached', async () => {
  const bucket = cluster.bucket<number>('failed-batch')
  await bucket.put('k0', 0)
  const entries = times(2_000, (at) => [`k${at}`, 1] as const)
  const batch = errorOf(() => bucket.putMany(entries, { ...patient, condition: 'absent' }))
  await bucket.put('k1999', 2, { ...patient, condition: 'absent' })
  expect(await batch).toMatchObject({ code: 'batch-incomplete' })
})

test('a queued write that times out or is aborted has no effect', async () => {
  const bucket = cluster.bucket<string>('waiting')
  const controller = new AbortController()
  let finish = (_value: string) => {}
  const slow = bucket.update('k', () => new Promise<string>((resolve) => (finish = resolve)))
  const late = expectRefused(() => bucket.put('k', 'late', { timeout: 10 }), 'expired')
  const aborted = expectRefused(() => bucket.delete('k', { signal: controller.signal }), 'aborted')
  const last = bucket.put('k', 'last', { returnPrevious: true })
  controller.abort()
  await Promise.all([late, aborted])
  finish('slow')
  await slow
  expect((await last).previous).toEqual(['slow'])
})

test('a write that is aborted in flight is not overtaken', async () => {
  const bucket = routed.bucket<number>('aborted')
  for (let round = 0; round < 20; round++) {
    const controller = new AbortController()
    const first = errorOf(() => bucket.put('k', -1, { signal: controller.signal, returnPrevious: true }))
    controller.abort()
    const { previous } = await bucket.put('k', round, { returnPrevious: true })
    expect(await first).toMatchObject({ code: 'aborted-in-flight' })
    expect(previous).toEqual([-1])
  }
})

test('a write with explain keeps its place in the order', async () => {
  const bucket = cluster.bucket<number>('explained', lastWins)
  await Promise.all([bucket.put('k', 1, { explain: true }), bucket.put('k', 2)])
  expect((await bucket.get('k')).value).toBe(2)
})

test('close finishes the writes that are waiting, and refuses new ones', async () => {
  const own = await openSmall({ conflicts })
  const bucket = own.bucket<unknown>('closing')
  const large = Buffer.alloc(500_000)
  const writes = [
    ...times(20, (at) => bucket.put(`large ${at}`, large)),
    bucket.put('k', 1),
    bucket.update('k', (value) => (value as number) + 1),
    bucket.counter('k').add(),
    bucket.delete('k', { returnPrevious: true }),
  ]
  const closed = own.close()
  await expectRefused(() => bucket.put('k', 4), 'closed')
  expect((await Promise.all(writes)).at(-1)).toMatchObject({ previous: [3] })
  await closed
})
