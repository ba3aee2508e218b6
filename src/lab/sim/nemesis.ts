// The nemesis injects the faults of a plan. It starts each fault at its time or event (triggers.ts), ends it
// after its duration, and heals everything at the end of the run. It also records the faults that destroyed
// data, because they determine what the checks can require.
//
// To add a fault:
// - Add its kind to `faultKinds` in faults.ts, and a case to `onNetwork`, `onDisk` or `begin` here.
// - If it has a duration, end it with `later`, and make `heal` end it early.
// - If it destroys acknowledged data, record it in `damages`. Also add it to `budgetOfKind` in plan.ts, so
//   that it is not combined with other faults that would destroy the last copy.
// - If a check must be more lenient during the fault, express that in `isCalm`, `isOnlyLate` or
//   `ringIsFixed`.

import { randomBelow, seededRandom } from '../../base/random.js'
import type { Millis, NodeId } from '../../base/units.js'
import { singleAddress, supervisorThread } from '../../core/protocol/address.js'
import { rebalance } from '../../core/ring/planning/rebalance.js'
import type { Store } from '../../storage/store.js'
import { type DiskFaults, FaultyDisk, noDiskFaults } from './disk.js'
import type { FaultKind, SimFault } from './faults.js'
import { evictFlushed } from './flushed-objects.js'
import { threadNetwork } from './network.js'
import type { SimNode } from './node.js'
import type { SimPlan } from './plan.js'
import { Triggers } from './triggers.js'
import type { World } from './world.js'

/** A fault that destroyed data. */
export interface DataLoss {
  readonly at: Millis
  readonly kind: 'process' | 'power' | 'wipe'
}

/**
 * How long ring updates are delayed. It is short enough that no node is suspected, so read and write quorums
 * must still overlap.
 */
const lateMsMax: Millis = 4_000
const lateEveryMs: Millis = 250
const delayingKinds: ReadonlySet<FaultKind> = new Set([
  'ring',
  'tail',
  'clog',
  'reordering',
  'slow-disk',
  'audit',
  'clear',
  'evict',
])

export class Nemesis {
  /** The faults that have destroyed data so far. */
  readonly damages: DataLoss[] = []
  readonly counts = new Map<FaultKind, number>()
  /** False once a fault has moved the wall clock. */
  clockIsTrue = true
  ringIsFixed = true
  private readonly disks = new Map<NodeId, DiskFaults>()
  private diskStarts = 0
  private readonly held: [NodeId, NodeId][] = []
  isOver = false
  /** Called when the whole process has died, including its clients. */
  processDied: () => void = () => {}
  /** Called when a node has lost its data. */
  nodeLost: () => void = () => {}

  constructor(
    private readonly world: World,
    private readonly plan: SimPlan,
  ) {
    const triggers = new Triggers((fault) => world.schedule(0, () => this.begin(fault)))
    world.observers.push(triggers)
    for (const fault of plan.faults)
      world.schedule(fault.at, () => (fault.on === undefined ? this.begin(fault) : triggers.arm(fault)))
  }

  /** Wraps a node's store with the faults of its disk. */
  wrapDisk(node: NodeId, store: Store): FaultyDisk {
    const { world, plan } = this
    const simNode = world.nodes.get(node)
    const startCount = simNode?.startCount
    return new FaultyDisk(store, this.faultsOf(node), {
      random: seededRandom(plan.seed, 30_000 + ++this.diskStarts),
      now: () => world.now(),
      schedule: (delay, run) => world.scheduleFor(node, delay, run),
      isOver: () => simNode?.alive !== true || simNode.startCount !== startCount,
      commitMsMax: plan.commitMsMax,
      pageMs: plan.pageMs,
    })
  }

  faultsOf(node: NodeId): DiskFaults {
    return this.disks.getOrInsertComputed(node, () => noDiskFaults())
  }

  /** True until the first fault. Ring changes and clears do not count as faults. */
  get isCalm(): boolean {
    const { counts } = this
    const changes = (counts.has('ring') ? 1 : 0) + (counts.has('clear') ? 1 : 0)
    return counts.size === changes && this.plan.rare === 0 && !this.isInterrupted
  }

  /** True while faults have only delayed messages and disks, so all nodes are up and all messages arrive. */
  get isOnlyLate(): boolean {
    return !this.isInterrupted && [...this.counts.keys()].every((kind) => delayingKinds.has(kind))
  }

  /** Whether threads may stall in the middle of a turn. */
  private get isInterrupted(): boolean {
    return this.plan.exact !== undefined && this.plan.exact.interruptions > 0
  }

