// A `set` or `delete` in a cache with a tier. The key's load is revoked twice: first so that it cannot write
// to the tier, and again afterwards, because a load that started in between may have read the tier's old
// value.
//
// Invariant: if the tier fails, this host still removes its own copy. A change that is repeated for another
// holder does not call the tier again.

import type { CallDeadline } from '../../requests/window/deadline.js'
import { type ChangeContext, removeKey, renumbered, setKey } from '../changes/key-changes.js'
import { revokeLoad } from '../changes/revocation.js'
import type { CacheEntry } from '../store/entry.js'
import type { StoredKey } from '../store/key-space.js'
import type { TierLink } from './tier-link.js'
import type { Ordered, TierWrite } from './tier-writer.js'

export interface TierChange<T> extends Ordered {
  readonly context: ChangeContext
  readonly tier: TierLink<T>
  readonly stored: StoredKey
  readonly deadline: CallDeadline
  /** Waits for the change on this host, and announces it to the others. */
  onAllHosts<R>(local: R): R | Promise<Awaited<R>>
}

/** Without an entry, this host keeps no copy. `isVoid` tells whether the thread has invalidated the value. */
export async function setWithTier<T>(
  change: TierChange<T>,
  given: CacheEntry | undefined,
  write: TierWrite<T>,
  isVoid: () => boolean,
): Promise<undefined> {
  const { context, tier, stored, deadline, turn, call } = change
  const { writer } = tier
  const latest = await revokeLoad(context, stored, deadline)
  let entry = given
  // The invalidations so far precede this write in the tier, and must precede it here too.
  const onTurn = () => {
    if (isVoid()) return true
    entry &&= renumbered(entry, Math.max(latest ?? 0, context.tables.invalidations.last))
    return false
  }
  await tier.whileSetting(stored.text, async () => {
    try {
      if (call.state === 'new') await turn.inTier(writer.set(change, stored.text, write, onTurn))
      // The tier has the value, or by now a later one.
      else if (writer.tier.set && (writer.tier.writes ?? 'through') === 'through') entry = undefined
    } catch (error) {
      await removeCopy(change)
      throw error
    }
    if (entry === undefined) await removeCopy(change)
    else await change.onAllHosts(setKey(context, stored, entry, deadline, () => true))
  })
  return undefined
}

/** See `removeKey` for `isRare` and the result. */
export async function removeWithTier<T>(change: TierChange<T>, isRare: boolean): Promise<boolean> {
  const { context, tier, stored, deadline, turn, call } = change
  try {
    await revokeLoad(context, stored, deadline)
    if (call.state === 'new') await turn.inTier(tier.writer.remove(change, stored.text))
  } catch (error) {
    await removeCopy(change, isRare)
    throw error
  }
  return removeCopy(change, isRare)
}

async function removeCopy<T>(change: TierChange<T>, isRare = false): Promise<boolean> {
  return change.onAllHosts(removeKey(change.context, change.stored, change.deadline, isRare))
}
