// A `set` or `delete` in a cache with a tier. The key's load is revoked twice: first so that it cannot write
// to the tier, and again afterwards, because a load that started in between may have read the tier's old
// value.
//
// Invariant: if the tier fails, this host still removes its own copy.

import type { CallDeadline } from '../../requests/window/deadline.js'
import type { KeyTurn } from '../changes/change-queue.js'
import { type ChangeContext, removeKey, renumbered, setKey } from '../changes/key-changes.js'
import { revokeLoad } from '../changes/revocation.js'
import type { CacheEntry } from '../store/entry.js'
import type { StoredKey } from '../store/key-space.js'
import type { TierLink } from './tier-link.js'
import type { Call, TierWrite } from './tier-writer.js'

export interface TierChange<T> {
  readonly context: ChangeContext
  readonly tier: TierLink<T>
  readonly stored: StoredKey
  readonly deadline: CallDeadline
  readonly turn: KeyTurn
  /** The place that the change took in the tier's order when the application called it. */
  readonly call: Call<T> | undefined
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
  const { context, tier, stored, deadline, turn } = change
  const { writer } = tier
  const latest = await revokeLoad(context, stored, deadline)
  let entry = given
  // The invalidations so far precede this write in the tier, and must precede it here too.
  const onTurn = () => {
    if (entry !== undefined && !isVoid())
      entry = renumbered(entry, Math.max(latest ?? 0, context.tables.invalidations.last))
  }
  await tier.whileSetting(stored.text, async () => {
    try {
      const call = callOf(change, write.tags, isVoid())
      if (call)
        await turn.inTier(writer.set(call, stored.text, write, onTurn), () => writer.order.passable(call))
    } catch (error) {
      await removeCopy(change)
      throw error
    }
    // A removal cannot undo the change that has passed this one, and lets reads find the tier's value.
    if (entry === undefined || turn.isPassed) await removeCopy(change)
    else await change.onAllHosts(setKey(context, stored, entry, deadline, () => true))
  })
  return undefined
}

/** See `removeKey` for `isRare` and the result. */
export async function removeWithTier<T>(change: TierChange<T>, isRare: boolean): Promise<boolean> {
  const { context, tier, stored, deadline, turn } = change
  const { writer } = tier
  try {
    await revokeLoad(context, stored, deadline)
    const call = callOf(change, undefined, false)
    if (call) await turn.inTier(writer.remove(call, stored.text), () => writer.order.passable(call))
  } catch (error) {
    await removeCopy(change, isRare)
    throw error
  }
  return removeCopy(change, isRare)
}

/** A change that is repeated for another holder calls the tier again, unless a later one has done so. */
function callOf<T>(
  { call, turn, tier, stored }: TierChange<T>,
  tags: readonly string[] | undefined,
  isVoid: boolean,
): Call<T> | undefined {
  if (call?.state === 'waiting') return call
  return turn.isPassed || isVoid ? undefined : tier.writer.order.enter(stored.text, tags)
}

async function removeCopy<T>(change: TierChange<T>, isRare = false): Promise<boolean> {
  return change.onAllHosts(removeKey(change.context, change.stored, change.deadline, isRare))
}
