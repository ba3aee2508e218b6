// A host may be unable to store an entry from the home, for example because the bucket has no home on that
// host. It reports the error and still receives all other entries.

import { expect, it } from 'vitest'
import { RingspunError } from '../../dist/base/errors.js'
import type { Copies } from './copies.js'
import type { Host } from './host.js'
import { at, put, Scenario } from './scripted-scenario.js'

it('a host skips entries that it cannot store', async () => {
  const scene = new Scenario()
  const [one, two] = (await scene.begin('one', 'two')) as [Host, Host]
  const copies = two.copies as Copies
  const { merge } = copies
  copies.merge = (key, object) =>
    key.startsWith('stock')
      ? Promise.reject(new RingspunError('option-invalid', 'the bucket has no home on this host'))
      : merge.call(copies, key, object)
  // More entries than the host merges concurrently.
  for (let count = 0; count < 600; count++) put(one, `stock\0${count}`, 'lamp')
  await scene.time.pass(3_000)
  put(one, 'carts\0ann', 'milk')
  await scene.time.pass(3_000)
  expect(at(two, 'carts\0ann')).toEqual(['milk'])
  expect(two.replicator?.status()).toMatchObject({
    behindMs: 0,
    lastError: expect.stringContaining('no home'),
  })
})
