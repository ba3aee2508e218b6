// A change of the conflict mode writes no key, but changes what reads return.

import { expect, test } from 'vitest'
import { openShared } from '../helpers.js'

const cluster = await openShared()

test('a watch reports missed events when a change to last-write-wins hides older siblings', async () => {
  const carts = cluster.bucket<string>('carts', { conflicts: 'siblings' })
  await carts.put('ann', 'lamp')
  await carts.put('ann', 'desk')
  const watch = carts.watch({ keyType: 'text' })
  await watch.next()
  await cluster.setBucket('carts', { conflicts: 'last-write-wins' })
  expect((await watch.next()).value).toEqual({ type: 'missed', reason: 'mode-changed' })
  expect((await carts.get('ann')).values).toEqual(['desk'])
  await watch.return()
})

test('a watch reports nothing when another property changes', async () => {
  const orders = cluster.bucket<string>('orders', { conflicts: 'siblings' })
  const watch = orders.watch({ keyType: 'text' })
  await watch.next()
  await cluster.setBucket('orders', { clockEntries: 20 })
  await orders.put('ann', 'lamp', { ttl: 200 })
  expect((await watch.next()).value).toEqual({ type: 'put', key: 'ann' })
  expect((await watch.next()).value).toEqual({ type: 'expire', key: 'ann' })
  await watch.return()
})
