// Tests the renewal of a lock's claim, against a fake of the key that holds it.

import { expect, test } from 'vitest'
import { LockLease } from '../../dist/client/lock/lease.js'

/** Acquires a lock. The test can then change `stored.value`, which is the content of the lock's key. */
async function acquire() {
  const stored = { value: undefined }
  const keys = {
    ports: { prefixOf: (bucket: string) => `${bucket}\0` },
    read: async () => stored.value && { siblings: [{ ...stored.value, value: stored.value.bytes }] },
    replace: async (_key, _old, value) => {
      stored.value = value
      return { clock: [], stamp: 1 }
    },
  }
  const lease = new LockLease(keys, 'job', 600_000)
  expect(await lease.acquire(Number.POSITIVE_INFINITY, new Set())).toBe(true)
  return { lease, stored }
}

test.each([
  ['was deleted', () => undefined],
  ['has expired', (claim) => ({ ...claim, expires: Date.now() - 1 })],
  ["was replaced by another owner's", (claim) => ({ ...claim, bytes: Buffer.from('another owner') })],
])('a renewal reports the lock as lost, and writes nothing, if its claim %s', async (_, change) => {
  const { lease, stored } = await acquire()
  expect(await lease.renew()).toBe(true)
  const changed = change(stored.value)
  stored.value = changed
  expect(await lease.renew()).toBe(false)
  expect(stored.value).toBe(changed)
})
