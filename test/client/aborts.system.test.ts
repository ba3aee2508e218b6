// Tests aborting requests and closing the cluster. An aborted read, or a request that was not yet sent, is
// refused. An aborted write that was already sent is indeterminate, and a later read shows its result.

import { getEventListeners } from 'node:events'
import { describe, expect, test } from 'vitest'
import { RingspunError } from '../../dist/index.js'
import { conflicts } from '../support/conflict-modes.js'
import { errorOf, expectRefused, openShared, openSmall } from './helpers.js'

const cluster = await openShared({ conflicts })

describe('an abort', () => {
  test('before the call sends nothing', async () => {
    const bucket = cluster.bucket('before')
    const signal = AbortSignal.abort()
    await expectRefused(() => bucket.put('k', 'v', { signal }), 'aborted')
    await expectRefused(() => bucket.putMany([['k', 'v']], { signal }), 'aborted')
    expect((await bucket.get('k')).values).toEqual([])
    expect(cluster.status().requestsInFlight).toBe(0)
  })

  test('in flight refuses a read and leaves a write indeterminate', async () => {
    // With server routing, reads go to a node. With the default routing, this thread could respond from
    // shared memory at once.
    const cluster = await openSmall({ conflicts, routing: 'server' })
    const bucket = cluster.bucket<string>('in-flight')
    const controller = new AbortController()
    const put = bucket.put('k', 'v', { signal: controller.signal })
    const get = bucket.get('other', { signal: controller.signal })
    controller.abort()
    const error = await errorOf(() => put)
    expect(error).toBeInstanceOf(RingspunError)
    expect(error).toMatchObject({ code: 'aborted-in-flight', outcome: 'indeterminate' })
    await expectRefused(() => get, 'aborted')
    expect(cluster.status().requestsInFlight).toBe(0)
    const { values } = await bucket.get('k')
    expect([[], ['v']]).toContainEqual(values)
  })

  test('after the response has no effect, and no listener remains on the signal', async () => {
    const bucket = cluster.bucket<string>('after')
    const controller = new AbortController()
    const { signal } = controller
    await bucket.putMany(
      Array.from({ length: 50 }, (_, i) => [`k${i}`, 'v'] as const),
      { signal },
    )
    await bucket.get('k1', { signal })
    expect(getEventListeners(signal, 'abort')).toHaveLength(0)
    controller.abort()
    expect((await bucket.get('k1')).values).toEqual(['v'])
  })

  test('stops a key iteration between two pages', async () => {
    const bucket = cluster.bucket<string>('walk')
    await bucket.putMany(Array.from({ length: 100 }, (_, i) => [`k${i}`, 'v'] as const))
    const controller = new AbortController()
    let seen = 0
    const walk = async () => {
      for await (const _key of bucket.keys({ limit: 5, signal: controller.signal })) {
        if (++seen === 10) controller.abort()
      }
    }
    await expectRefused(walk, 'aborted')
    expect(seen).toBeGreaterThanOrEqual(10)
    expect(seen).toBeLessThan(100)
  })
})

describe('a closed cluster', () => {
  test('refuses every request, and a second close returns the same promise', async () => {
    const cluster = await openSmall({ conflicts })
    const bucket = cluster.bucket('closed')
    await bucket.put('k', 'v')
    const closing = cluster.close()
    expect(cluster.close()).toBe(closing)
    await closing
    await expectRefused(() => bucket.get('k'), 'closed')
    await expectRefused(() => bucket.put('k', 'v'), 'closed')
    await expectRefused(() => bucket.delete('k'), 'closed')
    await expectRefused(() => bucket.scan(), 'closed')
    await expectRefused(() => bucket.count(), 'closed')
  })

  test('completes the requests that were in flight when close was called', async () => {
    const cluster = await openSmall({ conflicts })
    const bucket = cluster.bucket<number>('closing')
    const puts = Array.from({ length: 500 }, (_, i) => bucket.put(`k${i}`, i))
    await cluster.close()
    const settled = await Promise.allSettled(puts)
    expect(settled.map(({ status }) => status)).toEqual(settled.map(() => 'fulfilled'))
  })
})
