// Checks a node's sorted lists (runtime/indexes) against its objects in two ways. The stored rows of each
// list must match the object rows on disk, and the entries that the list would return must match the current
// objects.

import { countEntry, emptyCounts } from '../../core/indexing/counts.js'
import type { IndexEntry, Piece } from '../../core/indexing/list-piece.js'
import { end } from '../../core/indexing/pages.js'
import { nameOf } from '../../core/indexing/terms.js'
import { hashOf, type Ring } from '../../core/ring/ring.js'
import { endOf } from '../../core/versions/lifetime.js'
import { hasValidChecksum } from '../../core/versions/object-codec.js'
import { type Index, IndexOrder, locate } from '../../runtime/indexes/sorted-index.js'
import {
  decodeHeader,
  entryBounds,
  entryOfRow,
  type ListHeader,
  listsAfter,
} from '../../storage/list-rows.js'
import type { MemoryStore } from '../../storage/memory-store.js'
import { keyOfRow, partitionBounds } from '../../storage/row-keys.js'
import type { SimNode } from './node.js'
import { type Held, heldBy } from './recount.js'

type Objects = readonly Pick<Held, 'key' | 'object'>[]

/** Describes the first list of a running node that does not match its objects. */
export function wrongList(node: SimNode, ring: Ring, held = heldBy(node, ring)): string | undefined {
  const { dispatcher, disk } = node
  if (dispatcher === undefined) return undefined
  let wrong = wrongOnDisk(disk, ring)
  for (const list of dispatcher.engine.indexes.all)
    if (list.isReady) wrong ??= wrongInMemory(list, disk, ring, held)
  return wrong && `node ${node.node}, ${wrong}`
}

/** This must hold after every batch, because the node may crash at any time. */
function wrongOnDisk(disk: MemoryStore, ring: Ring): string | undefined {
  for (let id = 0; ;) {
    const { after, before } = listsAfter(id)
    const [header] = disk.rowsWithin(after, before)
    if (header === undefined) return undefined
    const list = decodeHeader(header)
    id = list.id
    if (list.built < ring.partitions) continue
    const rows = disk.rowsWithin(partitionBounds(0).after, partitionBounds(0xffff).before)
    const objects = rows.map(({ row, value }) => ({ key: keyOfRow(row), object: value }))
    const expected = entriesOf(new IndexOrder(list.prefix, list.fields), objects, ring)
    const wrong = expected && difference(storedEntries(list, disk), expected)
    if (wrong !== undefined) return `rows of ${nameOf(list.fields)}: ${wrong}`
  }
}

function wrongInMemory(list: Index, disk: MemoryStore, ring: Ring, held: Objects): string | undefined {
  const expected = entriesOf(list, held, ring)
  if (expected === undefined) return undefined
  const stored = storedEntries(list, disk).filter(({ entry }) => !list.hasChange(list.keyOf(entry)))
  const { sorted } = list
  for (const [at, piece] of sorted.pieces.entries()) {
    const isWithin = ({ entry }: IndexEntry) => entry >= piece.from && entry < sorted.endOf(at)
    const found = piece.entries()
    const own = expected.filter(isWithin)
    const wrong =
      difference(piece.isLoaded ? found : [...stored.filter(isWithin), ...found], own) ??
      wrongSummary(list, piece, own)
    if (wrong !== undefined) return `${list.name}: ${wrong}`
  }
  return undefined
}

function wrongSummary({ sorted: { slots } }: Index, { counts, lastEnd }: Piece, own: readonly IndexEntry[]) {
  if (own.some(({ ends }) => ends > lastEnd)) return 'an entry outlives its piece'
  if (counts === undefined || slots === undefined) return undefined
  const counted = emptyCounts(slots)
  for (const { entry, ends } of own) countEntry(counted, slots, entry, ends, 1)
  return counted.join() === counts.join()
    ? undefined
    : `the counts are ${counts.join()}, not ${counted.join()}`
}

/** Returns undefined if an object of the bucket is corrupt, so that its entry is unknown. */
function entriesOf(list: IndexOrder, objects: Objects, ring: Ring): IndexEntry[] | undefined {
  const entries: IndexEntry[] = []
  for (const { key, object } of objects) {
    if (!key.startsWith(list.prefix)) continue
    if (!hasValidChecksum(object, hashOf(ring, key))) return undefined
    const entry = list.entryOf(key, locate(object))
    if (entry !== undefined)
      entries.push({ entry, ends: endOf(object, 0, object.length, Number.NEGATIVE_INFINITY) })
  }
  return entries
}

function storedEntries({ id }: ListHeader, disk: MemoryStore): IndexEntry[] {
  const { after, before } = entryBounds(id, { from: '', to: end })
  return disk.rowsWithin(after, before).map(entryOfRow)
}

function difference(found: readonly IndexEntry[], expected: readonly IndexEntry[]): string | undefined {
  const namesOf = (entries: readonly IndexEntry[]) =>
    new Set(entries.map(({ entry, ends }) => `${JSON.stringify(entry)} until ${ends}`))
  const left = namesOf(found)
  for (const name of namesOf(expected)) if (!left.delete(name)) return `${name} is missing`
  const [stale] = left
  return stale && `${stale} is stale`
}