  private begin(fault: SimFault): void {
    if (this.isOver) return
    const { world } = this
    this.counts.set(fault.kind, (this.counts.get(fault.kind) ?? 0) + 1)
    const event = fault.on === undefined ? '' : `, on ${fault.on}`
    world.note(`fault ${fault.index}: ${fault.kind} of node ${fault.node}, ${fault.ms.toFixed(0)} ms${event}`)
    const node = world.nodes.get(fault.node) as SimNode
    if (this.onNetwork(fault) || this.onDisk(fault)) return
    switch (fault.kind) {
      case 'kill':
        if (node.alive) world.kill(fault.node)
        return
      case 'away':
        return this.away(node, fault.ms)
      case 'process':
      case 'power':
        this.damages.push({ at: world.now(), kind: fault.kind })
        world.crashAndRestart(fault.kind, fault.amount)
        return this.processDied()
      case 'wipe':
        return this.wipe(node, fault)
      case 'restore':
        return this.restore(node, fault, Math.min(fault.ms, this.plan.reapAfterMs / 2 || fault.ms))
      case 'rollback':
        // Reaping takes up to four times `reapAfterMs`: the age of the tombstone, the search, and two waits.
        return this.restore(node, fault, 5 * this.plan.reapAfterMs + fault.ms)
      case 'evict':
        return world.threads.betweenTurns(fault.node, () => evictFlushed(node))
      case 'pause':
        return world.pause(fault.node, fault.ms)
      case 'jam':
        return world.jam(fault.node, fault.ms)
      case 'clock':
        this.clockIsTrue = false
        world.wallOffset += (fault.amount - 0.5) * 120_000
        return
      case 'drift':
        this.clockIsTrue = false
        return world.setDrift((fault.amount - 0.5) * 0.001)
      case 'ring':
        return this.changeRing(fault)
      case 'audit':
        return this.audit(fault)
      case 'hold-hints':
        return this.holdHints(fault)
      case 'clear':
        return world.clear()
      default:
    }
  }

  private later(ms: Millis, end: () => void): void {
    this.world.schedule(ms, () => {
      if (!this.isOver) end()
    })
  }

  private onNetwork(fault: SimFault): boolean {
    const { network } = this.world
    const { node, other, ms, amount } = fault
    const set = (change: Partial<typeof network.options>, back: Partial<typeof network.options>) => {
      network.options = { ...network.options, ...change }
      this.later(ms, () => {
        network.options = { ...network.options, ...back }
      })
      return true
    }
    switch (fault.kind) {
      case 'loss':
        return set({ loss: 0.3 * amount }, { loss: 0 })
      case 'duplication':
        return set({ duplication: 0.5 * amount }, { duplication: 0 })
      case 'reordering':
        return set(
          { reordering: true, delayMsMax: this.plan.delayMsMax + 20 * amount },
          { reordering: false, delayMsMax: this.plan.delayMsMax },
        )
      case 'tail':
        return set({ tail: 0.2 * amount, tailMsMax: 5_000 }, { tail: 0 })
      case 'damage':
        return set({ damage: 0.2 * amount }, { damage: 0 })
      case 'clog':
        network.clog(node, other, Math.min(ms, 2_000))
        return true
      case 'cut':
        return this.cut([[node, other]], ms)
      case 'isolate':
        return this.cut(this.linksBetween([node]), ms)
      case 'split':
        return this.cut(this.linksBetween(this.oneSide(fault)), ms)
      default:
        return false
    }
  }

  /** Picks one side of a network partition: a random set of nodes, with or without the clients. */
  private oneSide(fault: SimFault): NodeId[] {
    const random = seededRandom(this.plan.seed, 40_000 + fault.index)
    return [0, ...this.world.nodes.keys()].filter(() => random() < 0.5)
  }

  /** All links between these threads and the others, in both directions. */
  private linksBetween(side: readonly NodeId[]): [NodeId, NodeId][] {
    const links: [NodeId, NodeId][] = []
    for (const a of side) {
      for (const b of [0, ...this.world.nodes.keys()]) if (!side.includes(b)) links.push([a, b], [b, a])
    }
    return links
  }

  private cut(links: readonly (readonly [NodeId, NodeId])[], ms: Millis): boolean {
    const { network } = this.world
    for (const [from, to] of links) network.cutLink(from, to)
    this.later(ms, () => {
      for (const [from, to] of links) network.repairLink(from, to)
    })
    return true
  }

  private onDisk(fault: SimFault): boolean {
    const faults = this.faultsOf(fault.node)
    const until = this.world.now() + fault.ms
    switch (fault.kind) {
      case 'slow-disk':
        faults.slowUntil = until
        faults.slowMs = 300 * fault.amount
        return true
      case 'stalled-disk':
        faults.stalledUntil = Math.min(until, this.world.now() + 5_000)
        return true
      case 'failing-disk':
        faults.failingUntil = until
        return true
      case 'full-disk':
        faults.fullUntil = until
        return true
      case 'rot':
        faults.rottenUntil = until
        return true
      default:
        return false
    }
  }

