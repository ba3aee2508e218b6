// The steps of a `set` or `delete` on this host: revoke the key's load, and then write to the store. A cache
// with a tier runs them around its call of the tier (tier-changes.ts). A socket client asks the holder to run
// them.
//
// Invariant: all steps of a change share its deadline.

import type { Millis } from '../../../base/units.js'
import { type CallResult, type ChangeCall, noBytes } from '../../../runtime/relay/call-codec.js'
import { now } from '../../../runtime/threads/clock.js'
import { Leases } from '../../../runtime/threads/leases.js'
import type { KeyInput } from '../../api/api.js'
import type { CallDeadline } from '../../requests/window/deadline.js'
import { type Entries, rethrowUnlessStoreFailure } from '../store/entries.js'
import type { CacheEntry } from '../store/entry.js'
import type { HolderCalls } from '../store/holder-calls.js'
import type { StoredKey } from '../store/key-space.js'
import type { CacheTables } from '../thread/tables.js'
import { fenceMsMax, waitFor } from './change-waits.js'
import type { EntryChanges } from './entry-changes.js'
import { fenceLoad, revokeLoad } from './revocation.js'

export interface ChangeContext {
  readonly tables: CacheTables
  readonly entries: Entries
  readonly changes: EntryChanges
  /** The invalidation slots of the cache and of the namespaces that contain the key. */
  readonly scopeSlots: readonly number[]
}

/**
 * Returns undefined if the value is stored at once. A socket client learns of earlier invalidations only from
 * the holder, and then renumbers the entry, unless `keepsNumber` says that a later one could be among them.
 */
export function setKey(
  context: ChangeContext,
  stored: StoredKey,
  entry: CacheEntry,
  deadline: CallDeadline,
  keepsNumber: () => boolean = () => false,
): Promise<undefined> | undefined {
  const { holder } = context.entries
  if (!holder?.isUsable) return setHere(context, stored, entry, deadline, keepsNumber)
  const call = callOf(context, holder, stored, entry.bytes, deadline, {
    renumbers: !keepsNumber(),
    isRare: false,
  })
  return askHolder(holder, call, deadline).then((result) =>
    holder.existedIn(call, result, deadline) === undefined
      ? setHere(context, stored, entry, deadline, keepsNumber)
      : undefined,
  )
}

/** The holder gets the deadline as it stands when the call is sent. */
class RelayedDeadline {
  readonly timeoutMs: Millis
  readonly isElastic: boolean

  constructor(private readonly deadline: CallDeadline) {
    this.timeoutMs = deadline.timeoutMs
    this.isElastic = deadline.kind === 'elastic'
  }

  get endsAt(): Millis {
    return this.deadline.endsAt(now())
  }
}

function callOf(
  { scopeSlots }: ChangeContext,
  { cache }: HolderCalls,
  { text }: StoredKey,
  entry: Uint8Array,
  deadline: CallDeadline,
  { renumbers, isRare }: Pick<ChangeCall, 'renumbers' | 'isRare'>,
): ChangeCall {
  const relayed = new RelayedDeadline(deadline)
  return { type: 'change', cache, text, entry, deadline: relayed, scopeSlots, renumbers, isRare }
}

function askHolder(holder: HolderCalls, call: ChangeCall, deadline: CallDeadline): Promise<CallResult> {
  return waitFor(deadline, holder.change(call), 'the holder process', {
    progress: holder.progress(),
    replies: holder.replies,
    extraMs: fenceMsMax,
    onLate: holder.withdrawal(),
  })
}

function setHere(
  context: ChangeContext,
  stored: StoredKey,
  entry: CacheEntry,
  deadline: CallDeadline,
  keepsNumber: () => boolean,
): Promise<undefined> | undefined {
  const { key } = stored
  const store = (latest?: number) =>
    context.changes.set(
      key,
      pastFence(context, key, keepsNumber() ? entry : renumbered(entry, latest)),
      deadline,
    )
  const revoked = revokeLoad(context, stored, deadline)
  return revoked === undefined ? store() : revoked.then(store)
}

/** A copied table may have been missing an earlier invalidation, which must not void this entry. */
export function renumbered(entry: CacheEntry, latest: number | undefined): CacheEntry {
  return latest !== undefined && latest > entry.number ? entry.withNumber(latest) : entry
}

/** A `set` must not be voided by the fence for a load or a change that it has waited for. */
function pastFence({ entries, scopeSlots }: ChangeContext, key: KeyInput, entry: CacheEntry): CacheEntry {
  if (!entries.isFenced(key, entry)) return entry
  const { last } = entries.invalidations
  return entry.isVoid(entries.invalidations, scopeSlots) ? entry : entry.withNumber(last)
}

/**
 * Removes a key with the outcome of its last load, and gives whether it had an entry. `isRare` is true if the
 * key is usually missing, and then needs no tombstone.
 */
export function removeKey(
  context: ChangeContext,
  stored: StoredKey,
  deadline: CallDeadline,
  isRare = false,
): boolean | Promise<boolean> {
  const { holder } = context.entries
  if (!holder?.isUsable) return removeHere(context, stored, deadline, isRare)
  const call = callOf(context, holder, stored, noBytes, deadline, { renumbers: false, isRare })
  return askHolder(holder, call, deadline).then(
    (result) => holder.existedIn(call, result, deadline) ?? removeHere(context, stored, deadline, isRare),
  )
}

function removeHere(
  context: ChangeContext,
  stored: StoredKey,
  deadline: CallDeadline,
  isRare: boolean,
): boolean | Promise<boolean> {
  const revoked = revokeLoad(context, stored, deadline)
  if (revoked === undefined) return removeRevoked(context, stored, deadline, isRare)
  return revoked.then(
    () => removeRevoked(context, stored, deadline, isRare),
    (error: unknown) => fenceInstead(context, stored, deadline, error),
  )
}

function removeRevoked(
  { entries, changes, scopeSlots }: ChangeContext,
  { key, text }: StoredKey,
  deadline: CallDeadline,
  isRare: boolean,
): boolean | Promise<boolean> {
  const existed = isRare && entries.isKnownMissing(key) ? false : changes.remove(key, deadline, scopeSlots)
  const outcome = changes.removeOutcome(text, deadline)
  return outcome === undefined ? existed : Promise.all([existed, outcome]).then(() => existed)
}

/**
 * The load is still waiting for its node. It must lose its lease too, or later calls would join it and
 * receive the deleted value. A socket client cannot fence without the holder either.
 */
async function fenceInstead(
  context: ChangeContext,
  stored: StoredKey,
  deadline: CallDeadline,
  error: unknown,
): Promise<boolean> {
  rethrowUnlessStoreFailure(error)
  const { leases } = context.tables
  if (!(leases instanceof Leases)) throw error
  deadline.end(false)
  await context.changes.confirm(
    fenceLoad(context, stored, leases.voidUnlessStoring(stored.leaseKey)),
    deadline,
  )
  return true
}
