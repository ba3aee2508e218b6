// Calls a cache: reads, loads, writes, tags and clears, with values of all sizes. cache-checks.ts has the
// guarantees.

import type { Millis } from '../../../../base/units.js'
import type { Cache, CacheOptions } from '../../../../client/cache/api/api.js'
import { type Call, type Client, nothing, type Request } from '../history.js'
import { pick } from '../plan.js'
import { type CacheFacts, checkCache, everyKey, loaderMsMax } from './cache-checks.js'
import {
  type Action,
  chooseActions,
  createValue,
  idOf,
  keyName,
  keyPrefix,
  readAll,
  type Step,
  type Value,
  type Workload,
  type WorkloadContext,
} from './workload.js'

const loaderFailure = 'the loader fails'
const shortTtlMs: Millis = 200
/** With the habit `evictions`, the values of the usual keys have this many times the size of the budget. */
const overbooking = 1.5
const budgetMin = 2 ** 20
const staleMs: Millis = 2_000
const readMsMax: Millis = 2_000
const openingMsMax: Millis = 10_000
/** While the nodes respond, a kept cache opens within this time. */
const openedWithinMs: Millis = 250
/**
 * A call may also wait for two other loaders, and for a load that holds its lease: five seconds if its thread
 * is blocked, and two more if it writes its value and then its outcome to nodes that hang.
 */
const loadMsMax: Millis = 2 * readMsMax + 7_000 + 2 * loaderMsMax
/** A change may take this long after its `timeout` to remove the old value. */
const change = { writes: nothing, extraMs: 1_000 }

export class CacheWorkload implements Workload {
  readonly settings: CacheOptions<Value>
  readonly actions: readonly Action[]
  private readonly facts: CacheFacts
  private readonly caches = new Map<Client, Cache<Value>>()

  constructor(
    private readonly context: WorkloadContext,
    keep: 'process' | 'restart',
  ) {
    const { random, plan } = context
    this.settings = {
      ...(keep === 'restart' && { keep }),
      ...pick(random, [{}, {}, {}, { memory: 2 ** 20 }, { memory: 8 * 2 ** 20 }]),
      ...(plan.habits.includes('evictions') && { memory: budgetMin }),
      ...(random() < 0.15 && { values: 'shared' }),
      ...(plan.seed % 5 === 2 && { stale: staleMs }),
    }
    const tags = pick(random, [0, 1, 3])
    this.facts = {
      isKept: keep === 'restart',
      // Each node has a share of the budget, and keys are not spread evenly.
      roomBytes: (this.settings.memory ?? plan.options.memory * 3) / 8,
      tagOf: (key) => (tags === 0 ? undefined : `tag-${key.charCodeAt(key.length - 1) % tags}`),
      bytes: new Map(),
      ttls: new Map(),
      loads: new Map(),
    }
    this.actions = chooseActions(random, [
      [20, (step) => this.set(step, this.hasFailingLoaders ? shortTtlMs : undefined)],
      [12, this.read],
      [4, (step) => this.peek(step)],
      [2, (step) => this.getMany(step)],
      [12, (step) => this.getOrSet(step)],
      [3, (step) => this.getOrSetMany(step)],
      [7, (step) => this.call(step, 'delete', (cache) => cache.delete(step.key), change)],
      [2, (step) => this.set(step, shortTtlMs)],
      [2, (step) => this.invalidate(step)],
      ...(random() < 0.4 ? [[1, (step: Step) => this.clear(step)] as const] : []),
    ])
  }

  open(client: Client): void {
    this.caches.set(client, client.cluster.cache<Value>(this.context.space, this.settings))
  }

  private call(
    { client, key }: Step,
    name: string,
    act: (cache: Cache<Value>, call: Call) => unknown,
    more: Partial<Request> = { boundMs: readMsMax },
  ): Promise<Call> {
    const { history, space } = this.context
    const cache = this.caches.get(client) as Cache<Value>
    const opening = more.boundMs !== undefined &&
      this.mayBeOpening(client) && { boundMs: more.boundMs + openingMsMax }
    return history.record(client, { space, name, key, ...more, ...opening }, (call) => act(cache, call))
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
    return this.facts.isKept && thread.system.now < readyAt
  }

  private tagsOf(...keys: readonly string[]): { tags?: string[] } {
    const tags = keys.flatMap((key) => this.facts.tagOf(key) ?? [])
    return tags.length === 0 ? {} : { tags }
  }

  private newValue({ key, valueBytes }: Step): Value {
    const { history, plan } = this.context
    const id = history.newId()
    const evicts = plan.habits.includes('evictions') && key.startsWith(keyPrefix)
    const bytes = evicts ? Math.round((overbooking * budgetMin) / Math.max(plan.keys, 12)) : valueBytes
    this.facts.bytes.set(id, bytes)
    return createValue(id, bytes)
  }

