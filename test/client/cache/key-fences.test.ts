// Tests that the fences of one cache spare the others, and that earlier releases share them.

import { expect, test } from 'vitest'
import { KeyFences } from '../../../dist/client/cache/store/key-fences.js'
import { createInvalidations, Invalidations } from '../../../dist/runtime/shared/invalidations.js'

const keys = Array.from({ length: 10_000 }, (_, at) => `key ${at}`)
const [prices, users] = [new KeyFences('prices'), new KeyFences('users')]

test('a burst of fences voids its own keys, and spares another cache that has a fence too', () => {
  const table = new Invalidations(createInvalidations())
  const covered = (fences: KeyFences, number = 0) =>
    keys.filter((key) => fences.covers(table, key, number)).length
  for (const key of keys) prices.raise(table, key)
  expect([covered(prices), covered(users), covered(prices, table.last)]).toEqual([keys.length, 0, 0])
  users.raise(table, 'ann')
  expect(covered(users)).toBeLessThan(keys.length / 50)
})

test('a fence survives a restart, and holds between this release and earlier ones', () => {
  const [table, restored] = [0, 1].map(() => new Invalidations(createInvalidations()))
  for (const slot of users.raise(table, 'ann')) restored.restore(slot, table.row(slot))
  expect([restored.hasKeys, users.covers(restored, 'ann', 0)]).toEqual([true, true])
  // An earlier release checks and raises only the key's slot.
  expect(restored.isVoid(users.slotOf('ann'), 0)).toBe(true)
  table.raiseKey(prices.slotOf('tea'), 1)
  expect(prices.covers(table, 'tea', 0)).toBe(true)
})
