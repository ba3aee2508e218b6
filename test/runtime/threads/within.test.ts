// `within` settles on the first of three events: the work finishes, the time limit expires, or the signal is
// aborted. It leaves no listener behind.

import { getEventListeners } from 'node:events'
import { expect, test } from 'vitest'
import { within } from '../../../dist/runtime/threads/within.js'

const never = new Promise<string>(() => {})
const late = () => new Error('late')

test('a wait passes on the result or the error of its work', async () => {
  expect(await within(Promise.resolve('done'), { ms: 60_000, late })).toBe('done')
  await expect(within(Promise.reject(new Error('failed')), { ms: 60_000, late })).rejects.toThrow('failed')
})

test('a wait that times out rejects, or resolves to undefined', async () => {
  await expect(within(never, { ms: 1, late })).rejects.toThrow('late')
  expect(await within(never, { ms: 1 })).toBeUndefined()
})

test('a signal aborts the wait, even if it was already aborted', async () => {
  const ending = new AbortController()
  const { signal } = ending
  const waits = [within(never, { signal }), within(never, { signal, aborted: () => new Error('mine') })]
  // All waits on one signal share a listener.
  expect(getEventListeners(signal, 'abort')).toHaveLength(1)
  ending.abort(new Error('theirs'))
  await expect(waits[0]).rejects.toThrow('theirs')
  await expect(waits[1]).rejects.toThrow('mine')
  expect(getEventListeners(signal, 'abort')).toHaveLength(0)
  await expect(within(Promise.resolve('done'), { signal })).rejects.toThrow('theirs')
})
