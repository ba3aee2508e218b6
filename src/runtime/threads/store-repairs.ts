// Carries out the repair of corrupt stores for the machine: it has the nodes survey them, records the damage
// in the ledger, sets the stores aside, and ends each repair (docs/internals/repair.md).
//
// Invariants: a store is set aside only after its gaps are on disk. Every running node knows of a loss before
// the node that caused it starts.

import { join } from 'node:path'
import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { Ring } from '../../core/ring/ring.js'
import type { Loss, Repair } from '../../storage/damage-record.js'
import { purgedUntilOf } from '../../storage/meta.js'
import {
  markDrained,
  nextAsideName,
  removeOldStores,
  removeWipedStore,
  setAside,
  spaceMissingToCopy,
  wipeStore,
} from '../../storage/missing-store.js'
import { isDiskFull, StoreCorruption } from '../../storage/store.js'
import { pendingRepairOf, RepairLedger } from '../repair/ledger.js'
import { LostKeys } from '../repair/lost-keys.js'
import type { StatusTable } from '../shared/status-table.js'
import { now } from './clock.js'
import type { OpenReport } from './control.js'
import type { CorruptionReports } from './corrupt-store.js'
import { examineStores } from './examine-stores.js'
import type { MachineEvents, NodeIncarnation, RepairOptions } from './machine-options.js'
import {
  describeDamages,
  type FoundDamage,
  type FoundStore,
  judgeStores,
  refusalOf,
} from './store-verdict.js'

/** A repair takes as long as the store is large, so this limit only has to fit a timer. */
export const repairMsMax: Millis = 2 ** 31 - 1
const announceMsMax: Millis = 10_000
/** The pause before another attempt at a step for which the disk had no space. */
const retryMs: Millis = 1_000
const noSpace = 'the disk has no space for a repaired copy of it'
const unreadableRows = 'some rows of its store cannot be read'

interface MachineParts {
  readonly ring: () => Ring
  readonly status: StatusTable
  readonly incarnations: ReadonlyMap<NodeId, NodeIncarnation>
  readonly events: Pick<MachineEvents, 'storeDamaged' | 'storeRepaired' | 'dataLost'>
  readonly reports: CorruptionReports
  readonly kill: (node: NodeId, reason: Error) => void
}

export class StoreRepairs {
  readonly ledger: RepairLedger
  /** The errors of the nodes whose last incarnation exited because of corruption. */
  private readonly corrupt = new Map<NodeId, string>()
  /** The nodes for which a check is running, or has to wait before it is repeated. */
  private readonly nextCheck = new Map<NodeId, Millis>()
  /** The nodes that the cluster opened without, because the disk has no space to repair their stores. */
  private readonly postponed = new Set<NodeId>()
  /** The errors of the repairs that were refused for lack of space. */
  private readonly refusals = new WeakSet<Error>()
  private announced: readonly Loss[] | undefined
  private announcement: Promise<unknown> = Promise.resolve()

  constructor(
    private readonly options: RepairOptions,
    private readonly machine: MachineParts,
  ) {
    this.ledger = new RepairLedger(options.record, { ...options, ring: machine.ring })
  }

  noteCorrupt(node: NodeId, error: Error): void {
    this.corrupt.set(node, error.message)
  }

  /** A wipe is deliberate, so any loss that it causes counts as accepted. */
  async wipe(node: NodeId, deleteData: () => void): Promise<void> {
    this.corrupt.delete(node)
    this.postponed.delete(node)
    try {
      // After a crash, a store that is missing without a record, or is half deleted, would count as corrupt.
      this.ledger.noteRefill(node)
      await wipeStore(this.options.nodeDirectory(node))
    } catch (error) {
      if (!isDiskFull(error as Error)) throw error
      // Only the deletion can make space for the record.
      deleteData()
      return this.ledger.noteRefill(node)
    }
    deleteData()
  }

  isPostponed(node: NodeId): boolean {
    return this.postponed.has(node)
  }

  /**
   * Stops a node whose repair has failed for lack of space, so that the cluster can open without it. Throws
   * the error if it has another cause, or if no majority of the nodes would be left.
   */
  postpone(node: NodeId, error: Error): void {
    const isCopying = pendingRepairOf(this.ledger.record, node) !== undefined
    const needsSpace = this.refusals.has(error) || (isCopying && isDiskFull(error))
    if (!needsSpace || 2 * (this.postponed.size + 1) >= this.machine.ring().nodes.length) throw error
    this.postponed.add(node)
    this.machine.reports.reportKept(node, noSpace)
    this.machine.kill(node, error)
  }

  /** Returns whether the node's repair was postponed. Throws if the disk still has no space for it. */
  endPostponement(node: NodeId): boolean {
    if (this.postponed.has(node)) this.requireSpace([node], 'its store is corrupt')
    return this.postponed.delete(node)
  }

