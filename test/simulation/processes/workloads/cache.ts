// Calls a cache: reads, loads, writes, tags and clears, with values of all sizes. A wide seed adds the rest
// of the API, and may give the cache a tier. The actions are in cache/, and cache-checks.ts has the
// guarantees.

import type { Random } from '../../../../dist/base/random.js'
import type { Millis } from '../../../../dist/base/units.js'
import type { Client } from '../history.js'
import { pick } from '../plan.js'
import { Changes } from './cache/changes.js'
import { type CacheFacts, createFacts } from './cache/facts.js'
import { featuresOf, streamsOf } from './cache/features.js'
import { KeyLayout } from './cache/key-layout.js'
import { Reads } from './cache/reads.js'
import { budgetMin, Recorder } from './cache/recorder.js'
import { SimulatedTier } from './cache/simulated-tier.js'
import { flushMsMax } from './cache/tier-checks.js'
import { checkCache } from './cache-checks.js'
import {
  type Action,
  chooseActions,
  isOpen,
  keyName,
  readAll,
  type Step,
  type Workload,
  type WorkloadContext,
} from './workload.js'

const shortTtlMs: Millis = 200
const staleMs: Millis = 2_000

type Table = readonly (readonly [weight: number, Action])[]

export class CacheWorkload implements Workload {
  readonly settings: object
  readonly actions: readonly Action[]
  readonly read: Action
  private readonly facts: CacheFacts
  private readonly recorder: Recorder
  private readonly reads: Reads
  private readonly changes: Changes

  constructor(
    private readonly context: WorkloadContext,
    keep: 'process' | 'restart',
  ) {
    const { random, plan, history, space } = context
    const features = featuresOf(plan, keep === 'restart')
    const streams = streamsOf(plan.seed, keep === 'restart')
    const settings: CacheFacts['settings'] = {
      ...(keep === 'restart' && { keep }),
      ...pick(random, [{}, {}, {}, { memory: 2 ** 20 }, { memory: 8 * 2 ** 20 }]),
      ...((plan.habits.includes('evictions') || features.hasOversized) && { memory: budgetMin }),
      ...(random() < 0.15 && { values: 'shared' }),
      ...(plan.seed % 5 === 2 && { stale: staleMs }),
      ...features.options,
    }
    this.settings = { ...settings, ...features, options: undefined }
    this.facts = createFacts({
      settings,
      layout: new KeyLayout(pick(random, [0, 1, 3]), features),
      // Each node has a share of the budget, and keys are not spread evenly.
      roomBytes: (settings.memory ?? plan.options.memory * 3) / 8,
      tier: features.tier && new SimulatedTier(features.tier, history, space, streams.tier),
    })
    this.recorder = new Recorder(context, features, this.facts)
    this.reads = new Reads(this.recorder)
    this.changes = new Changes(this.recorder)
    this.read = this.withOwnKey((step) => this.reads.get(step))
    const choose = (from: Random, table: Table) =>
      chooseActions(
        from,
        table.map(([weight, action]) => [weight, this.withOwnKey(action)]),
      )
    this.actions = [
      ...choose(random, this.commonActions(random)),
      ...(plan.isWide ? choose(streams.actions, this.wideActions()) : []),
    ]
  }

  private withOwnKey(action: Action): Action {
    return (step) => action({ ...step, key: this.facts.layout.keyFor(step.key, step.client) })
  }

  private commonActions(random: Random): Table {
    const { reads, changes } = this
    const ttl = this.context.plan.habits.includes('failing-loaders') ? shortTtlMs : undefined
    const clear = this.observed((step) => changes.clear(step, 'gone'))
    return [
      [20, this.observed((step) => changes.set(step, ttl))],
      [12, (step) => reads.get(step)],
      [4, (step) => reads.peek(step)],
      [2, (step) => reads.getMany(step)],
      [12, (step) => reads.getOrSet(step)],
      [3, (step) => reads.getOrSetMany(step)],
      [7, this.observed((step) => changes.delete(step))],
      [2, this.observed((step) => changes.set(step, shortTtlMs))],
      [2, this.observed((step) => changes.invalidate(step))],
      ...(random() < 0.4 ? [[1, clear] as const] : []),
    ]
  }

  private wideActions(): Table {
    const { reads, changes } = this
    const { tier } = this.facts
    const variants = ['reload', 'bypass', 'aborted', 'explained', 'tagged', 'unstored'] as const
    return [
      [4, (step) => this.changeSeveralTimes(step)],
      [4, (step) => reads.getOrSetEverywhere(step)],
      [2, (step) => reads.has(step)],
      [1, (step) => reads.stats(step)],
      [1, this.observed((step) => changes.clear(step, 'stale'))],
      ...variants.map((variant) => [1, (step: Step) => reads.getOrSet(step, variant)] as const),
      ...(tier?.profile.isWatched ? [[3, (step: Step) => changes.changeElsewhere(step, tier)] as const] : []),
    ]
  }

  /** With a tier, the other host reads the key as soon as the change has ended. */
  private observed(change: Action): Action {
    if (this.facts.tier === undefined) return change
    return (step) => change(step).then(() => this.reads.readTier(step))
  }

  /** Makes a few changes without awaiting each one, as a request that updates related entries does. */
  private async changeSeveralTimes(step: Step): Promise<void> {
    const { reads, changes, facts } = this
    const { random, client, key } = step
    // The keys of a burst are many enough.
    if (facts.layout.numberOf(key) === undefined) return void (await changes.set(step))
    const neighbor = facts.layout.keyFor(keyName(Math.floor(random() * this.context.plan.keys)), client)
    const choices = [
      () => changes.set(step),
      () => changes.set(step),
      () => changes.set({ ...step, key: neighbor }),
      () => changes.delete(step),
      () => changes.invalidate(step),
    ]
    await Promise.all(Array.from({ length: pick(random, [2, 3, 4]) }, () => pick(random, choices)()))
    if (isOpen(client)) await Promise.all([reads.readTier(step), reads.get(step)])
  }

  open(client: Client): void {
    this.recorder.open(client)
  }

  async audit(client: Client, isFirst: boolean): Promise<void> {
    const { context, facts } = this
    const { plan, random } = context
    if (facts.tier?.profile.behindMs !== undefined) await client.thread.sleep(flushMsMax(facts.tier))
    await readAll(context, client, isFirst, this.read)
    if (plan.isWide)
      await this.withOwnKey((step) => this.reads.stats(step))({
        client,
        key: keyName(0),
        random,
        valueBytes: 0,
      })
  }

  check(): void {
    checkCache(this.context, this.facts)
  }
}