  /** Kills the node's thread, and restarts it only after `ms`. */
  private away(node: SimNode, ms: Millis): void {
    if (!node.alive) return
    const { world } = this
    const exited = node.exitNotice('away', { failure: false })
    node.die()
    world.threads.resume(node.node)
    world.notifySupervisor(exited)
    this.later(ms, () => world.spawn(node.node))
  }

  /**
   * Destroys all data of one node, or corrupts its redo log. This happens at most once per run, because a
   * second node could hold the last copy of a write. The log is never corrupted if reaping is enabled,
   * because a log with a gap can resurrect a value whose tombstone all nodes have purged.
   */
  private wipe(node: SimNode, { amount }: SimFault): void {
    if (this.damages.length > 0) return
    if (amount < 0.5 && this.plan.reapAfterMs === 0) node.corruptLog(2 * amount)
    else node.wipe()
    this.noteLoss(node, 'wiped')
  }

  /** Copies a node's disk, and replaces the disk with that copy after `ageMs`. */
  private restore(node: SimNode, { amount }: SimFault, ageMs: Millis): void {
    if (this.damages.length > 0) return
    const backup = node.disk.copy()
    this.later(ageMs, () => {
      if (this.damages.length > 0) return
      node.restore(backup, amount < 0.5)
      this.noteLoss(node, 'restored')
    })
  }

  private noteLoss(node: SimNode, reason: string): void {
    const { world } = this
    this.damages.push({ at: world.now(), kind: 'wipe' })
    world.threads.resume(node.node)
    world.notifySupervisor(node.exitNotice(reason, { failure: true }))
    this.nodeLost()
  }

  /** Changes the membership: nodes leave, rejoin, or are replaced by new nodes. */
  private changeRing(fault: SimFault): void {
    const { world } = this
    if (world.ring.change !== undefined) return
    this.ringIsFixed = false
    const here = [...world.nodes.keys()]
    const members = new Set(world.ring.nodes)
    if (members.has(fault.node) && members.size > this.plan.copies && fault.amount < 0.7)
      members.delete(fault.node)
    if (fault.amount > 0.4) members.add(fault.other === 0 ? fault.node : fault.other)
    if (fault.amount > 0.9 && here.length < 8) {
      const fresh = Math.max(...here) + 1
      world.begin(fresh)
      members.add(fresh)
    }
    const next = [...members].sort((a, b) => a - b).map((node) => ({ node, weight: 1, host: '', zone: '' }))
    world.change(rebalance(world.ring.owners, next, world.replicaCount))
    this.delayRingUpdates(fault)
  }

  /** Makes some nodes learn of new rings later than others during a ring change. */
  private delayRingUpdates({ index, amount }: SimFault): void {
    const { world, plan } = this
    if (amount % 0.1 < 0.04) return
    const random = seededRandom(plan.seed, 40_000 + index)
    for (let at = 0; at < lateMsMax; at += lateEveryMs) {
      const node = 1 + randomBelow(random, plan.nodes)
      const ms = random() * 200
      this.later(at, () => world.network.clog(supervisorThread, node, ms))
    }
  }

  private audit({ node, other, amount }: SimFault): void {
    const partition = (node * 7 + other) % this.plan.partitions
    this.world.client.audit(partition, { repairs: amount < 0.5, deep: amount > 0.3 })
  }

  private holdHints({ node, other, ms }: SimFault): void {
    this.pauseHints(node, other, true)
    this.held.push([node, other])
    this.later(ms, () => this.pauseHints(node, other, false))
  }

  /** Pauses or resumes the delivery of a node's hints to one owner, as an operator would. */
  private pauseHints(node: NodeId, owner: NodeId, paused: boolean): void {
    const to = singleAddress('hinted-handoff', node)
    const from = singleAddress('machine', supervisorThread)
    const message = { type: 'pause-hints', owner, paused } as const
    this.world.client.sendTo({ to, from, request: 0, deadline: 0, message })
  }

  /** Ends all faults, and starts every node that is down. */
  heal(): void {
    this.isOver = true
    const { world } = this
    world.note('all faults are over')
    world.network.healAll()
    const { losesRings, gathers } = world.network.options
    world.network.options = { ...threadNetwork, losesRings, gathers, delayMsMax: this.plan.delayMsMax }
    for (const node of world.nodes.keys()) world.jam(node, 0)
    for (const [node, owner] of this.held) this.pauseHints(node, owner, false)
    for (const faults of this.disks.values()) Object.assign(faults, noDiskFaults())
    for (const node of world.nodes.values()) if (!node.alive) world.spawn(node.node)
  }
}
