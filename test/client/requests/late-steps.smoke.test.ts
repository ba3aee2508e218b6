// Tests writes that need several round trips, and whose thread is blocked beyond their deadline in between.

import { expect, test } from 'vitest'
import { openSmall } from '../helpers.js'

test('a write that is between two steps when its deadline passes is refused, and not indeterminate', async () => {
  const cluster = await openSmall({ threads: 3 })
  const rows = cluster.bucket('rows')
  await rows.put('first', 0, { timeout: 60_000 })
  const timeout = 200
  const written = rows.put('late', 1, { returnPrevious: true, timeout })
  // One turn sends the reads, and the thread blocks before it can gather their responses.
  cluster.client.dispatcher.step()
  cluster.client.transport.publish()
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, timeout + 10)
  await expect(written).rejects.toMatchObject({ code: 'expired' })
})
