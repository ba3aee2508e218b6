// Tests that a call never joins a load from before a delete, even if the delete cannot revoke its lease.

import { expect, onTestFinished, test, vi } from 'vitest'
import { RingspunError } from '../../../dist/base/errors.js'
import { holder } from '../../../dist/client/cache/thread/circuit-breaker.js'
import { attachRelayed } from '../../runtime/relay/attach-relayed.js'
import { openSmall } from '../helpers.js'

async function open() {
  const cluster = await openSmall({ threads: 0, nodes: 1, timeout: 100 })
  onTestFinished(() => vi.restoreAllMocks())
  return cluster.cache('pages')
}

function gate() {
  let pass: (value: unknown) => void
  const passed = new Promise((resolve) => {
    pass = resolve
  })
  return { passed, pass }
}

test('a delete that gives up waiting for the write of a load ends that load', async () => {
  const cache = await open()
  const write = gate()
  vi.spyOn(cache.context.entries, 'writeToFront').mockReturnValue(false)
  vi.spyOn(cache.context.entries, 'write').mockReturnValueOnce(write.passed)
  expect(await cache.getOrSet('a', () => 'old')).toBe('old')
  expect(await cache.getOrSet('a', () => 'unused')).toBe('old')
  await cache.delete('a')
  expect(await cache.getOrSet('a', () => 'new')).toBe('new')
  write.pass(true)
})

test.each([
  ['has no lease', ({ tables }) => vi.spyOn(tables, 'takeLease').mockReturnValue(undefined)],
  [
    'cannot learn that its lease has ended',
    ({ tables }) => {
      vi.spyOn(tables.leases, 'isValid').mockReturnValue(true)
      vi.spyOn(tables, 'mayStore').mockReturnValue(false)
      vi.spyOn(tables.breaker, 'isOpen').mockImplementation((node) => node === holder)
    },
  ],
])('later calls wait for a load that %s, and then share a new one', async (_, disturb) => {
  const cache = await open()
  disturb(cache.context)
  const origin = gate()
  const [oldLoader, newLoader] = [vi.fn(() => origin.passed), vi.fn(async () => 'new')]
  const twice = (loader) => Promise.all([cache.getOrSet('a', loader), cache.getOrSet('a', loader)])
  const earlier = twice(oldLoader)
  await expect.poll(() => oldLoader.mock.calls.length, { interval: 1 }).toBe(1)
  await cache.delete('a')
  const later = twice(newLoader)
  setImmediate(origin.pass, 'old')
  expect([...(await earlier), ...(await later)]).toEqual(['old', 'old', 'new', 'new'])
  expect([oldLoader.mock.calls.length, newLoader.mock.calls.length]).toEqual([1, 1])
})

test('a batch without leases loads a repeated key once', async () => {
  const cache = await open()
  vi.spyOn(cache.context.tables, 'takeLease').mockReturnValue(undefined)
  const keys = Array.from({ length: 600 }, (_, at) => `${at % 300}`)
  const loader = vi.fn((missing) => missing)
  expect(await cache.getOrSetMany(keys, loader)).toEqual(keys)
  expect(loader.mock.calls.flat(2).filter((key) => typeof key === 'string')).toHaveLength(300)
})

test("a socket client whose read has failed first learns of the holder's changes", async () => {
  const cluster = await openSmall({ threads: 0, nodes: 1, routing: 'server' })
  onTestFinished(() => vi.restoreAllMocks())
  const { entries, tables } = (await attachRelayed(cluster)).client.cache('pages').context
  vi.spyOn(entries.valuePath.bucket, 'get').mockRejectedValue(new RingspunError('deadline', 'too late'))
  const catchUp = vi.spyOn(Object.getPrototypeOf(tables), 'catchUp')
  expect([await entries.read('a'), catchUp.mock.calls.length]).toEqual([undefined, 1])
})
