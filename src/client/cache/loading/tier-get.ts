// Serves a `get` that has missed locally from the tier, and caches the value under the key's lease, as a load
// would. If another call holds the lease, storing is left to that call.
//
// Invariant: a `get` never waits for a loader, and a tier that fails or hangs counts as a miss.

import { RingspunError } from '../../../base/errors.js'
import type { Millis } from '../../../base/units.js'
import { cacheWall, now } from '../../../runtime/threads/clock.js'
import type { Lease } from '../../../runtime/threads/leases.js'
import { within } from '../../../runtime/threads/within.js'
import type { KeyInput } from '../../api/api.js'
import { noOptions } from '../../arguments/option-checks.js'
import { tierFailed } from '../../cluster/diagnostics.js'
import { storingStallMs } from '../thread/heartbeat.js'
import type { TierLink } from '../tier/tier-link.js'
import { storeWaitMsMax } from './batch-stores.js'
import { type CacheContext, isUsable, stateOf } from './context.js'
import { foregroundStallMs, startRenewing } from './lease-heartbeat.js'
import { successOf } from './loaded-entry.js'
import { type LoadSuccess, storeOutcome } from './outcome.js'
import { keptFrom } from './tier-load.js'

/** How long a `get` waits for the tier, unless the cache's `timeout` is shorter. */
export const tierGetMsMax: Millis = 2_000
const contestedMissesMax = 1_024

export async function getFromTier<T>(
  context: CacheContext<T>,
  tier: TierLink<T>,
  stored: KeyInput,
): Promise<T | undefined> {
  const { entries, tables } = context
  const key = context.keys.identify(stored)
  // Gets that poll a missing key would hold its lease all the time, and keep its loader from starting.
  const { contestedMisses } = tier
  if (contestedMisses.has(key.text) && !tier.hasRead(key.text)) {
    if ((await readTier(context, tier, key.text, undefined)) === undefined) return undefined
    contestedMisses.delete(key.text)
  }
  const lease = await tables.takeLease(key.leaseKey, foregroundStallMs)
  let stopRenewing: (() => void) | undefined
  const release = () => {
    if (!lease?.isOwn) return
    stopRenewing?.()
    tier.endRead(key.text, lease)
    tables.leases.release(lease)
  }
  let storing: Promise<void> | undefined
  try {
    const found = await readTier(context, tier, key.text, lease)
    if (found === undefined) {
      if (contestedMisses.size >= contestedMissesMax) contestedMisses.clear()
      if (lease?.isOwn && (await tables.isAwaited(lease))) contestedMisses.add(key.text)
      return undefined
    }
    // A `set` may have ended between the miss and the lease, and the tier need not have its value yet.
    const local = await entries.read(stored)
    if (local !== undefined && isUsable(stateOf(context, local, cacheWall())))
      return entries.valueOf(local) as T
    if (found.type === 'value') return found.value
    if (lease?.isOwn) {
      let stallMs = foregroundStallMs
      const onStoring = () => {
        stallMs = storingStallMs
      }
      stopRenewing = startRenewing(tables, lease, { stallMs: () => stallMs }, 0)
      const options = { stallMs: storingStallMs, onStoring }
      storing = storeOutcome(context, key, lease, found, options).then(release, release)
      await within(storing, { ms: storeWaitMsMax })
    }
    return entries.valueOf(found.entry) as T
  } finally {
    if (storing === undefined) release()
  }
}

async function readTier<T>(
  context: CacheContext<T>,
  tier: TierLink<T>,
  text: string,
  lease: Lease | undefined,
): Promise<LoadSuccess<T> | undefined> {
  const { invalidations } = context.tables
  const [startedAt, callNumber] = [now(), invalidations.last]
  const controller = new AbortController()
  const ms = Math.min(tierGetMsMax, context.settings.timeout)
  const late = () => new RingspunError('tier-failed', `the tier did not respond within ${ms} ms`)
  try {
    const { found, startNumber } = tier.read(text, controller.signal, lease, callNumber)
    const known = await within(found, { ms, late })
    const kept = keptFrom(known, 0)
    if (kept === undefined) return undefined
    const loaded = { value: known?.value, kept, isFromTier: true, ms: now() - startedAt }
    const success = successOf(context, { loaderKey: text, options: noOptions }, loaded, startNumber)
    // A read that this call has joined may have started before an invalidation that preceded the call.
    const isTooOld = callNumber > startNumber && success.entry.isVoid(invalidations, context.scopeSlots)
    return isTooOld ? undefined : success
  } catch (error) {
    controller.abort(error)
    tierFailed(context.name, 'get', error)
    return undefined
  }
}
