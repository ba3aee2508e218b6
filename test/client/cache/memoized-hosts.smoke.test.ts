// Checks the four invariants of memoized functions (cached-function.ts) against a model, with
// random steps on two hosts that share a tier. The model predicts every result and every run of the function.

import { setImmediate as turn } from 'node:timers/promises'
import Decimal from 'decimal.js'
import fc from 'fast-check'
import { expect, test, vi } from 'vitest'
import { clock } from '../../../dist/client/testing/testing.js'
import type { TierChange, TierEntry, TierSetOptions } from '../../../dist/index.js'
import { runs } from '../../support/runs.js'
import { openSmall } from '../helpers.js'

class UserId {
  constructor(readonly text: string) {}
  toJSON(): string {
    return this.text
  }
}
class OrderId extends UserId {}
const Truncated = Decimal.clone({ rounding: Decimal.ROUND_DOWN })
const forms = [
  (id: string) => id,
  ...[UserId, OrderId, Decimal, Truncated].map((Class) => (id: string) => new Class(id)),
]
const ids = ['1', '2']
const ttl = 3_600_000

/** A tier that notifies the other hosts. It accepts a late write, so the cache itself must avoid one. */
class SharedTier {
  readonly stored = new Map<string, TierEntry<unknown>>()
  readonly watchers = new Map<number, (what: TierChange) => void>()
  requests = 0

  notify(what: TierChange, writer?: number): void {
    for (const [host, changed] of this.watchers) if (host !== writer) changed(what)
  }

  connect(host: number, hasTags: boolean) {
    const { stored } = this
    const request = async <R>(result: R, what?: TierChange) => {
      this.requests++
      if (what !== undefined) this.notify(what, host)
      return result
    }
    return {
      get: (key: string) => request(stored.get(key)),
      set: (key: string, value: unknown, { expiresAt, tags }: TierSetOptions) =>
        request(void stored.set(key, { value, expiresAt, tags: hasTags ? tags : [] }), { keys: [key] }),
      delete: (key: string) => request(void stored.delete(key), { keys: [key] }),
      ...(hasTags && {
        invalidate: () => {
          // Invalid entries keep their space.
          for (const [key, entry] of stored) stored.set(key, { ...entry, expiresAt: 1 })
          return request(undefined, { tags: 'all', how: 'gone' })
        },
      }),
      watch: (changed: (what: TierChange) => void) => {
        this.watchers.set(host, changed)
        return () => {}
      },
    }
  }
}

async function openHosts(hasTags: boolean) {
  const tier = new SharedTier()
  const caches = await Promise.all(
    [0, 1].map(async (host) => {
      const cluster = await openSmall({ threads: 0, nodes: 1, timeout: 60_000 })
      return cluster.cache('users', { ttl, timeout: 60_000, tier: tier.connect(host, hasTags) })
    }),
  )
  const notified = caches.map((cache) => vi.spyOn(cache, 'keyChanged'))
  /** Waits for the notifications, and for the renewals of tokens. */
  const settle = async () => {
    const isRenewing = () =>
      caches.some(({ context }) => [...context.loads.keys()].some((key) => key.endsWith('@')))
    await turn()
    await vi.waitUntil(() => !isRenewing(), { interval: 1, timeout: 30_000 })
    await Promise.all(notified.flatMap(({ mock }) => mock.results.splice(0).map(({ value }) => value)))
  }
  const memoized = (host: number, run: () => unknown = () => {}) =>
    caches[host].cached((_: unknown) => run(), { name: 'find' })
  return { tier, caches, settle, memoized }
}

const callers = fc.record({ host: fc.nat(1), form: fc.nat(forms.length - 1) })
const actions = [...Array(12).fill('call'), 'delete', 'delete', 'overtake', 'overtake', 'clear', 'expire']
const steps = fc.tuple(fc.constantFrom(...actions), fc.constantFrom(...ids), callers, callers)
type Caller = { readonly host: number; readonly form: number }

test.each([true, false])(
  'memoized calls on two hosts match the model (the tier has tags: %s)',
  async (hasTags) => {
    const { tier, caches, settle, memoized } = await openHosts(hasTags)
    const model = new Map<string, unknown>()
    let count = 0
    const call = async (id: string, { host, form }: Caller) => {
      // Each run has its own result, so a wrong share, a missed delete and a needless run all differ from it.
      const next = [`text ${++count}`, Buffer.from(`bytes ${count}`), { count }][count % 3]
      const expected = model.get(`${id} ${form}`) ?? next
      model.set(`${id} ${form}`, expected)
      expect(await memoized(host, () => next)(forms[form](id))).toEqual(expected)
      await settle()
      const { requests } = tier
      for (let hit = 0; hit < 4; hit++) expect(await memoized(host)(forms[form](id))).toEqual(expected)
      await settle()
      expect(tier.requests).toBe(requests)
    }
    const remove = async (id: string, { host, form }: Caller) => {
      await memoized(host).delete(forms[form](id))
      for (const each of forms.keys()) model.delete(`${id} ${each}`)
      await settle()
    }
    /** A delete and a new call overtake a slow run, which then succeeds or fails. */
    const overtake = async (id: string, slow: Caller, other: Caller) => {
      await remove(id, other)
      let late: Promise<unknown> | undefined
      const finish = await new Promise<(result: unknown) => void>((started) => {
        late = memoized(slow.host, () => new Promise(started))(forms[slow.form](id)).catch(() => {})
      })
      await remove(id, other)
      await call(id, { ...slow, host: other.host })
      finish(count % 2 === 0 ? 'late' : Promise.reject(new Error('late')))
      await late
      await settle()
      for (const host of [0, 1]) await call(id, { ...slow, host })
    }
    for (const [action, id, caller, other] of fc.sample(steps, {
      seed: hasTags ? 1 : 2,
      numRuns: runs(3_000),
      unbiased: true,
    })) {
      if (action === 'call') await call(id, caller)
      else if (action === 'delete') await remove(id, caller)
      else if (action === 'overtake') await overtake(id, caller, other)
      else {
        if (action === 'clear' && hasTags) await caches[caller.host].clear()
        // The results expire, and their tokens become due for renewal.
        else clock.advance(1.1 * ttl)
        model.clear()
      }
      // Each argument has one result, and each id has one token.
      expect(tier.stored.size).toBeLessThanOrEqual(ids.length * (forms.length + 1))
    }
  },
)

test('a host whose token the tier does not have leaves the shared result in place', async () => {
  const { tier, settle, memoized } = await openHosts(true)
  const id = new UserId('1')
  await memoized(0, () => 'first')(id)
  // The tier loses both entries, and the first host does not learn of the new token.
  tier.stored.clear()
  const changed = tier.watchers.get(0)
  tier.watchers.set(0, (what) => what.keys?.[0]?.endsWith('@') || changed?.(what))
  const results = []
  for (const [at, host] of [1, 0, 1, 0].entries()) {
    results.push(await memoized(host, () => at)(id))
    await settle()
  }
  expect(results).toEqual([0, 1, 0, 1])
})
