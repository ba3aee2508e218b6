// One seed of the damage simulation (`npm run sim -- --damage`). It ages some data, damages any subset of the
// stores at once, and lets the cluster repair itself while clients read, the power fails, and more damage
// follows. A run ends fully recovered or with a stated loss. Anything else is a violation (survivors.ts).

import { type Random, randomBelow, seededRandom, shuffled } from '../../../dist/base/random.js'
import type { Millis, Partition } from '../../../dist/base/units.js'
import { internalKey, type SimRequest } from '../../../dist/lab/sim/client.js'
import type { SimNode } from '../../../dist/lab/sim/node.js'
import { World } from '../../../dist/lab/sim/world.js'
import type { MemoryStore } from '../../../dist/storage/memory-store.js'
import { AgedData } from './aged-data.js'
import { type DamageKind, damageKinds } from './inflict.js'
import { Survivors } from './survivors.js'

export interface DamageOptions {
  readonly nodes?: number | undefined
  readonly copies?: number | undefined
  readonly trace?: boolean
}

const repairMsMax: Millis = 300_000
const interruptionsMax = 8

export function runDamage(seed: number, options: DamageOptions = {}) {
  const run = new DamageRun(seed, options)
  const { world, oracle, faults } = run
  run.damageStores()
  run.disturbRepair()
  run.finishRepair()
  run.checkAllKeys()
  run.damageAgain()
  const { violations } = oracle
  const isStated = world.repairs.ledger.record.losses.length > 0
  const outcomes = {
    'fully recovered': Number(violations.length === 0 && !isStated),
    'stated loss': Number(violations.length === 0 && isStated),
    'silent loss': Number(violations.some(({ check }) => check === 'a loss is silent')),
    'several stores corrupted': Number(oracle.damagedNodes.size > 1),
  }
  return { violations, outcomes, faults, ...world.summary }
}

class DamageRun {
  readonly world: World
  readonly oracle: Survivors
  readonly faults = new Map<string, number>()
  private readonly data: AgedData
  private readonly random: Random
  private readonly nodes: readonly SimNode[]
  private readonly partitions: readonly Partition[]

  constructor(seed: number, options: DamageOptions) {
    this.random = seededRandom(seed, 900)
    const nodes = options.nodes ?? this.pick([1, 2, 3, 3, 3, 3, 3, 4, 5])
    this.world = new World({
      seed,
      nodes,
      n: Math.min(nodes, options.copies ?? this.pick([1, 2, 3, 3, 3, 3, 3, 3])),
      partitions: nodes > 3 ? 8 : this.pick([1, 4]),
      reapAfterMs: 2_000,
      antiEntropyEveryMs: 1_000,
      warms: this.random() < 0.3,
      transcript: options.trace ? 'lines' : 'digest',
    }).start()
    const { world } = this
    world.repairs.buckets = [{ prefix: internalKey(''), n: world.replicaCount }]
    this.nodes = [...world.nodes.values()]
    this.partitions = Array.from({ length: world.ring.partitions }, (_, partition) => partition)
    this.data = new AgedData(world, this.random)
    this.data.fill()
    this.oracle = new Survivors(world, this.data)
  }

  private pick<T>(choices: readonly T[]): T {
    return choices[randomBelow(this.random, choices.length)] as T
  }

  private count(fault: string): void {
    this.faults.set(fault, (this.faults.get(fault) ?? 0) + 1)
  }

  damageStores(): void {
    this.world.crashAndRestart('process', 0)
    const count = this.pick([1, 2, 2, 3, 3, 3, this.nodes.length])
    const kinds = Object.keys(damageKinds) as DamageKind[]
    for (const node of shuffled(this.nodes, this.random).slice(0, count))
      this.inflict(node, this.random() < 0.35 ? 'flipped bits' : this.pick(kinds))
  }

  private inflict(node: SimNode, kind: DamageKind): void {
    this.world.note(`node ${node.node} is corrupt: ${kind}`)
    const backup = this.pick(this.data.backups).get(node.node) as MemoryStore
    damageKinds[kind]({ node, backup, random: this.random })
    this.count(kind)
    this.oracle.damagedNodes.add(node.node)
    this.oracle.takeStock()
  }

  disturbRepair(): void {
    const { world, random } = this
    for (let left = randomBelow(random, interruptionsMax); left >= 0; left--) {
      // The nodes start after 5 ms, and have copied their rows a few milliseconds later.
      world.pass(5 + 1_000 * random() ** 6)
      if (random() < 0.6) this.readEarly()
      const node = this.pick(this.nodes)
      const fault = this.pick(['power', 'process', 'kill'] as const)
      if (fault !== 'kill') world.crashAndRestart(fault, random())
      else if (node.alive) world.kill(node.node)
      this.count(fault)
      if (fault !== 'kill' && random() < 0.1) this.inflict(node, this.pick(['flipped bits', 'missing log']))
    }
  }

  private readEarly(): void {
    const { data, oracle, random } = this
    for (const key of data.expected.keys())
      if (random() < 0.3) data.get(key).onResponse = (response) => oracle.checkEarlyGet(key, response)
    this.list(this.pick(this.partitions))
    this.world.pass(300 * random())
  }

  private list(partition: Partition): SimRequest {
    const { client, replicaCount } = this.world
    const page = { partition, prefix: internalKey(''), after: '', limit: 1_000, begunAt: this.world.now() }
    const request = client.scan({ ...page, conflicts: 'siblings', r: (replicaCount >> 1) + 1 })
    request.onResponse = (response) => this.oracle.checkListing(partition, response)
    return request
  }

  /** Reads all keys until that reveals no more damage. */
  finishRepair(): void {
    const { world, data } = this
    for (let known = -1; known < world.repairs.setAside.size || !world.repairs.isIdle;) {
      if (!world.runUntil(() => world.repairs.isIdle && world.whole, repairMsMax))
        return this.oracle.report('the repair does not finish', 'a node has not caught up')
      known = world.repairs.setAside.size
      world.pass(1_000)
      data.responsesTo(this.partitions.map((partition) => this.list(partition)))
      this.readAll((key, response) => this.oracle.checkEarlyGet(key, response))
    }
  }

  /** In some runs, the repaired stores get bad blocks, so that a drained store may hold the last copy. */
  damageAgain(): void {
    if (this.random() >= 0.3 || this.oracle.violations.length > 0) return
    this.world.crashAndRestart('process', 0)
    for (const node of this.nodes) this.inflict(node, this.pick(['flipped bits', 'missing table']))
    this.disturbRepair()
    this.finishRepair()
    this.checkAllKeys()
  }

  checkAllKeys(): void {
    this.readAll((key, response) => this.oracle.checkGet(key, response))
  }

  private readAll(check: Survivors['checkGet']): void {
    const keys = [...this.data.expected.keys()]
    const responses = this.data.responsesTo(keys.map((key) => this.data.get(key)))
    for (const [at, key] of keys.entries()) check(key, responses[at])
  }
}
