// Tests that a call never joins a load from before a delete, even if the delete cannot revoke its lease.

import { expect, onTestFinished, test, vi } from 'vitest'
import { holder } from '../../../dist/client/cache/thread/circuit-breaker.js'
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
