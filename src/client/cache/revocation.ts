// Keeps a load in flight from undoing a `set` or `delete` of its key. A running loader simply loses its
// lease. A load that is already storing its result is awaited. If its thread has stopped, its write cannot be
// recalled, so the key is fenced, which makes that write unreadable whenever it arrives.
//
// Invariant: the lease of a stopped load is released only after the fence is visible and, in a kept cache, on
// disk. Until then, every other change of the key finds that lease too.

import type { Lease } from '../../runtime/threads/leases.js'
import type { StoredKey } from './key-space.js'
import type { LoadContext } from './outcome.js'

type Context = Pick<LoadContext<unknown>, 'tables' | 'entries'>

/**
 * Returns undefined if the key may be changed at once. Otherwise, a socket client's promise may resolve to
 * the number of the last invalidation before the call.
 */
export function revokeLoad(context: Context, key: StoredKey): Promise<number | undefined> | undefined {
  const { revocations, areCopies } = context.tables
  const { low } = key.leaseKey
  // This thread's changes of one key stay in call order. The holder keeps the order for a socket client.
  const earlier = revocations.size === 0 ? undefined : revocations.get(low)
  const pending = earlier === undefined ? revoke(context, key) : earlier.then(() => revoke(context, key))
  if (pending === undefined || areCopies) return pending
  const forget = () => revocations.get(low) === ended && revocations.delete(low)
  const ended: Promise<boolean> = pending.then(forget, forget)
  revocations.set(low, ended)
  return pending
}

function revoke(context: Context, key: StoredKey): Promise<number | undefined> | undefined {
  return context.tables.leases.forbidStoring(key.leaseKey)?.then((found) => {
    if (typeof found !== 'object') return found
    return fenceLoad(context, key, found).then(() => revoke(context, key))
  })
}

/** Voids whatever the stopped holder of this lease may still store, and frees the key for other loads. */
export async function fenceLoad({ tables, entries }: Context, key: StoredKey, lease: Lease): Promise<void> {
  await entries.fenceWithOutcome(key.key, key.text)
  tables.leases.release(lease)
}
