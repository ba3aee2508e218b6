// Tests when the restart of a node that fault injection keeps down takes place.

import { expect, test, vi } from 'vitest'
import { Downtimes } from '../../../dist/runtime/threads/downtimes.js'

test('a restart waits for the latest downtime of its own node only', async () => {
  const [downtimes, restart] = [new Downtimes(), vi.fn()]
  downtimes.start(2, 600_000)
  expect([downtimes.defer(1, restart), downtimes.defer(2, restart)]).toEqual([false, true])
  expect(restart).not.toHaveBeenCalled()
  downtimes.start(2, 1)
  await vi.waitFor(() => expect(restart).toHaveBeenCalledOnce())
  expect(downtimes.defer(2, restart)).toBe(false)
})

test('a node that left the cluster during its downtime is not restarted', () => {
  const downtimes = new Downtimes()
  const restarted: number[] = []
  for (const node of [1, 2]) {
    downtimes.start(node, 600_000)
    downtimes.defer(node, () => restarted.push(node))
  }
  downtimes.cancel(1)
  downtimes.endAll()
  expect(restarted).toEqual([2])
})
