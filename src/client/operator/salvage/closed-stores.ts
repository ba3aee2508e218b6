// Opens every store in a closed data directory with the tolerant reader, and determines the rows for which
// each node can vouch. It consults the same witnesses as a starting cluster (docs/internals/repair.md).
//
// Invariant: a store that has been replaced, or whose node has left, vouches for nothing.

import { join } from 'node:path'
import { limits } from '../../../base/limits.js'
import type { NodeId } from '../../../base/units.js'
import type { DamageRecord, Repair } from '../../../storage/damage-record.js'
import type { ClosedDirectory } from '../../../storage/data-directory.js'
import { highWaterFile, readHighWater, syncedBatchOf } from '../../../storage/high-water.js'
import { isDrained, objectsFolder, storeFoldersIn } from '../../../storage/missing-store.js'
import { lastSeenOf } from '../../../storage/recovery.js'
import { everyRow, type RowRanges } from '../../../storage/row-ranges.js'
import { unionOf } from '../../../storage/salvage/gaps.js'
import type { Fault } from '../../../storage/salvage/inspection.js'
import {
  openStoreReader,
  type ReaderOptions,
  type StoreReader,
} from '../../../storage/salvage/store-reader.js'

export interface ClosedStore {
  /** The store's folder in the node's directory. */
  readonly name: string
  readonly reader: StoreReader
  /** The rows that may be outdated in this store, or deleted since. */
  readonly gaps: RowRanges
}

export interface ClosedNode {
  readonly node: NodeId
  readonly stores: readonly ClosedStore[]
  readonly gaps: RowRanges
  /** The paths are relative to the node's directory. */
  readonly faults: readonly Fault[]
}

type Readers = ReadonlyMap<string, StoreReader>

export async function openNodes(
  directory: ClosedDirectory,
  damage: DamageRecord,
  options: ReaderOptions,
): Promise<ClosedNode[]> {
  const { nodes } = options.ring
  const opened = new Map<NodeId, Readers>()
  for (let node = 1; node <= limits.nodesMax; node++) {
    const dir = directory.nodePath(node)
    const readers = new Map<string, StoreReader>()
    for (const name of new Set([...(nodes.includes(node) ? [objectsFolder] : []), ...storeFoldersIn(dir)]))
      readers.set(name, await openStoreReader(join(dir, name), options))
    if (readers.size > 0) opened.set(node, readers)
  }
  const witnesses = nodes.map((node) => opened.get(node)?.get(objectsFolder) as StoreReader)
  return [...opened].map(([node, readers]) => {
    if (!nodes.includes(node)) return { node, stores: storesOf(readers), gaps: everyRow, faults: [] }
    const repair = damage.repairs.find((each) => each.node === node)
    return assessNode(directory, node, readers, repair, lastSeenOf(node, witnesses))
  })
}

/** Only the store named `current` can be trusted outside `gaps`. */
function storesOf(readers: Readers, current?: string, gaps = everyRow): ClosedStore[] {
  return [...readers].map(([name, reader]) => ({ name, reader, gaps: name === current ? gaps : everyRow }))
}

function assessNode(
  directory: ClosedDirectory,
  node: NodeId,
  readers: Readers,
  repair: Repair | undefined,
  peersSaw: number,
): ClosedNode {
  const dir = directory.nodePath(node)
  const isCopying = repair?.stage === 'copying'
  // Until its rows have been copied, the store that was just set aside is still the node's newest.
  const source = isCopying ? repair.sources.at(-1)?.name : undefined
  const current = source !== undefined && readers.has(source) ? source : objectsFolder
  const reader = readers.get(current) as StoreReader
  if (!isCopying)
    reader.expectBatch(
      Math.max(1, peersSaw, syncedBatchOf(readHighWater(join(dir, highWaterFile)), reader.meta)),
    )
  const faults = reader.faults.map(({ file, reason }) => ({ file: join(current, file), reason }))
  if (repair !== undefined) faults.push({ file: objectsFolder, reason: 'a repair has not finished yet' })
  const isAbandoned = (name: string) =>
    name !== objectsFolder &&
    !isDrained(join(dir, name)) &&
    !repair?.sources.some((each) => each.name === name)
  const abandoned = [...readers.keys()].filter(isAbandoned)
  for (const file of abandoned)
    faults.push({ file, reason: 'the store was set aside, and may hold keys that were never copied from it' })
  const pending = repair?.gaps ?? []
  return {
    node,
    stores: storesOf(readers, current, unionOf([...reader.gaps, ...(isCopying ? pending : [])])),
    gaps: abandoned.length > 0 ? everyRow : unionOf([...reader.gaps, ...pending]),
    faults,
  }
}
