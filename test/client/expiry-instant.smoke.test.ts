// A read judges the expiry of a key at one instant, however often it reads the clock.

import { expect, onTestFinished, test, vi } from 'vitest'
import { conflicts, toAllReplicas } from '../support/conflict-modes.js'
import { openShared } from './helpers.js'

const cluster = await openShared({ conflicts })
const hour = 3_600_000
const expiresAt = Date.now() + hour
/** The numbers of readings after which a key expires. Each call below judges it within the first twelve. */
const moments = [...Array(12).keys(), Number.POSITIVE_INFINITY]

/** Makes the client's clock pass `expiresAt` after this many readings. The nodes ignore a fake `Date`. */
function expireAfter(readings: number): () => void {
  let left = readings
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => expiresAt + (left-- > 0 ? -1 : 1))
  onTestFinished(() => clock.mockRestore())
  return () => clock.mockRestore()
}

/** Lets the key expire at each reading of the clock in turn, and returns the distinct results. */
async function resultsOf(read: () => Promise<unknown>, prepare?: () => Promise<unknown>) {
  const results = new Set<string>()
  for (const readings of moments) {
    await prepare?.()
    const restore = expireAfter(readings)
    results.add(JSON.stringify(await read()))
    restore()
  }
  return [...results].map((each) => JSON.parse(each))
}

const offers = cluster.bucket<{ shop: string }>('offers', {
  conflicts: 'last-write-wins',
  indexes: { shop: ['shop'] },
})
const offer = { shop: 'corner' }
await offers.put('offer', offer, { expiresAt })

test.each([
  ['a key range', {}],
  ['an index range', { index: 'shop', equals: ['corner'] }],
])('%s returns an expiring key with its value, or not at all', async (_case, options) => {
  const read = async () => (await offers.range(options)).entries.map(({ values }) => values)
  await read()
  expect(await resultsOf(read)).toEqual([[], [[offer]]])
})

test('a get returns an expiring value together with its expiry', async () => {
  const bucket = cluster.bucket<string>('gets', { conflicts: 'siblings' })
  // With several siblings, the get decodes the whole object, as every get by messages does.
  for (const value of ['a', 'b']) await bucket.put('key', value, { expiresAt, ...toAllReplicas })
  const read = () => bucket.get('key').then((found) => [found.values, found.expiresAt])
  expect(await resultsOf(read)).toEqual([
    [[], 0],
    [['a', 'b'], expiresAt],
  ])
})

test('an update that writes nothing returns the value that its function received', async () => {
  const bucket = cluster.bucket<string>('declined')
  await bucket.put('key', 'value', { expiresAt })
  const read = async () => {
    let received: string | undefined
    const { value } = await bucket.update('key', (given) => {
      received = given
      return undefined
    })
    return [received, value]
  }
  expect(await resultsOf(read)).toEqual([
    [null, null],
    ['value', 'value'],
  ])
})

test('an update keeps an expiry only if its function received the value', async () => {
  const bucket = cluster.bucket<string>('kept')
  let key = ''
  const prepare = () => {
    key += 'k'
    return bucket.put(key, 'old', { expiresAt })
  }
  const update = async () => {
    const { value } = await bucket.update(key, (given) => given ?? 'new', { keepExpiry: true })
    expireAfter(Number.POSITIVE_INFINITY)
    return [value, (await bucket.get(key)).expiresAt]
  }
  expect(await resultsOf(update, prepare)).toEqual([
    ['new', 0],
    ['old', expiresAt],
  ])
})

test('a transaction sees keys with the same expiry together, and returns what it saw', async () => {
  const bucket = cluster.bucket<number>('pairs', { exact: true, conflicts: 'last-write-wins' })
  await Promise.all(['a', 'b'].map((key) => bucket.put(key, 1, { expiresAt })))
  const read = async () => {
    let received: unknown[] = []
    const keys = [
      [bucket, 'a'],
      [bucket, 'b'],
    ] as const
    const { values } = await cluster.update(keys, (given) => {
      received = [...given]
      return undefined
    })
    return [...received, ...values]
  }
  expect(await resultsOf(read)).toEqual([
    [null, null, null, null],
    [1, 1, 1, 1],
  ])
})

test('the previous value of a write does not expire after the write', async () => {
  const bucket = cluster.bucket<string>('previous')
  await bucket.put('key', 'value', { expiresAt })
  expireAfter(0)
  const { existed, previous } = await bucket.put('key', 'next', { returnPrevious: true })
  expect([existed, previous]).toEqual([true, ['value']])
})

test('a write reports no previous value if that had already expired', async () => {
  const bucket = cluster.bucket<string>('expired')
  await bucket.put('key', 'value', { expiresAt: Date.now() - hour })
  const { existed, previous } = await bucket.put('key', 'next', { returnPrevious: true })
  expect([existed, previous]).toEqual([false, []])
})