  /** Sets the node's closed store aside, if the ledger says so and that is still to be done. */
  resume(node: NodeId): void {
    const repair = this.ledger.repairOf(node)
    if (repair !== undefined) removeWipedStore(this.options.nodeDirectory(node))
    const source = repair?.stage === 'copying' ? repair.sources.at(-1) : undefined
    if (source !== undefined) setAside(this.options.nodeDirectory(node), source.name)
  }

  /**
   * Reads all stores in full and sets the corrupt ones aside, so that no loss surfaces later. Call it before
   * any store is opened, because an engine discards the parts that it cannot recover.
   */
  async scrub(): Promise<void> {
    const ring = this.machine.ring()
    const { stores, damages } = await examineStores(this.options.nodeDirectory, this.ledger, { ring })
    this.ledger.noteOpened(stores)
    this.setDamagedAside(damages)
  }

  /**
   * Like `replaceDamaged`, for all nodes of a cluster that is opening. Throws if no store is usable, unless
   * the operator accepts losses.
   */
  async replaceAtOpen(opened: readonly (FoundStore & OpenReport)[], acceptsLoss: boolean): Promise<void> {
    const damages = await this.findDamage(opened)
    const refusal = refusalOf(this.ledger, damages)
    if (refusal !== undefined && !acceptsLoss) throw refusal
    const isFull = opened.some(({ onlyReads }) => onlyReads)
    this.ledger.noteOpened(isFull ? [] : opened)
    try {
      await this.replace(damages)
    } catch (error) {
      if (acceptsLoss || !this.refusals.has(error as Error)) throw error
      const { status } = this.machine
      for (const { node, meta, latestStamp } of damages) {
        this.postpone(node, error as Error)
        // The ledger has no record of this store yet, but the other nodes need its timestamps.
        status.setCounter(node, 'stampFloor', Math.max(latestStamp, meta?.stampFloor ?? 0))
        status.setCounter(node, 'purgedUntil', purgedUntilOf(meta, this.options.reapAfterMs))
      }
      await this.announceLosses()
    }
  }

  /** Gives each of these nodes a new store if its store is corrupt. Call it between `open` and `start`. */
  async replaceDamaged(opened: readonly FoundStore[]): Promise<void> {
    await this.replace(await this.findDamage(opened))
  }

  private async replace(damages: readonly FoundDamage[]): Promise<void> {
    this.setDamagedAside(damages)
    await this.announceLosses()
    await Promise.all(damages.map(({ node }) => this.reopen(node)))
  }

  private setDamagedAside(damages: readonly FoundDamage[]): void {
    if (damages.length === 0) return
    const { ledger, machine, options } = this
    const nodes = damages.map(({ node }) => node)
    this.requireSpace(nodes, `a store is corrupt (${describeDamages(damages)})`)
    ledger.noteDamage(damages)
    for (const { node, source, reason } of damages) {
      this.resume(node)
      machine.reports.forget(node)
      machine.events.storeDamaged(node, reason, source && join(options.nodeDirectory(node), source))
    }
  }

  private findDamage(opened: readonly FoundStore[]): Promise<FoundDamage[]> {
    const { status } = this.machine
    const stores = opened.map((own) => ({ ...own, damage: this.takeCorruption(own.node) ?? own.damage }))
    return judgeStores(stores, {
      survey: (node) => this.controlOf(node).call((control) => control.survey(), repairMsMax),
      lastSynced(node, remembered) {
        // The other nodes store this number with their batches, and must not forget it while the node starts.
        const synced = Math.max(status.counter(node, 'sequence'), remembered)
        status.setCounter(node, 'sequence', synced)
        return synced
      },
      asideName: (node) => nextAsideName(this.options.nodeDirectory(node), this.ledger.sourcesOf(node)),
    })
  }

  /** Returns the corruption that the node's last incarnation met, if there is space to repair it. */
  private takeCorruption(node: NodeId): string | undefined {
    const reason = this.corrupt.get(node)
    this.corrupt.delete(node)
    return reason !== undefined && this.hasSpace(node) ? reason : undefined
  }

  private hasSpace(node: NodeId): boolean {
    if (this.lackOfSpace([node]) === undefined) return true
    this.machine.reports.reportKept(node, noSpace)
    return false
  }

  private requireSpace(nodes: readonly NodeId[], problem: string): void {
    const obstacle = this.lackOfSpace(nodes)
    if (obstacle === undefined) return
    const refusal = new RingspunError('storage-unavailable', `${problem}, and ${obstacle}`)
    this.refusals.add(refusal)
    throw refusal
  }

