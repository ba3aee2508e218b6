// One AbortSignal may be shared by any number of calls, of any kind, without a listener for each of them.

import { getEventListeners } from 'node:events'
import { expect, test } from 'vitest'
import { conflicts } from '../support/conflict-modes.js'
import { errorOf, openShared } from './helpers.js'

const cluster = await openShared({ conflicts })
const many = <T>(make: (index: number) => T): T[] => Array.from({ length: 50 }, (_, index) => make(index))

/** Starts 50 waits of each kind. They end after `finish` or when the signal is aborted. */
async function startWaits(name: string, signal: AbortSignal) {
  const bucket = cluster.bucket<number>(name, { conflicts })
  const gate = withResolvers()
  const subscriptions = await Promise.all(many(() => cluster.subscribe(name, { signal })))
  const streams = [...subscriptions, ...many(() => bucket.watch({ signal }))]
  const calls = [
    // Each cache handle loads separately, so all but the first wait for the key's lease.
    ...many(() => cluster.cache<number>(name).getOrSet('one', () => gate.promise, { signal })),
    ...many((index) => cluster.cache<number>(name).getOrSet(`k${index}`, () => gate.promise, { signal })),
    ...many(() => bucket.update('hot', async (value = 0) => value + (await gate.promise), { signal })),
    ...many((index) => bucket.put(`k${index}`, index, { signal })),
  ].map((call) => errorOf(() => call))
  await bucket.put('last', 0)
  return { streams, calls, finish: () => gate.resolve(1) }
}

function withResolvers() {
  let resolve = (_value: number) => {}
  const promise = new Promise<number>((settle) => {
    resolve = settle
  })
  return { promise, resolve }
}

test('waiting calls share one listener, which is removed when the last call ends', async () => {
  const { signal } = new AbortController()
  const { streams, calls, finish } = await startWaits('finished', signal)
  expect(getEventListeners(signal, 'abort')).toHaveLength(1)
  finish()
  await Promise.all(calls)
  for (const stream of streams) await stream.return?.()
  await expect.poll(() => getEventListeners(signal, 'abort')).toEqual([])
})

test('an abort reaches every call that shares the signal', async () => {
  const controller = new AbortController()
  const { streams, calls, finish } = await startWaits('aborted', controller.signal)
  controller.abort()
  const loads = await Promise.all(calls.slice(0, 100))
  expect(loads).toMatchObject(loads.map(() => ({ code: 'aborted' })))
  for (const stream of streams) for await (const _event of stream);
  finish()
  await Promise.all(calls)
  expect(getEventListeners(controller.signal, 'abort')).toEqual([])
})
