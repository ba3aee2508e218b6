// An open succeeds, or fails with a reason.

import { expect, test } from 'vitest'
import { untilAllUp } from '../../dist/owner/cluster/until-all-up.js'
import { threadClock } from '../../dist/runtime/threads/clock.js'

/** Each poll takes ten seconds, and sees a new view. The nodes are `lag` views behind. */
function open(state: string, lag = 0) {
  let version = 0
  const cluster = {
    nodes: () => [1, 2],
    view: () => ({
      version: ++version,
      nodes: [
        { node: 1, state: 'up' },
        { node: 2, state },
      ],
    }),
    status: { counter: () => version - lag },
    directory: undefined,
  }
  return untilAllUp(cluster, { ...threadClock, now: () => version * 10_000 })
}

test('an open succeeds although the nodes never have the latest view', async () => {
  await expect(open('slow', 3)).resolves.toBeUndefined()
})

test.each([
  ['down', 'node 2 was not ready within 120 seconds'],
  ['failed', 'node 2 exited repeatedly'],
])('an open fails if a node stays %s', async (state, reason) => {
  await expect(open(state)).rejects.toMatchObject({
    code: 'node-failed',
    message: expect.stringContaining(reason),
  })
})
