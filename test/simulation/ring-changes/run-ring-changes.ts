// One seed of the simulation of ring changes (`npm run sim -- --ring-changes`). Nodes join, leave and are
// replaced, several at a time, while buckets are created or change their n and durability, and while nodes
// and the whole process crash.
//
// It checks every read (write-once.ts, cache-clients.ts), and that in the end every key is on exactly its
// first n nodes.

import { cacheBucketPrefix } from '../../../dist/base/internal-key.js'
import { type Random, randomBelow, seededRandom } from '../../../dist/base/random.js'
import type { Millis, NodeId } from '../../../dist/base/units.js'
import type { Given } from '../../../dist/client/catalog/given-properties.js'
import { rebalance } from '../../../dist/core/ring/planning/rebalance.js'
import type { CheckName } from '../../../dist/lab/sim/check-name.js'
import { World } from '../../../dist/lab/sim/world.js'
import type { DamageOptions } from '../damage/run-damage.js'
import { WaitingTimeline } from '../hosts/waiting-timeline.js'
import { CacheClients } from './cache-clients.js'
import { SimCatalog } from './catalog.js'
import { WriteOnce } from './write-once.js'

const rounds = 3
const partitions = 8
const membersMax = 6
const nMax = 5
/** The mean time between two operations. */
const operationMs: Millis = 4
const settleMsMax: Millis = 300_000
const tunableBuckets = ['carts', 'users', 'sessions']

interface RingChangeOptions extends DamageOptions {
  /** Resolves when all pending microtasks have run. */
  readonly settle: () => Promise<void>
}

export async function runRingChanges(seed: number, options: RingChangeOptions) {
  const run = new RingChanges(seed, options)
  const { world, violations, faults, clients } = run
  try {
    for (let round = 0; round < rounds && violations.length === 0; round++) await run.runRound()
    if (violations.length === 0) await run.end()
  } catch (error) {
    run.fail('an invariant is broken', String((error as Error).stack))
  }
  return { violations, outcomes: { ...clients.outcomes, ...run.cache.outcomes }, faults, ...world.summary }
}

class RingChanges {
  readonly world: World
  readonly clients: WriteOnce
  readonly cache: CacheClients
  readonly violations: { readonly check: CheckName; readonly text: string; readonly at: Millis }[] = []
  readonly faults = new Map<string, number>()
  private readonly random: Random
  private readonly catalog: SimCatalog
  private readonly hasCrashes: boolean

  constructor(seed: number, { nodes, copies, trace, settle }: RingChangeOptions) {
    this.random = seededRandom(seed, 960)
    const n = Math.min(copies ?? this.pick([1, 1, 2, 3]), nodes ?? partitions, partitions)
    const timeline = new WaitingTimeline(settle)
    this.world = new World({
      seed,
      n,
      nodes: nodes ?? this.between(n, Math.max(n, nMax)),
      partitions,
      timeline,
      // Slow messages leave time for requests between the steps of a transfer.
      network: { delayMsMax: this.pick([0.1, 3, 10]) },
      hasFront: true,
      antiEntropyEveryMs: 1_000,
      reapAfterMs: 20_000,
      transcript: trace ? 'lines' : 'digest',
    }).start()
    this.hasCrashes = this.random() < 0.7
    this.catalog = new SimCatalog(this.world, timeline)
    this.clients = new WriteOnce(this.catalog, this.random, (check, text) => this.fail(check, text))
    this.cache = new CacheClients(this.world, seededRandom(seed, 961), this.hasCrashes, (check, text) =>
      this.fail(check, text),
    )
    // A write that races with a takeover reaches the receiver only if the source forwards it.
    this.world.observers.push({
      sent: ({ message, to }) => {
        if (message.type === 'take-over') this.world.schedule(0, () => this.clients.addSibling(to.partition))
      },
    })
    this.setBucket(`${cacheBucketPrefix}pages`, {})
    this.setBucket('carts', this.drawProperties(this.pick([n, this.drawN()]), 'disk'))
    this.setBucket('users', { conflicts: 'last-write-wins', ...this.drawProperties(n, 'disk') })
    this.setBucket('sessions', { conflicts: 'last-write-wins', ...this.drawProperties(n, 'memory') })
  }

  /** Runs one ring change, with other events just before it, during it, and before its cleanup. */
  async runRound(): Promise<void> {
    const { world, catalog, random } = this
    await this.work(200)
    // A ring change starts with the positions that the buckets need, so low values of n are the hard case.
    if (random() < 0.5) for (const name of tunableBuckets) this.changeBucket(name, this.pick([1, 1, 2]))
    else this.disturb()
    if (random() < 0.8) await this.until('the copy', () => catalog.partitionsToCopy === 0, 5)
    await this.changeRing()
    if (random() < 0.5) this.disturb()
    for (let burst = 0; burst < 6 && world.ring.change !== undefined; burst++) {
      await this.until('a transfer', () => this.isTransferring() || world.ring.change === undefined, 10)
      await this.work(150 * random())
      this.disturb()
    }
    await this.until('the ring change', () => world.ring.change === undefined, 20)
    await this.work(100)
    this.disturb()
    await catalog.timeline.pass(this.pick([100, 2_000, 9_900, 15_000]))
    if (catalog.isSettled && this.happens('evicted tombstones', 0.5)) this.clients.evictTombstones()
  }