  private lackOfSpace(nodes: readonly NodeId[]): string | undefined {
    const bytes = spaceMissingToCopy(nodes.map(this.options.nodeDirectory))
    return bytes === 0 ? undefined : `the repair needs ${Math.ceil(bytes / 2 ** 20)} MiB more free space`
  }

  private reopen(node: NodeId): Promise<void> {
    return this.controlOf(node).call((control) => control.reopen(), repairMsMax)
  }

  private controlOf(node: NodeId): NodeIncarnation['control'] {
    return (this.machine.incarnations.get(node) as NodeIncarnation).control
  }

  /** Resolves once every node knows the current losses. A node that does not confirm them is restarted. */
  private announceLosses(): Promise<unknown> {
    const { status, ring, incarnations, events, kill } = this.machine
    const { losses } = this.ledger.record
    const before = this.announced ?? []
    if (losses.length === before.length && losses.every((loss, at) => loss === before[at]))
      return this.announcement
    this.announced = losses
    const { size } = new LostKeys(losses, ring().partitions).partitions
    // A client of another release receives only the counters of nodes, which may join or leave later.
    for (let node = 1; node <= limits.nodesMax; node++) status.setCounter(node, 'lostPartitions', size)
    if (size > 0) events.dataLost(size, [...new Set(losses.flatMap(({ prefixes }) => prefixes))])
    const calls = [...incarnations].map(([node, incarnation]) =>
      incarnation.control
        .call((control) => control.setLosses(losses), announceMsMax)
        .catch((error: Error) => incarnations.get(node) === incarnation && kill(node, error)),
    )
    this.announcement = Promise.all(calls)
    return this.announcement
  }

  /** From now on, the keys that are missing in the lost ranges read as absent. */
  async acceptLosses(): Promise<void> {
    this.ledger.removeLosses(() => true)
    await this.announceLosses()
  }

  /** Takes the next step that a running node needs, if any. The machine calls this with every heartbeat. */
  check(node: NodeId): void {
    const { repairs, losses } = this.ledger.record
    if (repairs.length === 0 && losses.length === 0 && !this.hasMetCorruption(node)) return
    if (now() < (this.nextCheck.get(node) ?? 0)) return
    this.nextCheck.set(node, Number.POSITIVE_INFINITY)
    // A step fails if the disk is full or the node exits, which are both reported elsewhere.
    void this.step(node)
      .catch(() => retryMs)
      .then((pause) => this.nextCheck.set(node, now() + pause))
  }

  private hasMetCorruption(node: NodeId): boolean {
    return this.machine.status.counter(node, 'damagesMet') > 0
  }

  /** Returns the pause before the next step. */
  private async step(node: NodeId): Promise<Millis> {
    const { status, incarnations, kill } = this.machine
    const repair = this.ledger.repairOf(node)
    if (repair?.stage === 'merging')
      kill(node, new Error('it must read its corrupt store again, because another replica is corrupt too'))
    else if (this.hasMetCorruption(node)) {
      const isRestarting = (other: NodeId) => ['dead', 'starting'].includes(status.state(other))
      if ([...incarnations.keys()].some(isRestarting)) return 0
      if (!this.hasSpace(node)) return retryMs
      kill(node, new StoreCorruption(unreadableRows))
    } else if (repair !== undefined && this.mayFinish(repair)) {
      const isFlushed = await this.controlOf(node).call((control) => control.flush(), repairMsMax)
      if (isFlushed) this.finish(repair)
    }
    this.ledger.removeLosses(this.options.isCleared)
    await this.announceLosses()
    return 0
  }

  /** A peer with corruption that is not yet recorded may have been unable to supply some objects. */
  private mayFinish(repair: Repair): boolean {
    const { ledger, machine } = this
    return (
      ledger.mayFinish(repair) &&
      machine.status.isComplete(repair.node) &&
      ![...machine.incarnations.keys()].some((node) => this.hasMetCorruption(node) || this.isPostponed(node))
    )
  }

  /** Call this when a node has shut down gracefully. */
  noteShutdown(node: NodeId): void {
    const repair = this.ledger.repairOf(node)
    try {
      if (repair !== undefined) this.finish(repair)
    } catch {
      // The node's data is safe, and the next start finishes the repair.
    }
  }

  /** Ends the repair of a node that has fsynced all its writes, if it has caught up. */
  private finish(repair: Repair): void {
    if (!this.mayFinish(repair)) return
    const { node, sources } = repair
    const dir = this.options.nodeDirectory(node)
    // A store that is neither a source nor drained counts as one that was never copied.
    for (const { name } of sources) markDrained(join(dir, name))
    this.ledger.finish(node)
    this.machine.events.storeRepaired(node)
    if (this.ledger.record.losses.length === 0) removeOldStores(dir)
  }
}
