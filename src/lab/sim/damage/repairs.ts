// The machine's part in the repair of simulated stores (runtime/threads/store-repairs.ts). The ledger, the
// rules and the copying are the real code. Nodes start one by one here, so each finds its damage without
// knowing of the next one's, which is the harder case.

import { onlyMalformed } from '../../../base/bytes.js'
import type { Millis, NodeId } from '../../../base/units.js'
import { partitionOf, type Ring } from '../../../core/ring/ring.js'
import { RowCopy, type RowSource } from '../../../runtime/repair/copy-rows.js'
import { coverageOf, type Origin } from '../../../runtime/repair/coverage.js'
import {
  type DurableBucket,
  pendingRepairOf,
  RepairLedger,
  sourcesToRead,
} from '../../../runtime/repair/ledger.js'
import { asOutdated, Surveyor } from '../../../runtime/repair/survey.js'
import { noDamage, type Repair, type RepairSource } from '../../../storage/damage-record.js'
import type { MemoryStore } from '../../../storage/memory-store.js'
import { rollbackOf } from '../../../storage/recovery.js'
import { readRedo, redoBounds } from '../../../storage/redo-log/redo-record.js'
import { allHintBounds, allObjectBounds, objectRow } from '../../../storage/row-keys.js'
import type { Row } from '../../../storage/store.js'
import type { SimNode, SimNodeWorld } from '../node.js'

const checkEveryMs: Millis = 100
/** Small pages give a crash many chances to interrupt the copy. */
const pageRows = 16

/** Returns the object rows and hint rows of a store, with the intact records of its redo log applied. */
export function readableRows(disk: MemoryStore, ring: Ring): Row[] {
  const stored = [allHintBounds, allObjectBounds].flatMap(({ after, before }) =>
    disk.rowsWithin(after, before),
  )
  const rows = new Map(stored.map(({ row, value }) => [row, value]))
  const seen = new Set<string>()
  for (const record of [...disk.rowsWithin(redoBounds.after, redoBounds.before)].reverse()) {
    try {
      readRedo(record.value, {
        object(key, hash, value) {
          if (!seen.has(key)) rows.set(objectRow(partitionOf(ring, hash), key), value)
          seen.add(key)
        },
        settled: (key) => void seen.add(key),
      })
    } catch (error) {
      onlyMalformed(error)
    }
  }
  return [...rows].map(([row, value]) => ({ row, value }))
}

export class SimRepairs {
  readonly ledger: RepairLedger
  /** The buckets whose losses are recorded. By default, every loss counts as accepted. */
  buckets: readonly DurableBucket[] = []
  /** The readable rows of the stores that were set aside, by name. */
  readonly setAside = new Map<string, readonly Row[]>()
  private isWatching = false

  constructor(private readonly world: SimNodeWorld) {
    this.ledger = new RepairLedger(noDamage, {
      ring: () => world.ring,
      buckets: () => this.buckets,
      write: ({ losses }) => {
        for (const { dispatcher } of world.nodes.values()) dispatcher?.vnodes.setLosses(losses)
        this.watch()
      },
    })
  }

  get purgedUntil(): number {
    const ofNodes = [...this.world.nodes.values()].map((node) => node.purgedUntil)
    return Math.max(this.ledger.record.purgedUntil, ...ofNodes)
  }

  /** Sets the store of a starting node aside if it is corrupt. Returns true if the node needs a new one. */
  setAsideIfDamaged({ node, meta, disk, damage }: SimNode, isNewborn: boolean, synced: number): boolean {
    const { ring } = this.world
    const mayBeEmpty = isNewborn || this.ledger.repairOf(node)?.stage === 'copying'
    const isOutdated = damage.isOutdated || rollbackOf({ meta, mayBeEmpty }, synced) !== undefined
    if (!isOutdated && !damage.isKnown) return false
    const rows = readableRows(disk, ring)
    const surveyor = new Surveyor(ring, damage.badRows, meta)
    surveyor.add(rows)
    const source = disk.size === 0 ? undefined : `node-${node}/store-${this.setAside.size + 1}`
    if (source !== undefined) this.setAside.set(source, rows)
    const survey = surveyor.result()
    this.ledger.noteDamage([{ ...(isOutdated ? asOutdated(survey) : survey), node, source }])
    return true
  }

  /** Returns the copy that the node must make before it starts, if any. */
  copyFor(node: NodeId): RowCopy | undefined {
    const { record } = this.ledger
    if (pendingRepairOf(record, node) === undefined) return undefined
    const current = this.ledger.sourcesOf(node)
    const older = [...this.setAside.keys()].filter(
      (name) => name.startsWith(`node-${node}/`) && !current.includes(name),
    )
    const sources = sourcesToRead(record, node, older).map((source) => this.open(node, source))
    return new RowCopy(sources, coverageOf(this.world.ring, record, this.purgedUntil), older.length > 0)
  }

  private open(node: NodeId, { name, ...origin }: RepairSource & Origin): RowSource {
    const rows = [...(this.setAside.get(name) ?? [])]
    return {
      ...origin,
      nextPage: (done) => this.world.scheduleFor(node, 0, () => done(undefined, rows.splice(0, pageRows))),
    }
  }

  /** Checks on the nodes until no repair is left. */
  watch(): void {
    if (this.isWatching) return
    this.isWatching = true
    this.world.schedule(checkEveryMs, () => {
      this.isWatching = false
      for (const node of this.world.nodes.values()) if (node.dispatcher !== undefined) this.check(node)
      if (!this.isIdle) this.watch()
    })
  }

  get isIdle(): boolean {
    return this.ledger.record.repairs.length === 0 && !this.hasKnownCorruption
  }

  private get hasKnownCorruption(): boolean {
    return [...this.world.nodes.values()].some(({ damage }) => damage.isKnown)
  }

  private check(node: SimNode): void {
    const repair = this.ledger.repairOf(node.node)
    if (repair?.stage === 'merging' || node.damage.isKnown) this.world.died(node, 'its store needs a repair')
    else if (repair !== undefined && this.hasCaughtUp(node, repair)) this.ledger.finish(node.node)
  }

  private hasCaughtUp({ dispatcher }: SimNode, repair: Repair): boolean {
    if (!this.ledger.mayFinish(repair) || this.hasKnownCorruption) return false
    return dispatcher?.catchingUp === false && dispatcher.engine.journal.isSynced
  }
}
