// The properties of a new bucket, from its own options and those of the program that creates it.

import { expect, test } from 'vitest'
import { checkClusterOptions, withoutDerived } from '../../../dist/client/arguments/options.js'
import { Buckets } from '../../../dist/client/catalog/buckets.js'

const catalogOf = (options = {}) => new Buckets(checkClusterOptions({ dir: 'unused', nodes: 5, ...options }))
const exact = (n, r, w) => ({ exact: true, n, r, w, dw: w })
const [siblings, latest] = [{ conflicts: 'siblings' }, { conflicts: 'last-write-wins' }] as const

test.each([
  [{}, exact(3, 2, 2)],
  [{ n: 1 }, exact(1, 1, 1)],
  [{ n: 2 }, exact(2, 2, 2)],
  [{ n: 4 }, exact(4, 2, 3)],
  [{ n: 5 }, exact(5, 3, 3)],
  [{ n: 3, r: 3, w: 2, dw: 2 }, exact(3, 3, 2)],
  [
    { durability: 'os', ttl: 5 },
    { exact: true, durability: 'os', ttl: 5 },
  ],
])('with %o, for the bucket or the cluster, a new bucket is exact', (options, expected) => {
  for (const name of ['orders', 'default', '@1']) {
    expect(catalogOf().set(name, options)).toMatchObject(expected)
    expect(catalogOf(options).set(name, {})).toMatchObject(expected)
  }
})

test.each([
  [{ dw: 0 }, 'dw'],
  [{ dw: 1 }, 'dw'],
  [{ durability: 'memory' }, 'durability'],
  [{ r: 1 }, 'r'],
  [{ w: 1 }, 'w'],
  [{ r: 1, w: 3 }, 'w'],
  [{ n: 5, r: 2, w: 2 }, 'w'],
])('%o is refused with a request for conflicts, and accepted with it', (options, option) => {
  const refusal = expect.objectContaining({
    code: 'option-invalid',
    details: { option, bucket: 'orders' },
    remedy: expect.stringContaining('conflicts'),
  })
  const catalog = catalogOf(options)
  expect(() => catalogOf().set('orders', options)).toThrow(refusal)
  expect(catalog.get('orders').exact).toBeUndefined()
  expect(() => catalog.set('orders', {})).toThrow(refusal)
  expect(catalog.set('orders', latest)).toMatchObject({ ...options, ...latest })
  expect(catalogOf({ ...options, ...siblings }).set('orders', {})).toMatchObject({ ...options, ...siblings })
})

test('a bucket with a home must name its mode', () => {
  const catalog = catalogOf({ home: './home.mjs' })
  expect(() => catalog.set('orders', { home: 'all' })).toThrow(/needs the option conflicts/)
  expect(catalog.set('orders', { home: 'all', exact: true }).exact).toBe(true)
})

test("the cluster's mode gives Redis databases last-write-wins", () => {
  for (const name of ['default', '@1']) {
    const { conflicts, exact } = catalogOf(siblings).set(name, {})
    expect([conflicts, exact]).toEqual(['last-write-wins', undefined])
  }
})

test('the effective options of a cluster with five replicas create the same bucket in a holder', () => {
  const effective = checkClusterOptions({ dir: 'unused', nodes: 5, n: 5, r: 2, w: 2, dw: 1 })
  expect(new Buckets(withoutDerived(effective)).set('orders', {})).toMatchObject(exact(5, 3, 3))
})

test("a new bucket takes its creator's defaults, and keeps them for other programs", () => {
  const catalog = catalogOf({ ...latest, durability: 'memory', ttl: 5 })
  const own = { durability: 'disk', ttl: 0 }
  expect(catalog.set('orders', { clockEntries: 12 }, false, {})).toMatchObject({ ...own, exact: true })
  expect(catalog.set('carts', siblings, false, {})).toMatchObject({ ...own, ...siblings, dw: 1 })
  for (const name of ['orders', 'carts']) expect(catalog.set(name, {})).toMatchObject(own)
})

test('a bucket takes any mode until it is recorded for a write, and keeps its other options', () => {
  const catalog = catalogOf()
  expect(catalog.set('orders', { ttl: 5 }).exact).toBe(true)
  expect(catalog.set('orders', siblings)).toMatchObject({ ...siblings, ttl: 5, dw: 1 })
  expect(catalog.set('orders', { exact: true, n: 1 })).toMatchObject({ ...exact(1, 1, 1), ttl: 5 })
  expect(catalog.set('orders', siblings).exact).toBeUndefined()
  catalog.queue.runNow(catalog.record('orders'))
  expect(() => catalog.set('orders', { exact: true })).toThrow(/makeExact/)
})

test("without a directory, durability 'os' is refused unless the bucket names exact", () => {
  const catalog = new Buckets(checkClusterOptions({}))
  expect(() => catalog.set('orders', { durability: 'os' })).toThrow('needs a data directory')
  const { exact, durability } = catalog.set('copy', catalog.set('orders', {}))
  expect([exact, durability]).toEqual([true, 'os'])
})

test('without a directory, a written exact bucket does not ignore the options that make a bucket evict', () => {
  const catalog = new Buckets(checkClusterOptions({}))
  const evicting = { ...latest, durability: 'memory' } as const
  catalog.queue.runNow(catalog.record('pages'))
  expect(() => catalog.set('pages', evicting)).toThrow(
    expect.objectContaining({ code: 'option-invalid', remedy: expect.stringContaining('exact: false') }),
  )
  expect(catalog.set('pages', { ...evicting, exact: true }).durability).toBe('os')
  expect(catalog.set('pages', { ...evicting, exact: false }).durability).toBe('memory')
})
