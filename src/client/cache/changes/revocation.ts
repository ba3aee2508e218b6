// Keeps a load in flight from undoing a `set` or `delete` of its key. A running loader simply loses its
// lease. A load that is already storing its result is awaited. If its thread has stopped, its write cannot be
// recalled, so the key is fenced, which makes that write unreadable whenever it arrives.
//
// Invariant: the lease of a stopped load is released only after the fence is visible and, in a kept cache, on
// disk. Until then, every other change of the key finds that lease too.

import type { Lease } from '../../../runtime/threads/leases.js'
import type { CallDeadline } from '../../requests/window/deadline.js'
import type { Entries } from '../store/entries.js'
import type { StoredKey } from '../store/key-space.js'
import type { CacheTables } from '../thread/tables.js'
import { waitFor } from './change-waits.js'

interface Context {
  readonly tables: CacheTables
  readonly entries: Entries
}

/**
 * Returns undefined if the key may be changed at once. Otherwise, a socket client's promise may resolve to
 * the number of the last invalidation before the call. The promise fails at the deadline.
 */
export function revokeLoad(
  context: Context,
  key: StoredKey,
  deadline: CallDeadline,
): Promise<number | undefined> | undefined {
  const progress = context.tables.holderProgress()
  const revoked = revoke(context, key)
  const subject = progress === undefined ? 'the load that is storing the key' : 'the holder process'
  return revoked && waitFor(deadline, revoked, subject, { progress })
}

function revoke(context: Context, key: StoredKey): Promise<number | undefined> | undefined {
  return context.tables.leases.forbidStoring(key.leaseKey)?.then((found) => {
    if (typeof found !== 'object') return found
    return fenceLoad(context, key, found).then(() => revoke(context, key))
  })
}

/** Voids whatever the holder of this lease may still store, and frees the key for other loads. */
export async function fenceLoad({ tables, entries }: Context, key: StoredKey, lease?: Lease): Promise<void> {
  await entries.fenceWithOutcome(key.key, key.text)
  if (lease !== undefined) tables.leases.release(lease)
}
