// Keeps the record of corrupt stores for the whole cluster, on threads and in the simulator. It sees the gaps
// of all nodes, so it can tell when no replica is left to vouch for a range (docs/internals/repair.md).
//
// Invariants: a change takes effect only once it is stored. A gap is recorded together with the loss that it
// causes. No gap ends while any node has yet to read its sources.

import { assert } from '../../base/assert.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { Ring } from '../../core/ring/ring.js'
import type { DamageRecord, Loss, Repair, RepairSource } from '../../storage/damage-record.js'
import { type Meta, purgedUntilOf } from '../../storage/meta.js'
import { everyRow, includesAll, type RowRanges } from '../../storage/row-ranges.js'
import { unionOf } from '../../storage/salvage/gaps.js'
import { type Origin, touchesCache, uncoveredRows } from './coverage.js'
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
  /** Durably clears the persistent caches whose prefixes match, or throws. */
  readonly clearCaches?: (matches: (prefix: string) => boolean) => void
  /** Stores the record durably, or throws. */
  readonly write: (record: DamageRecord) => void
}

export interface Damage extends Survey {
  readonly node: NodeId
  /** The name that the store will get when it is set aside, or undefined if it is missing. */
  readonly source: string | undefined
  /** The stores that an old release set aside without copying them. */
  readonly abandoned?: readonly string[]
}

export class RepairLedger {
  constructor(
    public record: DamageRecord,
    private readonly ports: LedgerPorts,
  ) {}

  repairOf(node: NodeId): Repair | undefined {
    return this.record.repairs.find((repair) => repair.node === node)
  }

  sourcesOf(node: NodeId): string[] {
    return this.repairOf(node)?.sources.map(({ name }) => name) ?? []
  }

  /**
   * Whether these damages leave no store that can vouch for anything, although there was data to keep. Hidden
   * damage does not count, so the result does not depend on how much of each store has been read.
   */
  isTotalLoss(damages: readonly Damage[]): boolean {
    const isLost = (node: NodeId) =>
      damages.some((damage) => damage.node === node && damage.isEvident && includesAll(damage.gaps, everyRow))
    return this.ports.ring().nodes.every(isLost) && this.ports.buckets().length > 0
  }

  /** Updates the record from the stores of a cluster that is opening. Call it before `noteDamage`. */
  noteOpened(stores: readonly { readonly node: NodeId; readonly meta: Meta | undefined }[]): void {
    for (const { node } of this.record.repairs) if (!this.ports.ring().nodes.includes(node)) this.finish(node)
    for (const { node, meta } of stores) {
      // An earlier release was refilling this store, which cannot vouch for any row yet.
      const isRefilling = meta?.lacksSince === 0 && meta.purgedUntil === undefined
      if (isRefilling && this.repairOf(node) === undefined) this.noteRefill(node)
    }
  }

  /** Call this before the stores are set aside. */
  noteDamage(damages: readonly Damage[]): void {
    if (damages.length === 0) return
    this.clearCaches(unionOf(damages.flatMap(({ gaps }) => gaps)))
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
    this.clearCaches(everyRow)
    this.store({ repairs: this.repairsWith([repair]) })
  }

  /** This precedes the record, because a gap is not found again once it is recorded. */
  private clearCaches(gaps: RowRanges): void {
    this.ports.clearCaches?.((prefix) => touchesCache(gaps, prefix, this.ports.ring().partitions))
  }

  private repairFor({ node, gaps, source, abandoned = [] }: Damage): Repair {
    assert(!this.sourcesOf(node).some((name) => name === source), 'a store is set aside under an unused name')
    const earlier = this.repairOf(node)
    const sources: RepairSource[] = (earlier?.sources ?? []).map((each) => ({
      ...each,
      gaps: unionOf([...each.gaps, ...gaps]),
    }))
    sources.unshift(...abandoned.map((name) => ({ name, gaps: everyRow })))
    if (source !== undefined) sources.push({ name: source, gaps })
    const allGaps = abandoned.length > 0 ? everyRow : unionOf([...(earlier?.gaps ?? []), ...gaps])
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
      replicaCount: Math.min(n, ...damages.map(({ fewestReplicas }) => fewestReplicas.get(prefix) ?? n)),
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
    this.assertFollows(record)
    this.ports.write(record)
    this.record = record
  }

  private assertFollows(next: DamageRecord): void {
    const { purgedUntil, stampFloor, repairs } = this.record
    assert(
      next.purgedUntil >= purgedUntil && next.stampFloor >= stampFloor,
      'the recorded timestamps never decrease',
    )
    for (const node of this.ports.ring().nodes) {
      const before = this.repairOf(node)
      const after = next.repairs.find((repair) => repair.node === node)
      if (before === undefined || after?.gaps === before.gaps) continue
      if (after === undefined)
        assert(
          repairs.every(({ stage }) => stage === 'syncing'),
          'no gap ends while a node has yet to read its sources',
        )
      else assert(includesAll(after.gaps, unionOf(before.gaps)), 'a gap never shrinks before its repair ends')
    }
  }
}

/** Returns the node's repair if the node must read its sources before it starts. */
export function pendingRepairOf({ repairs }: DamageRecord, node: NodeId): Repair | undefined {
  return repairs.find((repair) => repair.node === node && repair.stage !== 'syncing')
}

/** Returns the stores that the node must read before it starts, newest first. `setAside` is oldest first. */
export function sourcesToRead(
  record: DamageRecord,
  node: NodeId,
  setAside: readonly string[],
): (RepairSource & Origin)[] {
  const sources = pendingRepairOf(record, node)?.sources
  if (sources === undefined) return []
  const isWanted = (name: string) => record.losses.length > 0 && !sources.some((each) => each.name === name)
  return [
    ...setAside.filter(isWanted).map((name) => ({ name, gaps: everyRow, isLastResort: true })),
    ...sources.map((source) => ({ ...source, isLastResort: false })),
  ].reverse()
}
