// The tokens through which a memoized `delete` (cached-function.ts) reaches the results for class instances.
// A token is a random string, cached under the data of the arguments. Every result for instances with that
// data carries it (result-token.ts), so deleting it invalidates all those results.
//
// Invariant: a token that was deleted, evicted or lost is never issued again, so its absence causes a miss.

import { randomBytes } from '../../../base/system/entropy.js'
import type { Millis } from '../../../base/units.js'
import { cacheWall } from '../../../runtime/threads/clock.js'
import type { KeyInput } from '../../api/api.js'
import type { ClusterCore } from '../../cluster/core.js'
import type { CacheGetOptions, Load } from '../api/api.js'
import type { CacheContext, Call } from '../loading/context.js'
import { type InternalOptions, tokenLoad } from '../loading/internal-tags.js'
import { Misses } from '../loading/misses.js'
import { parseToken, ResultToken, tokenBytes } from '../loading/result-token.js'
import { peek } from '../reads/hits.js'
import { noCounts } from '../thread/cache-counts.js'

/** Returns the key of the token for a memoized call. `dataKey` is the key of its plain data. */
export function tokenKeyOf(dataKey: string): string {
  return `${dataKey}@`
}

export class InstanceTokens<T> {
  /** Loads tokens like values, but leaves them out of the statistics. */
  private readonly misses: Misses<unknown>

  constructor(
    private readonly cache: { readonly context: CacheContext<T> },
    private readonly core: ClusterCore,
  ) {
    const uncounted = {
      get context() {
        return { ...cache.context, counts: noCounts } as CacheContext<unknown>
      },
    }
    this.misses = new Misses(uncounted, core)
  }

  /**
   * Calls `use` with the token for this data, which is created if there is none. The token is undefined if a
   * tier has returned something else. `options` are those of the memoized function.
   */
  use<R>(dataKey: string, options: CacheGetOptions, use: (token?: ResultToken) => Promise<R>): Promise<R> {
    const { context } = this.cache
    const stored = context.keys.storedKey(tokenKeyOf(dataKey))
    const hit = peek(context, stored)
    if (hit !== undefined && hit.freshForMs >= this.resultTimes(options).totalMs)
      return use(resultTokenOf(hit.value, stored, true))
    return this.loadAndUse(dataKey, options, use)
  }

  private async loadAndUse<R>(
    dataKey: string,
    options: CacheGetOptions,
    use: (token?: ResultToken) => Promise<R>,
  ): Promise<R> {
    const { misses, core } = this
    const { tables, keys } = this.cache.context
    const { graceMs, totalMs } = this.resultTimes(options)
    // A token must outlive its results, so it is renewed halfway through twice their lifetime.
    const times = { ttl: 2 * totalMs, stale: 0, grace: graceMs }
    const own: InternalOptions = { ...times, signal: options.signal, [tokenLoad]: true }
    const loaderKey = tokenKeyOf(dataKey)
    const call: Call<unknown> = {
      stored: keys.storedKey(loaderKey),
      loaderKey,
      loader: this.issue,
      options: own,
    }
    core.current.requests.check(undefined)
    tables.calls.enter()
    try {
      const found = await misses.resultOf(await misses.lookUp(call))
      const { expiresAt, createdAt } = found.entry
      if (expiresAt - cacheWall() < totalMs) misses.refresh(call, createdAt)
      return await core.current.requests.continueCall(() => {
        const wasStored = peek(this.cache.context, call.stored) !== undefined
        return use(resultTokenOf(misses.valueOf(found), call.stored, wasStored))
      })
    } finally {
      tables.calls.exit()
    }
  }

  /**
   * Whether the key has a result that no call can use, because the data has another token by now. A missing
   * token proves nothing, because the caller's delete can overtake the read. Never rejects.
   */
  async hasOrphan(dataKey: string, resultKey: string): Promise<boolean> {
    const { entries, keys } = this.cache.context
    try {
      const stored = keys.storedKey(tokenKeyOf(dataKey))
      const [token, result] = await Promise.all([
        entries.read(stored),
        entries.read(keys.storedKey(resultKey)),
      ])
      if (token === undefined || result === undefined) return false
      return !resultTokenOf(token.value, stored, true)?.isAmong(result.slots)
    } catch {
      // The deletes report an invalid key or a closed cluster.
      return false
    }
  }

  /** How long a result may be used after its `ttl`, and how long it may exist after its call has started. */
  private resultTimes(options: CacheGetOptions): { readonly graceMs: Millis; readonly totalMs: Millis } {
    const { settings } = this.cache.context
    const { ttl = settings.ttl, stale = settings.stale, grace = settings.grace } = options
    const graceMs = Math.max(stale, grace)
    return { graceMs, totalMs: settings.timeout + ttl + graceMs }
  }

  /** With a tier, the previous token may have been deleted by a host whose notification was missed. */
  private readonly issue = ({ previous }: Load<unknown>): unknown => {
    const { settings } = this.cache.context
    if (previous !== undefined && !settings.hasTier) return previous
    const token = randomBytes(tokenBytes).toString('base64url')
    return settings.codec === 'bytes' ? Buffer.from(token) : token
  }
}

function resultTokenOf(value: unknown, key: KeyInput, wasStored: boolean): ResultToken | undefined {
  const text = parseToken(value)
  return text === undefined ? undefined : new ResultToken(text, key, wasStored)
}