  private get hasFailingLoaders(): boolean {
    return this.context.plan.habits.includes('failing-loaders')
  }

  readonly read: Action = (step) => this.call(step, 'get', async (cache) => [idOf(await cache.get(step.key))])

  private peek(step: Step): Promise<Call> {
    return this.call(step, 'peek', (cache) => [idOf(cache.peek(step.key)?.value)])
  }

  private set(step: Step, ttl?: Millis): Promise<Call> {
    const value = this.newValue(step)
    if (ttl !== undefined) this.facts.ttls.set(value.id, ttl + (this.settings.stale ?? 0))
    const options = { ...this.tagsOf(step.key), ...(ttl !== undefined && { ttl }) }
    return this.call(step, 'set', (cache) => cache.set(step.key, value, options), {
      ...change,
      writes: value.id,
    })
  }

  private invalidate(step: Step): Promise<Call> {
    const tag = this.facts.tagOf(step.key) ?? 'unused'
    const how = pick(step.random, ['gone', undefined] as const)
    const request = { ...change, key: tag }
    const name = how === undefined && this.settings.stale !== undefined ? 'markStale' : 'invalidate'
    return this.call(step, name, (cache) => cache.invalidate(tag, how), request)
  }

  private clear(step: Step): Promise<Call> {
    const request = { ...change, key: everyKey }
    return this.call(step, 'clear', (cache) => cache.clear('gone'), request)
  }

  /** A load counts as a write at the moment when its loader starts, which is when it reads the database. */
  private async load(step: Step, caller: Call): Promise<Value> {
    const { random, client } = step
    const ms = pick(random, [0, 5, 50, loaderMsMax]) * random()
    const fails = random() < (this.hasFailingLoaders ? 0.5 : 0.05)
    const value = this.newValue(step)
    const call = await this.call(step, 'load', () => {}, { writes: value.id })
    const load = { caller, returnedAt: Number.POSITIVE_INFINITY, fails }
    this.facts.loads.set(call, load)
    if (ms > 0) await client.thread.sleep(ms)
    load.returnedAt = client.thread.system.now
    if (fails) throw new Error(loaderFailure)
    return value
  }

  private getOrSet(step: Step): Promise<Call> {
    const { key } = step
    const act = async (cache: Cache<Value>, call: Call) => [
      idOf(await cache.getOrSet(key, () => this.load(step, call), this.tagsOf(key))),
    ]
    return this.call(step, 'getOrSet', act, { boundMs: loadMsMax, mayFailWith: [loaderFailure] })
  }

  /** Returns the step's key and up to two others with the same tag. */
  private batchOf({ key, random }: Step): string[] {
    const { tagOf } = this.facts
    const others = [0, 1].map(() => keyName(Math.floor(random() * this.context.plan.keys)))
    return [...new Set([key, ...others.filter((other) => tagOf(other) === tagOf(key))])]
  }

  /** Records one call of a batch once for each of its keys. */
  private batch(
    step: Step,
    name: string,
    act: (cache: Cache<Value>, keys: string[], calls: readonly Call[]) => Promise<(Value | undefined)[]>,
  ): Promise<Call[]> {
    const keys = this.batchOf(step)
    const calls: Call[] = []
    let start: (values: Promise<(Value | undefined)[]>) => void = () => {}
    const values = new Promise<(Value | undefined)[]>((resolve) => {
      start = resolve
    })
    const partOf = (at: number) => async (cache: Cache<Value>, call: Call) => {
      if (calls.push(call) === keys.length) start(act(cache, keys, calls))
      return [idOf((await values)[at])]
    }
    const request = { boundMs: name === 'getMany' ? readMsMax : loadMsMax, mayFailWith: [loaderFailure] }
    return Promise.all(keys.map((key, at) => this.call({ ...step, key }, name, partOf(at), request)))
  }

  private getMany(step: Step): Promise<Call[]> {
    return this.batch(step, 'getMany', (cache, keys) => cache.getMany(keys))
  }

  private getOrSetMany(step: Step): Promise<Call[]> {
    return this.batch(step, 'getOrSetMany', (cache, keys, calls) => {
      const load = (key: string) => this.load({ ...step, key }, calls[keys.indexOf(key)] as Call)
      return cache.getOrSetMany(keys, (missing) => Promise.all(missing.map(load)), this.tagsOf(step.key))
    })
  }

  audit(client: Client, isFirst: boolean): Promise<void> {
    return readAll(this.context, client, isFirst, this.read)
  }

  check(): void {
    checkCache(this.context, this.facts)
  }
}
