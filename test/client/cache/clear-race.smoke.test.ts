// A clear stores the bucket's new generation and then announces it. Another thread can read the cache between
// those two writes. This test performs that read itself, at exactly that point.

import { expect, onTestFinished, test, vi } from 'vitest'
import { BucketGenerations } from '../../../dist/client/catalog/bucket-generations.js'
import { Generations } from '../../../dist/runtime/shared/generations.js'
import { openSmall } from '../helpers.js'

test('a value that is decoded while a clear publishes its generation does not outlive the clear', async () => {
  onTestFinished(() => vi.restoreAllMocks())
  const cluster = await openSmall()
  const cache = cluster.cache<string>('pages')
  await cache.clear()
  await cache.set('home', 'before')
  for (let read = 0; read < 3; read++) expect(await cache.get('home')).toBe('before')

  // This value is set after the invalidation, so only the new generation removes it.
  const { begin } = BucketGenerations.prototype
  vi.spyOn(BucketGenerations.prototype, 'begin').mockImplementationOnce(async function (bucket) {
    await cache.set('home', 'during')
    // A listing drains the front. A later drain could see the new generation, and drop the value.
    await cache.context.entries.valuePath.bucket.count()
    return begin.call(this, bucket)
  })
  const seen = []
  const { set } = Generations.prototype
  const { add } = Atomics
  vi.spyOn(Generations.prototype, 'set').mockImplementationOnce(function (bucket, generation) {
    vi.spyOn(Atomics, 'add').mockImplementationOnce((...announcement) => {
      seen.push(cache.peek('home')?.value)
      return add(...announcement)
    })
    set.call(this, bucket, generation)
    seen.push(cache.peek('home')?.value)
  })
  await cache.clear()

  expect(seen).toEqual(['during', undefined])
})
