// Tests the clock in ringspun/testing. One call advances time for the application, its attached threads and
// the nodes.

import { expect, test } from 'vitest'
import { clock } from '../../../dist/client/testing/testing.js'
import { attachedWorkers, type CommandWorker } from '../../scenarios/application/attached-workers.js'
import { expectRefused } from '../helpers.js'

test('a value expires in every thread as soon as the clock reaches its expiry time', async () => {
  const { cluster, hands } = await attachedWorkers(1)
  const [other] = hands as [CommandWorker]
  const users = cluster.bucket<string>('default')
  const expiresAt = clock.now() + 3_600_000
  await users.put('k', 'one', { expiresAt })
  clock.advance(3_500_000)
  expect(await other.do('get', { key: 'k' })).toBe('one')
  expect(await users.has('k')).toBe(true)
  clock.advance(expiresAt - clock.now())
  expect(await other.do('get', { key: 'k' })).toBeUndefined()
  expect(await users.has('k')).toBe(false)
  expect(await users.count()).toBe(0)
  // This condition is evaluated by the coordinator, on a node's thread.
  expect((await users.put('k', 'two', { condition: 'absent', ttl: 60_000 })).existed).toBe(false)
  expect(await other.do('get', { key: 'k' })).toBe('two')
})

test('the clock cannot move backward, or beyond the range of timestamps', async () => {
  const before = clock.now()
  for (const wrong of [-1, Number.NaN, Number.POSITIVE_INFINITY, 100 * 366 * 86_400_000])
    await expectRefused(() => clock.advance(wrong), 'option-invalid')
  expect(clock.now() - before).toBeLessThan(10_000)
})