  async end(): Promise<void> {
    const { catalog, clients, world } = this
    await this.until('the copy', () => catalog.isSettled && catalog.partitionsToCopy === 0, 100)
    // The placement comes first, because reads would repair it.
    await this.waitFor(() => clients.misplacedKey() === undefined, 12_000)
    const misplaced = clients.misplacedKey()
    if (misplaced !== undefined) this.fail('replicas differ', misplaced)
    await this.until('the requests', () => world.client.unanswered === 0, 10)
    const { failedReads } = clients.outcomes
    clients.readAll()
    await this.until('the reads', () => world.client.unanswered === 0, 10)
    if (clients.outcomes.failedReads > failedReads) this.fail('the cluster is not whole', 'a read fails')
  }

  fail(check: CheckName, text: string): void {
    this.violations.push({ check, text, at: this.world.now() })
  }

  private async work(ms: Millis): Promise<void> {
    for (let left = ms / operationMs; left > 0; left--)
      this.world.schedule(ms * this.random(), () => {
        this.clients.act()
        this.cache.act()
      })
    await this.catalog.timeline.pass(ms)
  }

  private disturb(): void {
    const { world, catalog } = this
    const n = this.drawN()
    if (this.random() < 0.4) this.changeBucket(this.pick(tunableBuckets), n)
    else if (this.happens('new exact bucket', 0.1))
      this.setBucket(`stock${catalog.buckets.names().length}`, {
        exact: true,
        ...this.drawProperties(n, 'disk'),
      })
    if (!this.hasCrashes || !world.whole) return
    if (this.happens('kill', 0.2)) world.kill(this.pick([...world.nodes.keys()]))
    else if (this.happens('power', 0.08)) {
      catalog.crash()
      this.clients.powerFailed()
    }
  }

  private changeBucket(name: string, wanted: number): void {
    const { n: before, durability } = this.catalog.buckets.get(name)
    const n = Math.min(wanted, this.members().length)
    if (n !== before) this.happens(n > before ? 'higher n' : 'lower n', 1)
    const isInMemory = (durability === 'memory') !== this.happens('other durability', 0.15)
    this.catalog.copyDelayMs = this.pick([0, 20])
    this.setBucket(name, this.drawProperties(n, isInMemory ? 'memory' : 'disk'))
  }

  private drawN(): number {
    return this.between(1, Math.min(nMax, this.members().length))
  }

  private drawProperties(n: number, durability: 'memory' | 'disk'): Given {
    const w = this.between((n >> 1) + 1, n)
    return { n, r: n - w + 1, w, dw: durability === 'memory' ? 0 : w, durability }
  }

  private setBucket(name: string, given: Given): void {
    this.world.note(`bucket ${name} gets ${JSON.stringify(given)}`)
    this.catalog.setBucket(name, given)
  }

  private async changeRing(): Promise<void> {
    const { world } = this
    const members = this.members()
    const fewest = world.replicasMax()
    const change = this.between(fewest, Math.max(fewest, membersMax)) - members.length
    const replaced = Math.min(members.length, members.length + change, this.between(change ? 0 : 1, 3))
    for (let left = replaced + Math.max(0, -change); left > 0; left--)
      members.splice(randomBelow(this.random, members.length), 1)
    for (let left = replaced + Math.max(0, change); left > 0; left--) {
      members.push(world.nodes.size + 1)
      world.begin(world.nodes.size + 1)
    }
    this.happens(change === 0 ? 'replace' : change > 0 ? 'join' : 'leave', 1)
    await this.until('the start of the nodes', () => world.whole, 5)
    const next = members.map((node) => ({ node, weight: 1, host: '', zone: '' }))
    // These writes are still in the front when the change begins.
    for (let left = 20; left > 0; left--) this.cache.act()
    world.change(rebalance(world.ring.owners, next, fewest))
    await this.catalog.timeline.pass(10)
  }

  /** The nodes that remain after the current ring change. */
  private members(): NodeId[] {
    const { ring } = this.world
    return [...new Set((ring.change ?? ring).owners)]
  }

  private isTransferring(): boolean {
    return this.world.transfers.some(({ stage }) => stage === 'running')
  }

  private async waitFor(isDone: () => boolean, everyMs: Millis): Promise<void> {
    const end = this.world.now() + settleMsMax
    while (!isDone() && this.world.now() < end) await this.catalog.timeline.pass(everyMs)
  }

  private async until(what: string, isDone: () => boolean, everyMs: Millis): Promise<void> {
    await this.waitFor(() => isDone() || this.violations.length > 0, everyMs)
    if (!isDone() && this.violations.length === 0)
      this.fail('the cluster is not whole', `the wait for ${what} does not end`)
  }

  private happens(fault: string, probability: number): boolean {
    if (this.random() >= probability) return false
    this.faults.set(fault, (this.faults.get(fault) ?? 0) + 1)
    return true
  }

  private between(min: number, max: number): number {
    return min + randomBelow(this.random, max - min + 1)
  }

  private pick<T>(choices: readonly T[]): T {
    return choices[randomBelow(this.random, choices.length)] as T
  }
}
