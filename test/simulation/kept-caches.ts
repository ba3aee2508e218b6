// One seed of the simulation of kept caches (`npm run sim -- --kept-caches`). A cache is written far beyond
// its disk budget, while nodes are killed, the process crashes, the power fails and the ring changes.
//
// It checks that no replaced or deleted value returns, that a cache without a budget loses nothing, that the
// nodes' counts are exact, and that the cache ends within its budget.

import { cacheBucketPrefix } from '../../dist/base/internal-key.js'
import { type Random, randomBelow, seededRandom } from '../../dist/base/random.js'
import type { Millis, NodeId } from '../../dist/base/units.js'
import { rebalance } from '../../dist/core/ring/planning/rebalance.js'
import { describeThrown } from '../../dist/lab/sim/checks.js'
import { type SimRequest, textsOf } from '../../dist/lab/sim/client.js'
import { FaultyDisk, noDiskFaults } from '../../dist/lab/sim/disk.js'
import type { SimNode } from '../../dist/lab/sim/node.js'
import { World } from '../../dist/lab/sim/world.js'
import { cacheSizesRow } from '../../dist/storage/meta.js'
import type { Store } from '../../dist/storage/store.js'
import { cacheBytesOf, hasNoLeftovers, SimCacheDisks, wrongCacheSize } from './cache-disks.js'
import type { DamageOptions } from './damage/run-damage.js'

const limited = `${cacheBucketPrefix}pages`
/** Its rows directly follow those of the other cache. */
const unlimited = `${cacheBucketPrefix}pages2`
const keys = 64
const valueBytesMax = 2_000
const budgetBytes = 24_000
const bursts = 40
const burstSize = 16
const settleSecondsMax = 300
const single = { n: 1, conflicts: 'last-write-wins', timeoutMs: 2_000 } as const

/** The history of a key. Each value starts with its version, and a key has one request at a time. */
interface Entry {
  readonly bucket: string
  readonly key: string
  version: number
  /** The version of the last `set` or `delete` that was acknowledged. */
  floor: number
  /** The writes whose outcome is unknown, and which may thus take effect late. */
  readonly unknown: Set<number>
  request?: SimRequest
}

export function runKeptCaches(seed: number, options: DamageOptions = {}) {
  const run = new KeptCaches(seed, options)
  try {
    for (let burst = 0; burst < bursts && run.violations.length === 0; burst++) run.runBurst()
    run.finish()
  } catch (error) {
    run.report('an invariant is broken', describeThrown(error))
  }
  const { world, violations, outcomes, faults, disks } = run
  return { violations, outcomes, faults: faults.set('eviction', disks.reclaims), ...world.summary }
}

class KeptCaches {
  readonly world: World
  readonly disks = new SimCacheDisks()
  readonly violations: { readonly check: string; readonly text: string; readonly at: Millis }[] = []
  readonly outcomes = { written: 0, hits: 0, misses: 0 }
  readonly faults = new Map<string, number>()
  private readonly random: Random
  private readonly entries: readonly Entry[] = Array.from({ length: keys }, (_, at) => ({
    bucket: at % 8 === 0 ? unlimited : limited,
    key: `key-${at}`,
    version: 0,
    floor: 0,
    unknown: new Set(),
  }))

  constructor(seed: number, options: DamageOptions) {
    this.random = seededRandom(seed, 960)
    const nodes = options.nodes ?? 2 + randomBelow(this.random, 3)
    this.disks.budgets.set(limited, budgetBytes)
    this.world = new World({
      seed,
      nodes,
      n: Math.min(nodes, options.copies ?? 1 + randomBelow(this.random, 3)),
      partitions: 8,
      memoryBytes: 512 * 1024,
      antiEntropyEveryMs: 10_000,
      warms: this.random() < 0.5,
      transcript: options.trace ? 'lines' : 'digest',
      wrapStore: (node, store) => this.withSlowPages(node, store),
      cacheDisk: (node) => this.disks.portsOf(this.world, this.world.nodes.get(node) as SimNode),
    })
    this.world.start()
  }

  /** Slow pages let writes and faults happen in the middle of a sweep. */
  private withSlowPages(node: NodeId, store: Store): Store {
    const { world, random } = this
    const disk = world.nodes.get(node)?.disk
    return new FaultyDisk(store, noDiskFaults(), {
      random,
      now: () => world.now(),
      schedule: (delay, run) => world.scheduleFor(node, delay, run),
      isOver: () => world.nodes.get(node)?.disk !== disk,
      commitMsMax: 0,
      pageMs: 50 * random(),
    })
  }

  runBurst(): void {
    const { world, random } = this
    const faultAt = randomBelow(random, burstSize)
    for (let at = 0; at < burstSize; at++) {
      const entry = this.entries[randomBelow(random, keys)] as Entry
      if (isOpen(entry)) continue
      if (random() < 0.25) this.read(entry)
      else this.write(entry)
      world.pass(random())
      if (at === faultAt) this.injectFault()
    }
    this.checkCounts()
    // Leftovers are swept ten seconds after a ring change or a restart.
    world.pass(random() < 0.2 ? 12_000 : 500 * random() ** 2)
  }

