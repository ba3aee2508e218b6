// Restores the sorted lists of a node at its start. It reads their headers, and turns the objects in memory
// that differ from their rows into unsaved changes. The cost depends on what was unflushed, not on the data.
//
// Invariant: lists are kept only if every write of an object row since they were built has maintained them.
// Otherwise all of them are deleted before the node writes its meta row, and are rebuilt later. That happens
// after an earlier release has used the store, after the store has lost data, and if a partition is marked
// unsound, which means that its rows were written outside the journal or could not be read.

import { latin1Slice, onlyMalformed, viewOf } from '../../base/bytes.js'
import type { Incarnation, Key } from '../../base/units.js'
import { partitionOf, type Ring } from '../../core/ring/ring.js'
import { modeAt } from '../../core/versions/encoded-object.js'
import { hasValidChecksum } from '../../core/versions/object-codec.js'
import type { VisitEntry } from '../../storage/buffer/live-entries.js'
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
import { List, locate } from '../lists/list.js'

export interface ListSources {
  readonly store: Store
  readonly memory: Pick<ObjectBuffer, 'eachEntry'>
  readonly ring: Ring
  /** The meta row that the previous incarnation left. */
  readonly meta: Meta | undefined
  readonly incarnation: Incarnation
  readonly isMemoryAlone: boolean
  /** Set if the disk is full, so that nothing may be written. */
  readonly full: Error | undefined
}

const pageRows = 1024

/** Receives undefined if the lists cannot be trusted. */
type Found = (lists: readonly List[] | undefined) => void

/** `lists` is undefined for a node without a disk. An error means that the store rejected a write. */
export function restoreLists(
  sources: ListSources,
  hasLostData: boolean,
  done: (error: Error | undefined, lists: readonly List[] | undefined) => void,
): void {
  const { store, meta, incarnation, full } = sources
  if (sources.isMemoryAlone) return done(undefined, undefined)
  const found: Found = (lists) => {
    if (full !== undefined) done(undefined, lists ?? [])
    else if (lists === undefined)
      store.deleteRange(allListRows.from, allListRows.to, (error) => done(error, []))
    else
      store.commit([ownerWrite((meta as Meta).incarnation, incarnation)], 'os', (error) => done(error, lists))
  }
  store.walk(allListRows.from, allListRows.to, 1, (error, [first]) => {
    if (error === undefined && first === undefined) return done(undefined, [])
    if (hasLostData || !isMaintained(first, meta)) return found(undefined)
    store.walk(unsoundBounds.after, unsoundBounds.before, 1, (failure, marks) => {
      if (failure !== undefined || marks.length > 0) found(undefined)
      else readHeaders(sources, 0, [], [], found)
    })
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

/** `dropped` collects the numbers of the lists whose deletion was interrupted. */
function readHeaders(
  sources: ListSources,
  lastId: number,
  lists: List[],
  dropped: number[],
  done: Found,
): void {
  const { after, before } = listsAfter(lastId)
  sources.store.walk(after, before, 1, (error, [row]) => {
    if (error !== undefined || (row === undefined && lists.length === 0)) return done(undefined)
    if (row === undefined)
      return resumeDeletions(sources, dropped, (lists.at(-1) as List).id, () =>
        restoreChanges(sources, lists, done),
      )
    const id = listIdOfRow(row.row)
    if (!isHeaderRow(row.row)) return readHeaders(sources, id, lists, [...dropped, id], done)
    try {
      const list = new List(decodeHeader(row), true)
      list.isReady = list.built === sources.ring.partitions
      lists.push(list)
    } catch (failure) {
      onlyMalformed(failure)
      return done(undefined)
    }
    readHeaders(sources, id, lists, dropped, done)
  })
}

/**
 * Deletes the rest of the dropped lists in the background. The start waits only for the lists after the last
 * one in use, because new lists will reuse their numbers. If a deletion fails, so does the next commit.
 */
function resumeDeletions(
  { store, full }: ListSources,
  dropped: readonly number[],
  lastUsed: number,
  done: () => void,
): void {
  if (full !== undefined) return done()
  for (const id of dropped) if (id < lastUsed) store.deleteRange(listRow(id), listRow(id + 1), () => {})
  if (dropped.every((id) => id < lastUsed)) done()
  else store.deleteRange(listRow(lastUsed + 1), allListRows.to, done)
}

interface Unflushed {
  readonly key: Key
  readonly hash: number
  readonly value: Uint8Array
  readonly lists: readonly List[]
}

function restoreChanges({ store, memory, ring }: ListSources, all: readonly List[], done: Found): void {
  const byPrefix = new Map<string, List[]>()
  for (const list of all) byPrefix.set(list.prefix, [...(byPrefix.get(list.prefix) ?? []), list])
  const readPage = (from: number): void => {
    const page: Unflushed[] = []
    const visit: VisitEntry = ({ bytes, hash, keyAt, valueAt, end }, isUnflushed) => {
      if (!isUnflushed && !modeAt(bytes, valueAt, end).volatile) return
      const key = latin1Slice(bytes, keyAt, valueAt) as Key
      const lists = byPrefix.get(key.slice(0, key.indexOf('\0') + 1))
      if (lists !== undefined) page.push({ key, hash, value: viewOf(bytes, valueAt, end), lists })
    }
    let cursor = from
    do cursor = memory.eachEntry(visit, cursor, pageRows)
    while (cursor !== 0 && page.length < pageRows)
    const names = page.map(({ key, hash }) => objectRow(partitionOf(ring, hash), key))
    store.read(names, (error, rows) => {
      if (error !== undefined) return done(undefined)
      for (const [at, { key, hash, value, lists }] of page.entries()) {
        const row = rows[at]
        if (row instanceof Error || (row !== undefined && !hasValidChecksum(row, hash)))
          return done(undefined)
        for (const list of lists) list.change(key, row && locate(row), locate(value))
      }
      if (cursor === 0) done(all)
      else readPage(cursor)
    })
  }
  readPage(0)
}
