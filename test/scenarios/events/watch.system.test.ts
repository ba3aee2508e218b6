// Watches on real threads. A watch reports each write once, whichever thread made it, and reports where
// events may be missing.

import { once } from 'node:events'
import { Worker } from 'node:worker_threads'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { type BucketEvent, Cluster } from '../../../dist/index.js'
import { openSmall, small } from '../../client/helpers.js'
import { conflicts, toAllReplicas } from '../../support/conflict-modes.js'

const shared = await Cluster.open({ ...small, conflicts })
afterAll(() => shared.close())

/** Starts a watch. `next` returns its events one at a time, as short strings. */
async function watch(cluster: Cluster, options: object = {}) {
  const events = cluster.bucket('watched', { conflicts }).watch({ keyType: 'text', ...options })
  const next = async () => {
    const { done, value } = await events.next()
    if (done) return 'end'
    const event = value as BucketEvent<string>
    if (event.type === 'clear') return 'clear'
    return event.type === 'missed' ? `missed: ${event.reason}` : `${event.type} ${event.key}`
  }
  expect(await next()).toBe('missed: begun')
  return { events, next }
}

async function writer(cluster: Cluster) {
  const worker = new Worker(new URL('./writer.mjs', import.meta.url), { workerData: cluster.handle() })
  onTestFinished(async () => void (await worker.terminate()))
  await once(worker, 'message')
  return async (...call: unknown[]) => {
    worker.postMessage(call)
    return (await once(worker, 'message'))[0]
  }
}

test('a watch reports the puts, deletes, expiries and clears of all threads, once each and in order', async () => {
  const cluster = shared
  const { next } = await watch(cluster, { prefix: 'a' })
  const bucket = cluster.bucket('watched')
  const write = await writer(cluster)
  // An event is repeated if two replicas lag by 100 ms, which they may while they compile their first write.
  await bucket.put('warm-up', 0, toAllReplicas)
  // Events are ordered only per key, and a later write may replace an event that is still on its way.
  await bucket.put('a1', 1)
  expect(await next()).toBe('put a1')
  await write('put', 'a2', 2)
  expect(await next()).toBe('put a2')
  await bucket.put('b', 0)
  await write('delete', 'a1')
  expect(await next()).toBe('delete a1')
  await bucket.put('a3', 3, { ttl: 50 })
  expect(await next()).toBe('put a3')
  expect(await next()).toBe('expire a3')
  await write('clear')
  expect(await next()).toBe('clear')
  await bucket.put('a2', 4)
  expect(await next()).toBe('put a2')
})

test('a read after an event sees its write', async () => {
  const cluster = shared
  const { events } = await watch(cluster)
  const bucket = cluster.bucket<number>('watched')
  const write = await writer(cluster)
  const written = (async () => {
    let context: string | undefined
    for (let i = 1; i <= 300; i++)
      context = await write('put', 'k', i, conflicts === 'siblings' ? { context } : {})
  })()
  // The test ends only if the read after the last event returns the last write.
  let last = 0
  while (last < 300) {
    expect((await events.next()).value).toEqual({ type: 'put', key: 'k' })
    last = (await bucket.get('k')).value ?? 0
  }
  await written
})

test('a watch reports missed events when a node dies, and then continues', async () => {
  const cluster = await openSmall({ conflicts })
  const { next } = await watch(cluster)
  cluster.faults.kill(1)
  expect(await next()).toBe('missed: node-ended')
  // The node's next incarnation reports the gap again.
  expect(await next()).toBe('missed: node-ended')
  const bucket = cluster.bucket('watched')
  for (let i = 0; i < 20; i++) await bucket.put(`k${i}`, i)
  const told = new Set<string>()
  while (told.size < 20) told.add(await next())
  expect(told).toEqual(new Set(Array.from({ length: 20 }, (_, i) => `put k${i}`)))
})

test('a watch ends when its loop exits, its signal aborts, or the cluster closes', async () => {
  const cluster = await openSmall({ conflicts })
  const left = await watch(cluster)
  await cluster.bucket('watched').put('k', 1)
  for await (const _event of left.events) break
  const control = new AbortController()
  const aborted = await watch(cluster, { signal: control.signal })
  const open = aborted.next()
  control.abort()
  expect(await open).toBe('end')
  const closed = await watch(cluster)
  const waiting = closed.next()
  await cluster.close()
  expect([await waiting, await closed.next(), await left.next()]).toEqual(['end', 'end', 'end'])
  expect(() => cluster.bucket('watched').watch()).toThrow('the cluster is closed')
})

test('publish reaches the subscribers in all threads, and returns their number', async () => {
  const cluster = shared
  const write = await writer(cluster)
  expect(await cluster.publish('news', 'too early')).toBe(0)
  const news = await cluster.subscribe(['news', 'weather'])
  const more = await cluster.subscribe('news')
  expect(await write('publish', 'news', 'hello')).toBe(2)
  expect(await cluster.publish('weather', new Uint8Array([1]))).toBe(1)
  const read = async (from: typeof news) => {
    const { value } = await from.next()
    return value && [value.channel, String(value.message)]
  }
  expect([await read(news), await read(news), await read(more)]).toEqual([
    ['news', 'hello'],
    ['weather', '\u0001'],
    ['news', 'hello'],
  ])
  await news.return?.()
  expect(await cluster.publish('news', 'bye')).toBe(1)
})
