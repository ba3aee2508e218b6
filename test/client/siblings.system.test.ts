// A read returns siblings in the order in which they were written, whichever nodes coordinated the writes.

import { expect, test } from 'vitest'
import { Cluster } from '../../dist/index.js'
import { small } from './helpers.js'

test('siblings are returned in the order in which they were written', async () => {
  const cluster = await Cluster.open(small)
  const bucket = cluster.bucket<number>('siblings')
  const written = Array.from({ length: 9 }, (_, index) => index)
  for (const key of ['a', 'b', 'c']) {
    for (const each of written) await bucket.put(key, each)
    expect((await bucket.get(key, { r: small.nodes })).values).toEqual(written)
  }
  await cluster.close()
})
