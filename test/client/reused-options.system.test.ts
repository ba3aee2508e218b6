// `home` and `explain` are validated like every other option, on every call.

import { expect, test } from 'vitest'
import { conflicts } from '../support/conflict-modes.js'
import { expectRefused, openShared } from './helpers.js'

const cluster = await openShared({ conflicts })
const bucket = cluster.bucket<number>('options')

type Call = (options: object) => Promise<unknown>

const explained: Record<string, Call> = {
  get: (options) => bucket.get('k', options),
  put: (options) => bucket.put('k', 1, options),
  update: (options) => bucket.update('k', () => 1, options),
  expire: (options) => bucket.put('k', 1).then(() => bucket.expire('k', 0, options)),
  delete: (options) => bucket.delete('k', options),
}

const all: Record<string, Call> = {
  ...explained,
  has: (options) => bucket.has('k', options),
  getSync: async (options) => bucket.getSync('k', options),
  getMany: (options) => bucket.getMany(['k'], options),
  putMany: (options) => bucket.putMany([['k', 1]], options),
  deleteMany: (options) => bucket.deleteMany(['k'], options),
  'counter.add': (options) => bucket.counter('c').add(1, options),
  'counter.get': (options) => bucket.counter('c').get(options),
}

test.each(Object.entries(all))('%s accepts explicit default values', async (_name, call) => {
  for (const value of [false, undefined]) await call({ home: value, explain: value })
  await expectRefused(() => call({ home: true }), 'option-unknown')
})

test.each(Object.entries(all))('%s validates an object again after it has changed', async (_name, call) => {
  for (const added of [{ tiemout: 1 }, { home: true }]) {
    const options = { timeout: 5_000 }
    await call(options)
    await expectRefused(() => call(Object.assign(options, added)), 'option-unknown')
  }
})

test.each(Object.entries(explained))('%s honors `explain` on a reused object', async (_name, call) => {
  const options = { timeout: 5_000 }
  expect(await call(options)).not.toHaveProperty('explanation')
  const result = (await call(Object.assign(options, { explain: true }))) as object
  expect(structuredClone({ ...result })).toMatchObject({ explanation: { key: 'k', outcome: 'answered' } })
  await expectRefused(() => call({ explain: 1 }), 'option-invalid')
  await expectRefused(() => call({ home: 'yes' }), 'option-invalid')
})

test('a cache honors `explain` on a reused object, and accepts it as undefined', async () => {
  const cache = cluster.cache<number>('options')
  const options: { ttl: number; explain?: (() => void) | undefined } = { ttl: 60_000 }
  let explanations = 0
  await cache.getOrSet('k', () => 1, options)
  options.explain = () => void explanations++
  await cache.getOrSet('k', () => 1, options)
  await cache.getOrSet('k', () => 1, { explain: undefined })
  expect(explanations).toBe(1)
  await expectRefused(() => cache.getOrSet('k', () => 1, { explain: true as never }), 'option-invalid')
  await expectRefused(() => cache.getOrSetMany(['k'], () => [1], options), 'option-unknown')
})
