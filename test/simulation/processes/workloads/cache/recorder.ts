// Makes the calls of a cache's workload, and records them in the history with their documented bounds.

import type { Millis } from '../../../../../dist/base/units.js'
import type { Cache, CachedFunction } from '../../../../../dist/client/cache/api/api.js'
import type { Call, Client, Request } from '../../history.js'
import { createValue, isOpen, type Step, type Value, type WorkloadContext } from '../workload.js'
import type { CacheFacts } from './facts.js'
import type { Features } from './features.js'

export const budgetMin = 2 ** 20
/** With the habit `evictions`, the values of the usual keys have this many times the size of the budget. */
const overbooking = 1.5
/** This exceeds a node's share of `budgetMin`. Such values are expensive, so a run has only a few. */
export const oversizedBytes = 360_000
const oversizedValuesMax = 40
const openingMsMax: Millis = 10_000
/** While the nodes respond, a kept cache opens within this time. */
const openedWithinMs: Millis = 250

/** Makes a call of the key's namespace. `name` is the key within that namespace. */
export type Act = (cache: Cache<Value>, name: string, call: Call) => unknown

/** An argument of a memoized function that is not plain data. */
class Id {
  constructor(readonly name: string) {}
}

export class Recorder {
  private readonly caches = new Map<Client, Map<string, Cache<Value>>>()
  private oversizedValues = 0

  constructor(
    readonly context: WorkloadContext,
    readonly features: Features,
    readonly facts: CacheFacts,
  ) {}

  open(client: Client): void {
    const { settings, tier } = this.facts
    const options = { ...settings, ...(tier && { tier: tier.connect(client) }) }
    this.caches.set(client, new Map([['', client.cluster.cache<Value>(this.context.space, options)]]))
  }

  /** Returns the clients that have opened the cache, and have not started to leave. */
  get clients(): Client[] {
    return [...this.caches.keys()].filter(isOpen)
  }

  namespaceOf(client: Client, path: readonly string[]): Cache<Value> {
    const caches = this.caches.get(client) as Map<string, Cache<Value>>
    const name = path.join('/')
    const cache =
      caches.get(name) ?? this.namespaceOf(client, path.slice(0, -1)).namespace(path.at(-1) as string)
    caches.set(name, cache)
    return cache
  }

  call({ client, key }: Step, name: string, act: Act, more: Partial<Request>): Promise<Call> {
    const { history, space } = this.context
    const { layout, tier } = this.facts
    const place = layout.placeOf(key)
    const stored = tier && layout.storedKeyOf(key)
    if (stored !== undefined) tier?.keys.set(stored, key)
    const opening = more.boundMs !== undefined &&
      this.mayBeOpening(client) && { boundMs: more.boundMs + openingMsMax }
    return history.record(
      client,
      { space, name, key, hasTier: tier !== undefined, ...more, ...opening },
      (call) => act(this.namespaceOf(client, place.path), place.name, call),
    )
  }

  /** A kept cache reads its invalidations from each holder, and waits for the nodes that pause meanwhile. */
  private mayBeOpening({ openedAt, thread }: Client): boolean {
    let readyAt = openedAt + openedWithinMs
    for (const { kind, from, until } of this.context.history.disturbances)
      if (
        kind === 'hand-over' ||
        kind === 'kill-holder' ||
        (kind.startsWith('pause-node') && from <= readyAt)
      )
        readyAt = Math.max(readyAt, until + openedWithinMs)
    return this.facts.settings.keep === 'restart' && thread.system.now < readyAt
  }

  tagsOf(key: string): { tags?: string[] } {
    const tag = this.facts.layout.tagOf(key)
    return tag === undefined ? {} : { tags: [tag] }
  }

  newValue(step: Step): Value {
    const id = this.context.history.newId()
    const bytes = this.sizeOf(step)
    this.facts.bytes.set(id, bytes)
    return createValue(id, bytes)
  }

  private sizeOf({ key, valueBytes }: Step): number {
    const { plan } = this.context
    const number = this.facts.layout.numberOf(key)
    if (number === undefined) return valueBytes
    if (this.features.hasOversized && this.oversizedValues < oversizedValuesMax && number % 2 === 0) {
      this.oversizedValues++
      return oversizedBytes
    }
    const evicts = plan.habits.includes('evictions')
    return evicts ? Math.round((overbooking * budgetMin) / Math.max(plan.keys, 12)) : valueBytes
  }

  /** Returns a memoized function and the argument for a key. Each kind of argument has its own mechanism. */
  memoize(
    cache: Cache<Value>,
    key: string,
    run: () => Promise<Value>,
  ): [CachedFunction<[unknown], Value>, unknown] {
    const { layout } = this.facts
    const { name } = layout.placeOf(key)
    const kind = ((layout.numberOf(key) ?? 0) + this.context.plan.seed) % 4
    const options = { name: 'find', ...this.tagsOf(key), ...(kind === 0 && { key: String }) }
    return [cache.cached<[unknown], Value>(run, options), [name, { name }][kind] ?? new Id(name)]
  }
}
