// A write that a clear overtakes on its way to the nodes is sent again, so its result and its effect both
// belong to the cleared bucket.

import { describe, expect, onTestFinished, test, vi } from 'vitest'
import type { ClusterCore } from '../../dist/client/cluster/core.js'
import type { RequestPath } from '../../dist/client/requests/requests.js'
import type { Envelope } from '../../dist/core/protocol/envelope.js'
import type { Bucket, BucketOptions } from '../../dist/index.js'
import { expectRefused, openShared } from './helpers.js'

const cluster = await openShared()

const kinds: [string, BucketOptions<number>][] = [
  ['exact', { exact: true }],
  ['last-write-wins', { conflicts: 'last-write-wins' }],
  ['siblings', { conflicts: 'siblings' }],
]

/** Clears as another thread would. This thread's `clear` would wait for the write that is being held. */
function clearElsewhere(bucket: Bucket<number>): Promise<unknown> {
  return (bucket as unknown as { core: ClusterCore }).core.current.beginGeneration(bucket.name)
}

/** Holds the next put that leaves this thread until `change` has finished. */
function overtake(
  bucket: Bucket<number>,
  change: () => Promise<unknown> = () => clearElsewhere(bucket),
): void {
  const { requests } = (bucket as unknown as { core: ClusterCore }).core.current
  const { path } = requests as unknown as { path: RequestPath }
  const { deliver } = path
  const spy = vi.spyOn(path, 'deliver').mockImplementation((envelope: Envelope) => {
    if (envelope.message.type !== 'put') return deliver(envelope)
    spy.mockRestore()
    void change().then(() => deliver(envelope))
  })
  onTestFinished(() => spy.mockRestore())
}

describe.each(kinds)('in a bucket of the kind %s, after a clear has overtaken it,', (kind, options) => {
  async function filled(name: string): Promise<Bucket<number>> {
    const bucket = cluster.bucket<number>(`${kind}-${name}`, options)
    await bucket.put('stock', 77)
    return bucket
  }

  test.each([false, true])(
    'a put finds no value and is kept (returnPrevious: %s)',
    async (returnPrevious) => {
      const bucket = await filled(`put-${returnPrevious}`)
      overtake(bucket)
      expect(await bucket.put('stock', 1, { returnPrevious })).toMatchObject({ existed: false, previous: [] })
      expect((await bucket.get('stock')).values).toEqual([1])
    },
  )

  test('a delete reports the value that was written after the clear', async () => {
    const bucket = await filled('delete')
    overtake(bucket, async () => {
      await clearElsewhere(bucket)
      // An unordered write passes the key's queue.
      const { core } = bucket as unknown as { core: ClusterCore }
      const spy = vi.spyOn(core.current.requests.writes, 'find').mockReturnValueOnce(undefined)
      const put = bucket.put('stock', 5)
      spy.mockRestore()
      await put
    })
    expect(await bucket.delete('stock', { returnPrevious: true })).toMatchObject({ previous: [5] })
  })

  test('a delete does not report the cleared value', async () => {
    const bucket = await filled('plain-delete')
    overtake(bucket)
    expect(await bucket.delete('stock')).toMatchObject({ existed: false })
  })

  test("only the first of several puts with the condition 'absent' succeeds", async () => {
    const bucket = await filled('absent')
    overtake(bucket)
    const puts = [1, 2, 3].map((value) => bucket.put('stock', value, { condition: 'absent' }))
    const statuses = (await Promise.allSettled(puts)).map(({ status }) => status)
    expect(statuses).toEqual(['fulfilled', 'rejected', 'rejected'])
    expect((await bucket.get('stock')).values).toEqual([1])
  })

  test("a put with the condition 'unchanged' fails", async () => {
    const bucket = await filled('unchanged')
    const { context } = await bucket.get('stock')
    overtake(bucket)
    await expectRefused(() => bucket.put('stock', 1, { context, condition: 'unchanged' }), 'condition-failed')
    expect((await bucket.get('stock')).values).toEqual([])
  })

  test('a counter starts again, and returns each number once', async () => {
    const bucket = await filled('counter')
    const counter = bucket.counter('next')
    await counter.add(100)
    overtake(bucket)
    expect(await Promise.all([counter.add(1), counter.add(1), counter.add(1)])).toEqual([1, 2, 3])
    expect(await counter.get()).toBe(3)
  })

  test('an update runs again on the empty key', async () => {
    const bucket = await filled('update')
    overtake(bucket)
    expect(await bucket.update('stock', (stock = 0) => stock + 1)).toMatchObject({ value: 1 })
    expect((await bucket.get('stock')).values).toEqual([1])
  })

  test('a put does not reach the successor of a bucket that was also dropped', async () => {
    const bucket = await filled('dropped')
    overtake(bucket, async () => {
      await cluster.admin.dropBucket(bucket.name)
      await cluster.bucket(bucket.name, options).put('other', 1)
    })
    await expectRefused(() => bucket.put('stock', 1), 'bucket-dropped')
    expect((await bucket.get('stock')).values).toEqual([])
  })
})
