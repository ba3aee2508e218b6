// Keeps the record of corrupt stores for the whole cluster, on threads and in the simulator. It sees the gaps
// of all nodes, so it can tell when no replica is left to vouch for a range (docs/internals/repair.md).
//
// Invariants: a change takes effect only once it is stored. A gap is recorded together with the loss that it
// causes. No gap ends while any node has yet to read its sources.

import type { Millis, NodeId } from '../../base/units.js'
import type { Ring } from '../../core/ring/ring.js'
import type { DamageRecord, Loss, Repair, RepairSource } from '../../storage/damage-record.js'
import { purgedUntilOf } from '../../storage/meta.js'
import { everyRow, includesAll } from '../../storage/row-ranges.js'
import { unionOf } from '../../storage/salvage/gaps.js'
import { uncoveredRows } from './coverage.js'
import { LostKeys } from './lost-keys.js'
import type { Survey } from './survey.js'

/** A bucket whose keys are expected to survive a restart. */
export interface DurableBucket {
  readonly prefix: string
  readonly n: number
}

export interface LedgerPorts {
  readonly ring: () => Ring
  readonly buckets: () => readonly DurableBucket[]
  /** Needed only for stores that an earlier release wrote. */
  readonly reapAfterMs?: Millis
  /** Stores the record durably, or throws. */
  readonly write: (record: DamageRecord) => void
}

export interface Damage extends Survey {
  readonly node: NodeId
  /** The name that the store will get when it is set aside, or undefined if it is missing. */
  readonly source: string | undefined
}

export class RepairLedger {
  constructor(
    public record: DamageRecord,
    private readonly ports: LedgerPorts,
  ) {}

  repairOf(node: NodeId): Repair | undefined {
    return this.record.repairs.find((repair) => repair.node === node)
  }

  /** Whether these damages leave no store that can vouch for anything, although there was data to keep. */
  isTotalLoss(damages: readonly Damage[]): boolean {
    const isLost = (node: NodeId) =>
      damages.some((damage) => damage.node === node && includesAll(damage.gaps, everyRow))
    return this.ports.ring().nodes.every(isLost) && this.ports.buckets().length > 0
  }

  /** Call this before the stores are set aside. */
  noteDamage(damages: readonly Damage[]): void {
    const repairs = this.repairsWith(damages.map((damage) => this.repairFor(damage)))
    let { purgedUntil, stampFloor } = this.record
    for (const { meta, latestStamp } of damages) {
      purgedUntil = Math.max(purgedUntil, purgedUntilOf(meta, this.ports.reapAfterMs))
      stampFloor = Math.max(stampFloor, latestStamp, meta?.stampFloor ?? 0)
    }
    this.store({ purgedUntil, stampFloor, repairs, losses: this.lossesWith(repairs, damages) })
  }

  /** Records that a node needs all its data from its peers, without recording a loss. */
  noteRefill(node: NodeId): void {
    const repair: Repair = { node, gaps: everyRow, sources: [], stage: 'copying', discardedCopies: 0 }
    this.store({ repairs: this.repairsWith([repair]) })
  }

  private repairFor({ node, gaps, source }: Damage): Repair {
    const earlier = this.repairOf(node)
    const sources: RepairSource[] = (earlier?.sources ?? []).map((each) => ({
      ...each,
      gaps: unionOf([...each.gaps, ...gaps]),
    }))
    if (source !== undefined) sources.push({ name: source, gaps })
    const allGaps = unionOf([...(earlier?.gaps ?? []), ...gaps])
    return { node, gaps: allGaps, sources, stage: 'copying', discardedCopies: 0 }
  }

  private repairsWith(added: readonly Repair[]): Repair[] {
    const before = this.record.repairs
    const after = [...before.filter(({ node }) => !added.some((each) => each.node === node)), ...added]
    return after.map((repair) => this.reconsidered(repair, before, after))
  }

  /** Has the node read its sources again if objects that it left behind may have lost their last replica. */
  private reconsidered(repair: Repair, before: readonly Repair[], after: readonly Repair[]): Repair {
    if (repair.stage !== 'syncing' || repair.discardedCopies === 0) return repair
    const ring = this.ports.ring()
    for (let replicaCount = repair.discardedCopies; replicaCount <= ring.nodes.length; replicaCount++) {
      const uncovered = uncoveredRows({ ring, repairs: after }, replicaCount)
      if (uncovered.length === 0) break
      if (!includesAll(uncoveredRows({ ring, repairs: before }, replicaCount), uncovered))
        return { ...repair, stage: 'merging' }
    }
    return repair
  }

  private lossesWith(repairs: readonly Repair[], damages: readonly Damage[]): Loss[] {
    const ring = this.ports.ring()
    const buckets = this.ports.buckets().map(({ prefix, n }) => ({
      prefix,
      replicaCount: Math.min(n, ...damages.map(({ fewestCopies }) => fewestCopies.get(prefix) ?? n)),
    }))
    const losses = [...this.record.losses]
    for (const replicaCount of new Set(buckets.map((bucket) => bucket.replicaCount))) {
      const ranges = uncoveredRows({ ring, repairs }, replicaCount)
      const isNew = (prefix: string) =>
        new LostKeys([{ prefixes: [prefix], ranges }], ring.partitions).partitions.size > 0 &&
        !losses.some((loss) => loss.prefixes.includes(prefix) && includesAll(loss.ranges, ranges))
      const prefixes = buckets
        .flatMap((bucket) => (bucket.replicaCount === replicaCount ? bucket.prefix : []))
        .filter(isNew)
      if (prefixes.length > 0) losses.push({ prefixes, ranges })
    }
    return losses
  }

  /** Call this when a node has recovered. `seen` is the record with which it started. */
  noteStarted(node: NodeId, seen: DamageRecord, discardedCopies: number): void {
    const repair = this.repairOf(node)
    if (repair === undefined || pendingRepairOf(seen, node) === undefined) return
    const { repairs } = this.record
    const sources = repair.sources.map(({ name }) => ({ name, gaps: everyRow }))
    const syncing: Repair = { ...repair, sources, stage: 'syncing', discardedCopies }
    const next = this.reconsidered(syncing, seen.repairs, repairs)
    this.store({ repairs: repairs.map((each) => (each === repair ? next : each)) })
  }

  /** Whether this repair is still current, and may end once its node has caught up. */
  mayFinish(repair: Repair): boolean {
    const { repairs } = this.record
    return repairs.includes(repair) && repairs.every(({ stage }) => stage === 'syncing')
  }

  /** Ends the gap of a node that has caught up and fsynced, or has left the cluster. */
  finish(node: NodeId): void {
    const repairs = this.record.repairs.filter((repair) => repair.node !== node)
    if (repairs.length < this.record.repairs.length) this.store({ repairs })
  }

  /** Removes the losses of the buckets whose prefixes match. */
  removeLosses(matches: (prefix: string) => boolean): void {
    const { losses } = this.record
    if (!losses.some(({ prefixes }) => prefixes.some(matches))) return
    const rest = losses.map((loss) => ({ ...loss, prefixes: loss.prefixes.filter((each) => !matches(each)) }))
    this.store({ losses: rest.filter(({ prefixes }) => prefixes.length > 0) })
  }

  private store(change: Partial<DamageRecord>): void {
    const record = { ...this.record, ...change }
    this.ports.write(record)
    this.record = record
  }
}

/** Returns the node's repair if the node must read its sources before it starts. */
export function pendingRepairOf({ repairs }: DamageRecord, node: NodeId): Repair | undefined {
  return repairs.find((repair) => repair.node === node && repair.stage !== 'syncing')
}
