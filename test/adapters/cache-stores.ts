// Gives the adapters for Keyv, BentoCache and unstorage one interface, and provides a tier for their caches.

import { setImmediate } from 'node:timers/promises'
import { bentocacheDriver } from '../../dist/adapters/bentocache.js'
import { keyvStore, type StoreSource } from '../../dist/adapters/keyv.js'
import { unstorageDriver } from '../../dist/adapters/unstorage.js'
import type { Tier, TierEntry } from '../../dist/index.js'

export interface Adapted {
  get(key: string): Promise<unknown>
  set(key: string, value: string, ttlMs?: number): Promise<unknown>
  delete(key: string): Promise<unknown>
  clear(): Promise<unknown>
}

export const adapters = {
  keyv: (source: StoreSource, namespace?: string) => Object.assign(keyvStore(source), { namespace }),
  bentocache: (source: StoreSource, prefix?: string) => bentocacheDriver(source).factory({ prefix }),
  unstorage: (source: StoreSource): Adapted => {
    const driver = unstorageDriver(source)
    return {
      get: async (key) => (await driver.getItem(key)) ?? undefined,
      set: (key, value, ttlMs) => driver.setItem(key, value, { ttl: ttlMs && ttlMs / 1000 }),
      delete: driver.removeItem,
      clear: () => driver.clear(undefined),
    }
  },
}

export const libraries = Object.keys(adapters) as (keyof typeof adapters)[]

/** A tier whose changes are slower than its reads, so a read that does not wait for them is outdated. */
export class SlowTier implements Tier<unknown> {
  readonly entries = new Map<string, TierEntry<unknown>>()
  /** Every change waits for this promise. */
  gate: Promise<unknown> = Promise.resolve()
  refusesSets = false

  async get(key: string) {
    return this.entries.get(key)
  }

  async set(key: string, value: unknown, { expiresAt, tags }: Omit<TierEntry<unknown>, 'value'>) {
    await this.delay()
    if (this.refusesSets) throw new Error('the tier is full')
    this.entries.set(key, { value, expiresAt, tags })
  }

  async delete(key: string) {
    await this.delay()
    this.entries.delete(key)
  }

  async invalidate(tags: readonly string[] | undefined) {
    await this.delay()
    for (const [key, entry] of this.entries)
      if (tags?.some((tag) => entry.tags?.includes(tag)) ?? true) this.entries.delete(key)
  }

  private async delay(): Promise<void> {
    await this.gate
    for (let turn = 0; turn < 3; turn++) await setImmediate()
  }
}