  private injectFault(): void {
    const { world, random } = this
    const node = world.nodes.get(1 + randomBelow(random, world.nodes.size)) as SimNode
    if (this.happens('process', 0.1)) this.crash('process')
    else if (this.happens('power', 0.1)) this.crash('power')
    else if (node.dispatcher !== undefined && this.happens('kill', 0.1)) world.kill(node.node)
    else if (world.whole && world.ring.change === undefined && this.happens('ring', 0.07))
      this.changeRing(node.node)
  }

  private crash(kind: 'process' | 'power'): void {
    const { world } = this
    world.crashAndRestart(kind, this.random())
    // The store then looks as if an earlier release had written it.
    if (this.happens('lost sizes', 0.3))
      for (const { disk } of world.nodes.values())
        disk.commit([{ row: cacheSizesRow(limited), value: undefined }], 'disk', () => {})
    world.runUntil(() => [...world.nodes.values()].every(({ dispatcher }) => dispatcher !== undefined))
  }

  /** The node leaves or rejoins. If the ring cannot spare it, a new node joins. */
  private changeRing(node: NodeId): void {
    const { world } = this
    const members = new Set(world.ring.nodes)
    if (!members.has(node)) members.add(node)
    else if (members.size > world.replicaCount) members.delete(node)
    else {
      world.add(world.nodes.size + 1)
      members.add(world.nodes.size)
    }
    const next = [...members]
      .sort((a, b) => a - b)
      .map((each) => ({ node: each, weight: 1, host: '', zone: '' }))
    world.change(rebalance(world.ring.owners, next, world.replicaCount))
  }

  /** Sends a `set`, a `delete` or a load, which does not wait for the disk. */
  private write(entry: Entry): void {
    const { bucket, key } = entry
    const kind = bucket === limited ? this.random() : 1
    const change = kind < 0.15 ? 'delete' : 'value'
    const dw = change === 'value' && kind < 0.4 ? 0 : 1
    const version = ++entry.version
    const value = change === 'delete' ? '' : `${version}`.padEnd(randomBelow(this.random, valueBytesMax))
    entry.unknown.add(version)
    entry.request = this.world.client.put(key, value, { ...single, bucket, change, w: 1, pw: 1, dw })
    entry.request.onResponse = ({ type }) => {
      if (type !== 'put-answered') return
      this.outcomes.written++
      entry.unknown.delete(version)
      if (dw > 0) entry.floor = version
    }
  }

  private read(entry: Entry): void {
    const { bucket, key } = entry
    entry.request = this.world.client.get(key, { ...single, bucket, r: 1, pr: 1 })
    entry.request.onResponse = (response) => {
      if (response.type !== 'get-answered') return
      const [version] = textsOf(response.object).map(Number)
      this.outcomes[version === undefined ? 'misses' : 'hits']++
      if (version === undefined) {
        if (bucket === unlimited && entry.floor > 0) this.report('an acknowledged write is lost', key)
      } else if (version < entry.floor && !entry.unknown.has(version))
        this.report('a replaced value is back', `${key} has version ${version} after ${entry.floor}`)
    }
  }

  finish(): void {
    const { world } = this
    this.settle()
    this.crash('power')
    this.settle()
    for (const entry of this.entries) this.read(entry)
    world.runUntil(() => !this.entries.some(isOpen))
    for (const { key, request } of this.entries)
      if (request?.response?.type !== 'get-answered') this.report('a read fails', key)
  }

  /** Waits until the nodes may evict, and checks that they do. */
  private settle(): void {
    const { world } = this
    const isSettled = () =>
      world.whole && world.ring.change === undefined && hasNoLeftovers(world, world.ring)
    for (let second = 0; second < settleSecondsMax && !isSettled(); second++) world.pass(1_000)
    if (!isSettled())
      this.report('the cluster is not whole', 'a node is down, or a ring change has not ended')
    world.pass(single.timeoutMs)
    this.checkCounts()
    for (const node of world.nodes.values()) {
      const bytes = cacheBytesOf(node, limited)
      if (bytes > budgetBytes / world.ring.nodes.length)
        this.report('a cache exceeds its budget', `node ${node.node} has ${bytes} bytes`)
    }
  }

  private checkCounts(): void {
    for (const node of this.world.nodes.values()) {
      const wrong = wrongCacheSize(node, limited) ?? wrongCacheSize(node, unlimited)
      if (wrong !== undefined) this.report('the size of a cache is wrong', wrong)
    }
  }

  private happens(fault: string, probability: number): boolean {
    if (this.random() >= probability) return false
    this.faults.set(fault, (this.faults.get(fault) ?? 0) + 1)
    return true
  }

  report(check: string, text: string): void {
    this.violations.push({ check, text, at: this.world.now() })
  }
}

function isOpen({ request }: Entry): boolean {
  return request !== undefined && request.response === undefined && !request.forgotten
}
