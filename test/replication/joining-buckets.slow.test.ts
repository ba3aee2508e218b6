// When a bucket gets a home, the host uploads all of the bucket's keys, and receives the entries that it
// skipped earlier. It does so by comparing its data with the home's.

import { expect, it } from 'vitest'
import { RingspunError } from '../../dist/base/errors.js'
import { clockTimestamp } from '../../dist/core/versions/timestamp.js'
import type { Purger } from '../../dist/replication/purger.js'
import { clockOf, made } from '../core/versions/arbitrary.js'
import type { Copies } from './copies.js'
import { epoch, type Host } from './host.js'
import { at, hour, put, Scenario } from './scripted-scenario.js'

const noHome = new RingspunError('option-invalid', 'the bucket has no home on this host')

/** The bucket `stock` has no home on this host until `join` is called. */
function withoutHome(host: Host): { join(): void } {
  const copies = host.copies as Copies
  const { merge } = copies
  copies.merge = (key, object) =>
    key.startsWith('stock') ? Promise.reject(noHome) : merge.call(copies, key, object)
  return {
    join() {
      copies.merge = merge
      host.replicator?.bucketJoined()
    },
  }
}

it('a bucket that gets a home receives its skipped entries while other hosts write', async () => {
  const scene = new Scenario()
  const [one, two] = (await scene.begin('one', 'two')) as [Host, Host]
  const bucket = withoutHome(two)
  put(one, 'stock\0lamp', '5')
  await scene.time.pass(3_000)
  bucket.join()
  for (let count = 0; count < 100; count++) {
    put(one, `carts\0${count}`, 'milk')
    await scene.time.pass(50)
  }
  await scene.time.pass(3_000)
  expect(at(two, 'stock\0lamp')).toEqual(['5'])
})

it('a bucket that gets a home during the initial download receives its skipped entries', async () => {
  const scene = new Scenario()
  const [one] = (await scene.begin('one')) as [Host]
  put(one, 'stock\0lamp', '5')
  await scene.time.pass(1_000)
  for (let count = 0; count < 1_000; count++) put(one, `carts\0${count}`, 'milk')
  await scene.time.pass(10_000)
  const two = scene.add('two')
  const begun = two.begin()
  const bucket = withoutHome(two)
  await scene.wait(begun)
  await scene.time.pass(200)
  expect(at(two, 'carts\x00999')).toEqual([])
  bucket.join()
  await scene.time.pass(20_000)
  expect([at(two, 'carts\x00999'), at(two, 'stock\0lamp')]).toEqual([['milk'], ['5']])
})

it('a bucket that gets a home during a full resync keeps its existing keys', async () => {
  const scene = new Scenario({ hostAwayMs: hour })
  const [one, two] = (await scene.begin('one', 'two')) as [Host, Host]
  for (let count = 0; count < 1_000; count++) put(one, `carts\0${count}`, 'milk')
  await scene.time.pass(60_000)
  two.die()
  const sibling = { ...made(7, 1), stamp: clockTimestamp(epoch), value: Buffer.from('5') }
  two.disk.set('stock\0lamp', { clock: clockOf([7, 1]), siblings: [sibling] })
  await scene.time.pass(hour)
  await scene.wait(two.begin())
  await scene.time.pass(200)
  expect(two.logged.join()).toContain('downloading everything from the home again')
  two.replicator?.bucketJoined()
  await scene.time.pass(20_000)
  expect([at(one, 'stock\0lamp'), at(two, 'stock\0lamp')]).toEqual([['5'], ['5']])
})

it('a bucket that gets a home uploads all its keys promptly', async () => {
  const scene = new Scenario()
  const [one] = (await scene.begin('one')) as [Host]
  // The writes are not reported, as in a bucket that has no home yet.
  const follower = one.copies?.follow(
    () => {},
    () => {},
  )
  for (let count = 0; count < 20; count++) put(one, `old\0${count}`, 'milk')
  await scene.time.pass(200_000)
  expect(scene.home.stored.entries).toHaveLength(0)
  follower?.close()
  one.replicator?.bucketJoined()
  await scene.time.pass(10_000)
  expect(scene.home.stored.entries).toHaveLength(20)
})

it("a bucket that gets a home resets the purger's overflow flag", async () => {
  const scene = new Scenario()
  const [one] = (await scene.begin('one')) as [Host]
  const { purger } = (one.replicator as unknown as { parts: { purger: Purger } }).parts
  const isOverfull = () => Number.isFinite(Math.min(purger['expiring'].horizon, purger['retained'].horizon))
  for (let count = 0; count <= 131_072; count++) purger.track(`${count}`, 1, epoch)
  expect(isOverfull()).toBe(true)
  one.replicator?.bucketJoined()
  await scene.time.pass(3_000)
  expect(isOverfull()).toBe(false)
})
