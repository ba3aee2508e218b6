// Reads every store of a closed directory in full, and gets the verdict on them (store-verdict.ts).
// `accept-loss` records that verdict before it starts the nodes, and `check` and `salvage` only report it.
//
// Invariant: no file is changed.

import { join } from 'node:path'
import type { NodeId } from '../../base/units.js'
import type { Repair, RepairSource } from '../../storage/damage-record.js'
import { highWaterFile, isHighWaterUnused, readHighWater, type Slot } from '../../storage/high-water.js'
import {
  hasStore,
  isDrained,
  nextAsideName,
  objectsFolder,
  olderStoresIn,
} from '../../storage/missing-store.js'
import { everyRow, includesAll } from '../../storage/row-ranges.js'
import type { Fault } from '../../storage/salvage/inspection.js'
import type { ReaderOptions, StoreReader } from '../../storage/salvage/store-reader.js'
import type { RepairLedger } from '../repair/ledger.js'
import type { Survey } from '../repair/survey.js'
import { DamagedRows } from './damaged-rows.js'
import { type FoundDamage, type FoundStore, judgeStores } from './store-verdict.js'

export interface ExaminedStore extends FoundStore {
  readonly mark: Slot | undefined
  /** Undefined if the store is about to be set aside, because its damage is already recorded. */
  readonly reader: StoreReader | undefined
  readonly survey: Survey
  /** The paths are relative to the node's directory. */
  readonly faults: readonly Fault[]
  readonly abandoned: readonly string[]
}

export interface Examination {
  readonly stores: readonly ExaminedStore[]
  readonly damages: readonly FoundDamage[]
}

export async function examineStores(
  nodePath: (node: NodeId) => string,
  ledger: RepairLedger,
  options: ReaderOptions,
): Promise<Examination> {
  const stores: ExaminedStore[] = []
  for (const node of options.ring.nodes)
    stores.push(await examine(node, nodePath(node), ledger.repairOf(node), options))
  const storeOf = (node: NodeId) => stores.find((each) => each.node === node) as ExaminedStore
  const damages = await judgeStores(stores, {
    survey: async (node) => storeOf(node).survey,
    lastSynced: (_node, remembered) => remembered,
    asideName: (node) => nextAsideName(nodePath(node), ledger.sourcesOf(node)),
  })
  // The intact stores also show whether a bucket has fewer replicas than its n.
  const fewestReplicas = new Map<string, number>()
  for (const { survey } of stores.filter(({ node }) => !damages.some((each) => each.node === node)))
    for (const [prefix, count] of survey.fewestReplicas)
      fewestReplicas.set(prefix, Math.min(count, fewestReplicas.get(prefix) ?? count))
  const complete = (damage: FoundDamage): FoundDamage => ({
    ...damage,
    // A later entry replaces an earlier one, so the smallest count comes last.
    fewestReplicas: new Map([...fewestReplicas, ...damage.fewestReplicas].sort(([, a], [, b]) => b - a)),
    abandoned: storeOf(damage.node).abandoned,
  })
  return { stores, damages: damages.map(complete) }
}

async function examine(
  node: NodeId,
  dir: string,
  repair: Repair | undefined,
  options: ReaderOptions,
): Promise<ExaminedStore> {
  const mark = readHighWater(join(dir, highWaterFile))
  const isUnused = isHighWaterUnused(join(dir, highWaterFile))
  const mayBeEmpty = repair?.stage === 'copying'
  const sources = repair?.sources.map(({ name }) => name) ?? []
  const rows = await DamagedRows.open(join(dir, objectsFolder), mark, options)
  const survey = await rows.survey().finally(() => rows.close())
  const found = { node, mark, isUnused, mayBeEmpty, survey }
  const newest = mayBeEmpty ? repair.sources.at(-1) : undefined
  if (newest && !hasStore(dir, newest.name) && includesAll(newest.gaps, survey.gaps))
    return { ...found, meta: undefined, damage: undefined, reader: undefined, faults: [], abandoned: [] }
  const { meta, corruptObjects } = survey
  const isNew = meta === undefined && (mayBeEmpty || isUnused)
  const faults = (isNew ? [] : rows.reader.faults).map(({ file, reason }) => ({
    file: join(objectsFolder, file),
    reason,
  }))
  if (corruptObjects > 0)
    faults.push({ file: objectsFolder, reason: `the checksum is wrong in ${corruptObjects} of the objects` })
  const decayed = await decayedSources(dir, mayBeEmpty ? repair.sources : [], mark, options)
  for (const file of decayed)
    faults.push({ file, reason: 'the store was corrupted further during the repair' })
  if (decayed.length > 0) found.survey = { ...survey, gaps: everyRow, isEvident: false }
  const abandoned = olderStoresIn(dir, sources).filter((name) => !isDrained(join(dir, name)))
  for (const file of abandoned)
    faults.push({ file, reason: 'the store was set aside, and may hold keys that were never copied from it' })
  const damage = faults[0] && `${faults[0].file}: ${faults[0].reason}`
  return { ...found, meta, damage, reader: rows.reader, faults, abandoned }
}

/** Returns the names of the sources that have more gaps than were recorded for them. */
async function decayedSources(
  dir: string,
  sources: readonly RepairSource[],
  mark: Slot | undefined,
  options: ReaderOptions,
): Promise<string[]> {
  const names: string[] = []
  for (const { name, gaps } of sources.filter((source) => !includesAll(source.gaps, everyRow))) {
    const { reader } = await DamagedRows.openSource(join(dir, name), gaps, mark, options)
    if (!includesAll(gaps, reader.gaps)) names.push(name)
  }
  return names
}
