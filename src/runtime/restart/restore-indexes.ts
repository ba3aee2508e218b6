// Restores the indexes of a node at its start. It reads their headers, and turns the objects in memory
// that differ from their rows into unsaved changes. The cost depends on what was unflushed, not on the data.
//
// Invariant: indexes are kept only if every write of an object row since they were built has maintained them.
// Otherwise all of them are deleted before the node writes its meta row, and are rebuilt later. That happens
// if they have an older format, after the store has lost data, and if a partition is marked
// unsound, which means that its rows were written outside the journal or could not be read.

import { onlyMalformed } from '../../base/bytes.js'
import type { Incarnation, Key } from '../../base/units.js'
import type { ListMemory } from '../../core/indexing/list-memory.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { hasValidChecksum } from '../../core/versions/object-codec.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import {
  allListRows,
  decodeHeader,
  isHeaderRow,
  isOwner,
  listIdOfRow,
  listRow,
  listsAfter,
  ownerRow,
  ownerWrite,
} from '../../storage/list-rows.js'
import type { Meta } from '../../storage/meta.js'
import { objectRow } from '../../storage/row-keys.js'
import type { Row, Store } from '../../storage/store.js'
import { unsoundBounds } from '../../storage/tree-rows.js'
import { Index, locate } from '../indexes/sorted-index.js'
import { unflushedPage } from './restore-trees.js'

export interface IndexSources {
  readonly store: Store
  readonly memory: Pick<ObjectBuffer, 'eachEntry'>
  readonly lists: ListMemory
  readonly ring: Ring
  /** The meta row that the previous incarnation left. */
  readonly meta: Meta | undefined
  readonly incarnation: Incarnation
  /** True if there is no disk, so all of the node's data is in memory. */
  readonly isMemoryAlone: boolean
  /** Set if the disk is full, so that nothing may be written. */
  readonly full: Error | undefined
}

/** Receives undefined if the indexes cannot be trusted. */
type Found = (indexes: readonly Index[] | undefined) => void

interface StoredLists {
  /** In the order of their numbers. */
  readonly indexes: Index[]
  /** The numbers of the indexes whose deletion was interrupted. */
  readonly dropped: number[]
  /** The highest number that has any row. */
  readonly lastId: number
}

/** Receives undefined if the store could not be read or written. */
type ListsFound = (lists: StoredLists | undefined) => void

/** `indexes` is undefined for a node without a disk. An error means that the store rejected a write. */
export function restoreIndexes(
  sources: IndexSources,
  hasLostData: boolean,
  done: (error: Error | undefined, indexes: readonly Index[] | undefined) => void,
): void {
  const { store, meta, incarnation, full } = sources
  if (sources.isMemoryAlone) return done(undefined, undefined)
  const found: Found = (indexes) => {
    if (full !== undefined) done(undefined, indexes ?? [])
    else if (indexes === undefined)
      store.deleteRange(allListRows.from, allListRows.to, (error) => done(error, []))
    else
      store.commit([ownerWrite((meta as Meta).incarnation, incarnation)], 'os', (error) =>
        done(error, indexes),
      )
  }
  store.walk(allListRows.from, allListRows.to, 1, (error, [first]) => {
    if (error === undefined && first === undefined) return done(undefined, [])
    if (hasLostData || !isMaintained(first, meta)) return found(undefined)
    store.walk(unsoundBounds.after, unsoundBounds.before, 1, (failure, marks) => {
      if (failure !== undefined || marks.length > 0) found(undefined)
      else restoreMaintained(sources, found)
    })
  })
}

function restoreMaintained(sources: IndexSources, done: Found): void {
  readHeaders(sources, { indexes: [], dropped: [], lastId: 0 }, (lists) => {
    const last = lists?.indexes.at(-1)
    if (lists === undefined || last === undefined) return done(undefined)
    resumeDeletions(sources, lists.dropped, last.id, () => restoreChanges(sources, lists.indexes, done))
  })
}

function isMaintained(first: Row | undefined, meta: Meta | undefined): boolean {
  try {
    return first?.row === ownerRow && meta !== undefined && isOwner(first.value, meta.incarnation)
  } catch (error) {
    onlyMalformed(error)
    return false
  }
}

/** Adds the lists whose numbers are above `lists.lastId`. */
function readHeaders(sources: IndexSources, lists: StoredLists, done: ListsFound): void {
  const { after, before } = listsAfter(lists.lastId)
  sources.store.walk(after, before, 1, (error, [row]) => {
    if (error !== undefined) return done(undefined)
    if (row === undefined) return done(lists)
    const lastId = listIdOfRow(row.row)
    try {
      if (isHeaderRow(row.row)) {
        const index = new Index(decodeHeader(row), true, sources.lists)
        index.isReady = index.built === sources.ring.partitions
        lists.indexes.push(index)
      } else lists.dropped.push(lastId)
    } catch (failure) {
      onlyMalformed(failure)
      return done(undefined)
    }
    readHeaders(sources, { ...lists, lastId }, done)
  })
}

/**
 * Deletes the rest of the dropped indexes in the background. The start waits only for the indexes after the
 * last one in use, because new indexes will reuse their numbers. If a deletion fails, so does the next
 * commit.
 */
function resumeDeletions(
  { store, full }: IndexSources,
  dropped: readonly number[],
  lastUsed: number,
  done: () => void,
): void {
  if (full !== undefined) return done()
  for (const id of dropped) if (id < lastUsed) store.deleteRange(listRow(id), listRow(id + 1), () => {})
  if (dropped.every((id) => id < lastUsed)) done()
  else store.deleteRange(listRow(lastUsed + 1), allListRows.to, done)
}

function restoreChanges({ store, memory, ring }: IndexSources, all: readonly Index[], done: Found): void {
  const byPrefix = new Map<string, Index[]>()
  for (const index of all) byPrefix.set(index.prefix, [...(byPrefix.get(index.prefix) ?? []), index])
  const indexesOf = (key: Key) => byPrefix.get(key.slice(0, key.indexOf('\0') + 1)) ?? []
  const distrust = () => {
    for (const { sorted } of all) sorted.drop()
    done(undefined)
  }
  const readPage = (from: number): void => {
    const { page, cursor } = unflushedPage(memory, from, (key) => indexesOf(key).length > 0)
    const names = page.map(({ key, hash }) => objectRow(partitionOf(ring, hash), key))
    store.read(names, (error, rows) => {
      if (error !== undefined) return distrust()
      for (const [at, { key, hash, value }] of page.entries()) {
        const row = rows[at]
        if (row instanceof Error || (row !== undefined && !hasValidChecksum(row, hash))) return distrust()
        for (const index of indexesOf(key)) index.change(key, row && locate(row), locate(value))
      }
      if (cursor === 0) done(all)
      else readPage(cursor)
    })
  }
  readPage(0)
}
