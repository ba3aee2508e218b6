// A read that a clear overtakes returns nothing, because its responses may come from outdated replicas only.

import { expect, onTestFinished, test, vi } from 'vitest'
import type { ClusterCore } from '../../dist/client/cluster/core.js'
import type { Bucket } from '../../dist/index.js'
import { conflicts } from '../support/conflict-modes.js'
import { openShared } from './helpers.js'

const cluster = await openShared({ conflicts })

/** Returns a bucket with one key. A clear takes effect before the response to its first read is handled. */
async function overtaken(name: string): Promise<Bucket<number>> {
  const bucket = cluster.bucket<number>(name)
  await bucket.put('stock', 77)
  const { current } = (bucket as unknown as { core: ClusterCore }).core
  const { requests, shared } = current
  for (const read of ['read', 'readFinal']) if (shared) vi.spyOn(shared, read).mockReturnValue(undefined)
  type Read = (response: unknown, message: unknown) => unknown
  const sender = requests as unknown as { dispatch(...args: unknown[]): Promise<unknown> }
  const dispatch = sender.dispatch.bind(requests)
  let cleared: Promise<unknown> | undefined
  vi.spyOn(sender, 'dispatch').mockImplementation(async (to, message, timeout, signal, read) => {
    const response = await dispatch(to, message, timeout, signal, (received: unknown) => received)
    const { type } = message as { type: string }
    if (type === 'get' || type === 'scan') cleared ??= current.beginGeneration(name)
    await cleared
    return (read as Read)(response, message)
  })
  onTestFinished(() => void vi.restoreAllMocks())
  return bucket
}

test('a get that a clear overtakes returns no value', async () => {
  const bucket = await overtaken('get')
  expect((await bucket.get('stock')).values).toEqual([])
})

test('the read of a counter that a clear overtakes returns no value', async () => {
  const bucket = await overtaken('counter')
  expect(await bucket.counter('stock').get()).toBeFalsy()
})

test('an update whose read a clear overtakes receives no value', async () => {
  const bucket = await overtaken('update')
  expect(await bucket.update('stock', () => undefined)).toMatchObject({ written: false, value: undefined })
})

test('a scan that a clear overtakes returns no entry', async () => {
  const bucket = await overtaken('scan')
  expect((await bucket.scan()).entries).toEqual([])
})
