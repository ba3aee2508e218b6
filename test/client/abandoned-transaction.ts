// Leaves the locks of a transaction behind, for tests of the requests that meet them.

import { expect } from 'vitest'
import type { Key } from '../../dist/base/units.js'
import { transactionsOf } from '../../dist/client/transactions/ports.js'
import { encodeValue } from '../../dist/client/values/codec.js'
import type { Cluster } from '../../dist/index.js'
import type { LocalCluster } from '../../dist/owner/cluster/cluster.js'
import { Attempt } from '../../dist/transactions/attempt.js'

/** Does what a client does that dies before or just after its commit. `undefined` deletes a key. */
export async function abandon(
  own: Cluster,
  bucket: string,
  changes: Record<string, unknown>,
  commits: boolean,
  holdMs = 1_000,
) {
  const { keys, resolver, ports, snapshots } = transactionsOf((own as LocalCluster).core)
  await ports.declare(bucket)
  const deadline = ports.now() + 30_000
  const attempt = new Attempt(keys, resolver, holdMs, deadline)
  const writes = new Map(
    Object.entries(changes).map(([key, value]) => [
      (ports.prefixOf(bucket) + key) as Key,
      value === undefined ? undefined : { ...encodeValue(value, 'auto', 1_000), expires: 0 },
    ]),
  )
  const replaced = new Map()
  for (const key of writes.keys()) {
    replaced.set(key, await keys.read(key, deadline))
    expect(await attempt.lock(key, replaced.get(key))).toBe(true)
  }
  if (!commits) return
  expect(await snapshots.preserve(attempt, () => replaced)).toBe(true)
  expect(await attempt.commit(writes, () => true)).toBe(true)
}
