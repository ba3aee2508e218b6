// Tests cache writes that need no running node, and what the rest of the cluster sees of them.

import { expect, onTestFinished, test, vi } from 'vitest'
import { RingspunError } from '../../../dist/base/errors.js'
import { FrontDrain } from '../../../dist/runtime/front/drain.js'
import { FrontMemory } from '../../../dist/runtime/front/memory.js'
import { FrontSlots } from '../../../dist/runtime/front/slots.js'
import { headerWord } from '../../../dist/storage/buffer/layout.js'
import { ObjectBuffer } from '../../../dist/storage/buffer/object-buffer.js'
import { openSmall } from '../helpers.js'

const MiB = 1024 * 1024
const keys = Array.from({ length: 300 }, (_, at) => `key ${at}`)

/** The nodes run in this thread, so they drain only when the event loop turns. */
async function open(options = {}) {
  const cluster = await openSmall({ threads: 0, ...options })
  const cache = cluster.cache<string>('pages', { memory: MiB, retryAfter: 600_000 })
  const { slots } = cluster.core.current.shared.front
  const { nodes } = cluster.status()
  const ring = () => cluster.core.current.observed.gateway().ring
  const pending = () => nodes.flatMap(({ node }) => slots.occupiedSlots(ring(), node)).length
  const drained = async () => {
    cache.stats()
    await expect.poll(pending, { timeout: 20_000 }).toBe(0)
  }
  await expect.poll(() => cache.stats().entries, { timeout: 20_000 }).toBe(0)
  await cluster.bucket('ready').put('key', 1, { w: nodes.length })
  return { cluster, cache, pending, drained }
}

test('statistics and listings include the writes that no node has stored yet', async () => {
  const { cluster, cache, pending, drained } = await open({ nodes: 1 })
  const bucket = cluster.storedBucket('@cache:pages', {})
  for (const [value, count] of [
    ['a', 100],
    ['a longer value', 300],
  ] as const) {
    for (const key of keys.slice(0, count)) void cache.set(key, value)
    const { entries, bytes } = cache.stats()
    expect([entries, pending() > 0]).toEqual([count, true])
    await drained()
    expect(cache.stats()).toMatchObject({ entries, bytes })
  }
  for (const key of keys.slice(10)) void cache.delete(key)
  expect(await bucket.count()).toBe(10)
  for (const key of keys) void cache.set(key, 'x'.repeat(5_000))
  const { entries = 0, bytes, evictions = 0 } = cache.stats()
  expect(bytes).toBeLessThanOrEqual(MiB)
  expect(entries + evictions).toBe(keys.length)
})

test('statistics are exact although the node stores records while they are counted', async () => {
  onTestFinished(() => vi.restoreAllMocks())
  const { cache, drained } = await open({ nodes: 1 })
  const pump = vi.spyOn(FrontDrain.prototype, 'pump')
  await cache.set('key 0', 'value')
  await drained()
  const [drain] = pump.mock.contexts
  const { slots, ring, memory } = drain
  for (const key of keys) void cache.set(key, 'value')
  // The node stores one slot for each five that the thread reads, and unlinks it only before the next one.
  const left = slots.occupiedSlots(ring, 1)
  const unlink = vi.spyOn(slots, 'unlink').mockImplementation(() => {})
  const { recordsOf } = FrontSlots.prototype
  let reads = 0
  vi.spyOn(FrontSlots.prototype, 'recordsOf').mockImplementation(function (chain) {
    if (this !== slots && ++reads % 5 === 0 && left.length > 0) {
      for (const operands of unlink.mock.calls.splice(0)) new FrontSlots(memory).unlink(...operands)
      drain.drainSlot(left.shift(), ring)
    }
    return recordsOf.call(this, chain)
  })
  expect(cache.stats().entries).toBe(keys.length)
  // The count has not waited for the end of the pass.
  expect(left.length).toBeGreaterThan(100)
})

test('statistics count an entry once although its node has counted it and not yet indexed it', async () => {
  onTestFinished(() => vi.restoreAllMocks())
  const { cache, drained } = await open({ nodes: 1 })
  const put = vi.spyOn(ObjectBuffer.prototype, 'put')
  await cache.set('first', 'value')
  await drained()
  const [{ index, words }] = put.mock.contexts
  const { recordsOf } = FrontSlots.prototype
  let entries: number | undefined
  vi.spyOn(index, 'fill').mockImplementation((...operands) => {
    vi.restoreAllMocks()
    let reads = 0
    // The node continues while the thread repeats its count.
    vi.spyOn(FrontSlots.prototype, 'recordsOf').mockImplementation(function (chain) {
      if (++reads === 3) {
        index.fill(...operands)
        words[headerWord.isCounting] = 0
      }
      return recordsOf.call(this, chain)
    })
    entries = cache.stats().entries
  })
  await cache.set('second', 'value')
  await drained()
  expect([entries, words[headerWord.isCounting]]).toEqual([2, 0])
})

