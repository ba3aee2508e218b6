// A `set` or `delete` in a cache with a tier. The key's load is revoked twice: first so that it cannot write
// to the tier, and again afterwards, because a load that started in between may have read the tier's old
// value.
//
// Invariant: if the tier fails, this host still removes its own copy.

import type { ChangeDeadline } from '../changes/change-deadline.js'
import { type ChangeContext, removeKey, renumbered, setKey } from '../changes/key-changes.js'
import { revokeLoad } from '../changes/revocation.js'
import type { CacheEntry } from '../store/entry.js'
import type { StoredKey } from '../store/key-space.js'
import type { TierLink, TierWrite } from './tier-link.js'

export interface TierChange<T> {
  readonly context: ChangeContext
  readonly tier: TierLink<T>
  readonly stored: StoredKey
  readonly deadline: ChangeDeadline
  /** Waits for the change on this host, and announces it to the others. */
  onAllHosts<R>(local: R): R | Promise<Awaited<R>>
}

/** `isVoid` tells whether this thread has invalidated the entry since the call. */
export async function setWithTier<T>(
  change: TierChange<T>,
  given: CacheEntry,
  write: TierWrite<T>,
  isVoid: () => boolean,
): Promise<undefined> {
  const { context, tier, stored, deadline } = change
  const entry = renumbered(given, await revokeLoad(context, stored, deadline))
  if (isVoid()) return void (await removeWithTier(change))
  await tier.whileSetting(stored.text, async () => {
    try {
      await deadline.waitForTier(tier.write(stored.text, write))
    } catch (error) {
      await change.onAllHosts(removeKey(context, stored, deadline))
      throw error
    }
    await change.onAllHosts(setKey(context, stored, entry, deadline, () => true))
  })
  return undefined
}

/** See `removeKey` for `isRare` and the result. */
export async function removeWithTier<T>(change: TierChange<T>, isRare = false): Promise<boolean> {
  const { context, tier, stored, deadline } = change
  const removeCopy = () => change.onAllHosts(removeKey(context, stored, deadline, isRare))
  try {
    await revokeLoad(context, stored, deadline)
    await deadline.waitForTier(tier.remove(stored.text))
  } catch (error) {
    await removeCopy()
    throw error
  }
  return removeCopy()
}
