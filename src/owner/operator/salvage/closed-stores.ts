// Opens the stores of a closed directory that the nodes would read if they started with a given record of
// damage: their own stores, and the sources of their repairs (docs/internals/repair.md).

import { join } from 'node:path'
import { limits } from '../../../base/limits.js'
import type { NodeId } from '../../../base/units.js'
import type { Origin } from '../../../runtime/repair/coverage.js'
import { sourcesToRead } from '../../../runtime/repair/ledger.js'
import { DamagedRows } from '../../../runtime/threads/damaged-rows.js'
import type { Examination } from '../../../runtime/threads/examine-stores.js'
import type { DamageRecord } from '../../../storage/damage-record.js'
import type { ClosedDirectory } from '../../../storage/data-directory.js'
import { hasStore, objectsFolder, olderStoresIn, storeFoldersIn } from '../../../storage/missing-store.js'
import { everyRow } from '../../../storage/row-ranges.js'
import type { ReaderOptions, StoreReader } from '../../../storage/salvage/store-reader.js'

export interface ClosedStore extends Origin {
  readonly node: NodeId
  readonly reader: StoreReader
}

/** `record` includes the damages of the examination. */
export async function openStores(
  directory: ClosedDirectory,
  { stores, damages }: Examination,
  record: DamageRecord,
  options: ReaderOptions,
): Promise<ClosedStore[]> {
  const opened: ClosedStore[] = []
  for (let node = 1; node <= limits.nodesMax; node++) {
    const dir = directory.nodePath(node)
    const own = stores.find((each) => each.node === node)
    const isKept = own?.reader !== undefined && !damages.some((each) => each.node === node)
    if (isKept) opened.push({ node, reader: own.reader, gaps: [], isLastResort: false })
    // A node that has left the cluster may still have its folder.
    const sources =
      own === undefined
        ? storeFoldersIn(dir).map((name) => ({ name, gaps: everyRow, isLastResort: true }))
        : sourcesToRead(record, node, olderStoresIn(dir))
    for (const { name, ...origin } of sources) {
      // Nothing is renamed here, so the newest source may still be in the place of the node's store.
      const isInPlace = !isKept && name === sources[0]?.name && !hasStore(dir, name)
      const folder = join(dir, isInPlace ? objectsFolder : name)
      const { reader } = await DamagedRows.openSource(folder, origin.gaps, own?.mark, options)
      opened.push({ node, reader, ...origin })
    }
  }
  return opened
}
