// A `set` or `delete` in a cache with a tier. The key's load is revoked twice: first so that it cannot write
// to the tier, and again afterwards, because a load that started in between may have read the tier's old
// value.
//
// Invariant: if the tier fails, this host still removes its own copy.

import type { ChangeDeadline } from '../changes/change-deadline.js'
import type { TierTurn } from '../changes/change-queue.js'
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
  readonly turn: TierTurn
  /** Waits for the change on this host, and announces it to the others. */
  onAllHosts<R>(local: R): R | Promise<Awaited<R>>
}

/** `keepsNumber` is as for `setKey`. */
export async function setWithTier<T>(
  change: TierChange<T>,
  given: CacheEntry,
  write: TierWrite<T>,
  keepsNumber: () => boolean,
): Promise<undefined> {
  const { context, tier, stored, deadline, turn } = change
  const latest = await revokeLoad(context, stored, deadline)
  const entry = keepsNumber() ? given : renumbered(given, latest)
  await tier.whileSetting(stored.text, async () => {
    try {
      await inTier(change, () => tier.write(stored.text, write))
    } catch (error) {
      await removeCopy(change)
      throw error
    }
    // The change that has passed this one must not be undone.
    await change.onAllHosts(turn.passedBy ?? setKey(context, stored, entry, deadline, () => true))
  })
  return undefined
}

/** See `removeKey` for `isRare` and the result. */
export async function removeWithTier<T>(change: TierChange<T>, isRare: boolean): Promise<boolean> {
  const { context, tier, stored, deadline } = change
  try {
    await revokeLoad(context, stored, deadline)
    await inTier(change, () => tier.remove(stored.text))
  } catch (error) {
    await removeCopy(change, isRare)
    throw error
  }
  return removeCopy(change, isRare)
}

async function inTier<T>({ turn, deadline }: TierChange<T>, call: () => Promise<void>): Promise<void> {
  turn.isInTier = true
  try {
    await call()
  } finally {
    turn.isInTier = false
    deadline.restart()
  }
}

async function removeCopy<T>(change: TierChange<T>, isRare = false): Promise<boolean> {
  return change.onAllHosts(removeKey(change.context, change.stored, change.deadline, isRare))
}