test('a decoded value is not served once its key has a newer record', async () => {
  const { cache, drained } = await open({ nodes: 1 })
  for (const [step, value] of ['a', 'b', 'c', 'd'].entries()) {
    await cache.set('home', value)
    if (step === 1) await drained()
    for (let read = 0; read < 5; read++) expect(cache.peek('home')?.value).toBe(value)
    expect(cache.stats().decodedBytes).toBeGreaterThan(0)
  }
  expect([await cache.delete('home'), await cache.delete('home'), cache.peek('home')]).toEqual([
    true,
    false,
    undefined,
  ])
})

test('writes of one key keep their order between messages and the front', async () => {
  const { cache, drained } = await open({ nodes: 1 })
  const large = 'x'.repeat(300_000)
  await Promise.all([
    cache.set('a', large),
    cache.set('a', 'small'),
    cache.set('b', 'small'),
    cache.set('b', large),
  ])
  await Promise.all(keys.map((key) => cache.set('hot', key)))
  await drained()
  expect(await cache.getMany(['a', 'b', 'hot'])).toEqual(['small', large, keys.at(-1)])
})

test('a delete just before a load links its value or its failure wins', async () => {
  onTestFinished(() => vi.restoreAllMocks())
  const { cache } = await open({ nodes: 1 })
  const { swapSlot } = FrontMemory.prototype
  const deleteBeforeSwap = (key: string, isToken = false) =>
    vi.spyOn(FrontMemory.prototype, 'swapSlot').mockImplementationOnce(function (...operands) {
      void cache.remove(key, isToken)
      return swapSlot.apply(this, operands)
    })
  for (const key of ['value', 'token']) {
    deleteBeforeSwap(key, key === 'token')
    await cache.getOrSet(key, () => 'old')
  }
  deleteBeforeSwap('failure')
  await expect(cache.getOrSet('failure', () => Promise.reject(new Error('old')))).rejects.toThrow('old')
  for (const key of ['value', 'token', 'failure']) expect(await cache.getOrSet(key, () => 'new')).toBe('new')
})

test('a cache works while its node is down, and serves no old value once the front is full', async () => {
  const { cluster, cache, drained } = await open({ nodes: 1, memory: 8 * MiB, valueBytesMax: MiB / 4 })
  for (const key of keys) await cache.set(key, 'old')
  await drained()
  // A killed node may drain for another turn or two.
  const { exited } = cluster.machine.incarnations.get(1)
  cluster.faults.kill(1, 600_000)
  await exited
  await cache.set('key 0', 'new')
  await cache.delete('key 1')
  await cache.getOrSet('loaded', () => 'new')
  expect(await cache.getMany(['key 0', 'key 1', 'key 2', 'loaded'])).toEqual(['new', undefined, 'old', 'new'])

  const large = 'x'.repeat(100_000)
  for (const key of keys.slice(0, 70)) await cache.getOrSet(`large ${key}`, () => large)
  expect(cache.stats().droppedFills).toBeGreaterThan(0)
  await cache.set('key 2', large)
  expect(await cache.getMany(['key 2', 'key 3'])).toEqual([undefined, 'old'])
})

test('a read that its node does not answer is counted, unlike a plain miss', async () => {
  const { cache } = await open({ nodes: 1 })
  const { entries } = cache.context
  const read = async () => [await cache.get('home'), cache.stats().skippedRequests]
  expect(await read()).toEqual([undefined, 0])
  vi.spyOn(entries, 'find').mockReturnValue(undefined)
  vi.spyOn(entries.values, 'get').mockRejectedValue(new RingspunError('deadline', 'no response'))
  expect(await read()).toEqual([undefined, 1])
  vi.spyOn(entries, 'numbers').mockReturnValue({ isRestored: false, restored: Promise.resolve() })
  expect(await read()).toEqual([undefined, 2])
})

test('a call joins a load whose write is still waiting, unless the value has been invalidated', async () => {
  const { cache } = await open({ nodes: 1 })
  const { entries } = cache.context
  let acknowledge = (_isStored: boolean) => {}
  vi.spyOn(entries, 'writeToFront').mockReturnValue(false)
  vi.spyOn(entries, 'write').mockImplementationOnce(
    () =>
      new Promise((resolve) => {
        acknowledge = resolve
      }),
  )
  expect(await cache.getOrSet('home', () => 'first', { tags: ['tag'] })).toBe('first')
  expect(await cache.getOrSet('home', () => 'second')).toBe('first')
  await cache.invalidate('tag')
  const third = cache.getOrSet('home', () => 'third')
  acknowledge(false)
  expect(await third).toBe('third')
})
