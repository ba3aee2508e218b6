// Restores a new incarnation's hash trees from the tree rows that the previous one wrote, and adds the
// unflushed objects in memory. A partition's objects are reread only if its tree rows are missing, corrupt or
// marked unsound.

import { latin1Slice, Malformed, viewOf } from '../../base/bytes.js'
import type { Key, Partition } from '../../base/units.js'
import { isHintKey } from '../../core/protocol/hint.js'
import { modeAt } from '../../core/versions/encoded-object.js'
import type { VisitEntry } from '../../storage/buffer/live-entries.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import { allObjectBounds, type Bounds, keyOfRow, objectRow, partitionBounds } from '../../storage/row-keys.js'
import type { Done, Row, RowKey, Store } from '../../storage/store.js'
import {
  decodeChanges,
  decodeLeaves,
  isMarker,
  kindOfTreeRow,
  numberOfTreeRow,
  treeBounds,
  treeMarkerRow,
} from '../../storage/tree-rows.js'
import type { Trees } from '../commit/trees.js'
import type { KeyedObject } from './replay-log.js'

export interface TreeSources {
  readonly store: Store
  readonly hashOf: (key: Key) => number
  /**
   * Which objects to reread:
   * - `unsound`: those in partitions without sound tree rows.
   * - `all`: all of them, because the store has lost data or that could not be ruled out.
   * - `none`: none, because some objects cannot be read. The tree rows must suffice, and comparisons correct
   *   them.
   */
  readonly rescan: 'unsound' | 'all' | 'none'
  /**
   * Nothing may be put into the buffer until the trees are restored, so that objects do not move. For each
   * object whose row is missing or outdated, the buffer is given the signature of what the store holds.
   */
  readonly memory: Pick<ObjectBuffer, 'eachEntry' | 'correctStaleRow'>
  /** Called for each row that an unflushed or volatile object in memory replaces. */
  readonly onReplaced?: (partition: Partition, key: Key, hash: number, row: Uint8Array) => void
}

const pageRows = 1024

/** Fills new trees. Calls back when they are complete, or with the store's error. */
export function restoreTrees(trees: Trees, sources: TreeSources, done: Done): void {
  const rows: Row[] = []
  walkAll(
    sources.store,
    treeBounds,
    (page) => void rows.push(...page),
    (error) => {
      if (error !== undefined) return done(error)
      const again = sources.rescan === 'all' ? 'all' : loadTrees(trees, rows, sources.rescan === 'none')
      if (again === 'all' && sources.rescan === 'none')
        return done(new Malformed('no rows of the hash trees'))
      const bounds = again === 'all' ? [allObjectBounds] : again.map(partitionBounds)
      if (bounds.length > 0) trees.rewrite(rows.map(({ row }) => row).filter((row) => row !== treeMarkerRow))
      rescan(trees, sources, bounds, (failure) => {
        if (failure !== undefined) return done(failure)
        restoreMemory(trees, sources, done)
      })
    },
  )
}

/**
 * Loads the trees from their rows, including unsound ones if `withUnsound` is set. Returns the partitions
 * whose objects must be reread.
 */
function loadTrees(trees: Trees, rows: readonly Row[], withUnsound: boolean): readonly Partition[] | 'all' {
  const marker = rows.find(({ row }) => row === treeMarkerRow)
  if (marker === undefined || !isMarker(marker.value, trees.partitions, trees.leaves)) return 'all'
  const unsound = new Set<Partition>()
  // The unsound marks stay in the store, so the next incarnation tries again to read these partitions.
  if (!withUnsound)
    for (const { row } of rows) if (kindOfTreeRow(row) === 'u') unsound.add(numberOfTreeRow(row))
  const isSound = (slot: number) => !unsound.has(slot & 0xffff)
  try {
    const leaves: [number, Uint32Array][] = []
    const changes: [RowKey, ReturnType<typeof decodeChanges>][] = []
    for (const { row, value } of rows) {
      const kind = kindOfTreeRow(row)
      const number = numberOfTreeRow(row)
      if (kind === 'p' && isSound(number)) leaves.push([number, decodeLeaves(value, trees.leaves)])
      else if (kind === 'd') changes.push([row, decodeChanges(value).filter(({ slot }) => isSound(slot))])
    }
    for (const [slot, words] of leaves) trees.restoreLeaves(slot, words)
    for (const [row, of] of changes) trees.restoreChanges(row, of)
  } catch (error) {
    if (error instanceof Malformed) return 'all'
    throw error
  }
  trees.rowsRestored()
  return [...unsound]
}

function rescan(trees: Trees, sources: TreeSources, ranges: readonly Bounds[], done: Done): void {
  const take = (page: readonly Row[]) => {
    for (const { row, value } of page) trees.restoreRow(sources.hashOf(keyOfRow(row)), value)
  }
  let at = 0
  const next = (): void => {
    const range = ranges[at++]
    if (range === undefined) return done(undefined)
    walkAll(sources.store, range, take, (error) => (error === undefined ? next() : done(error)))
  }
  next()
}

/** Returns the next page of the unflushed and volatile objects in memory. The last page has the cursor 0. */
export function unflushedPage(
  memory: Pick<ObjectBuffer, 'eachEntry'>,
  from: number,
  isWanted: (key: Key) => boolean,
): { page: KeyedObject[]; cursor: number } {
  const page: KeyedObject[] = []
  const visit: VisitEntry = ({ bytes, hash, keyAt, valueAt, end }, isUnflushed) => {
    if (!isUnflushed && !modeAt(bytes, valueAt, end).volatile) return
    const key = latin1Slice(bytes, keyAt, valueAt) as Key
    if (isWanted(key)) page.push({ key, hash, value: viewOf(bytes, valueAt, end) })
  }
  let cursor = from
  do cursor = memory.eachEntry(visit, cursor, pageRows)
  while (cursor !== 0 && page.length < pageRows)
  return { page, cursor }
}

/** Adds the unflushed and volatile objects in memory, possibly many millions, a few index slots at a time. */
function restoreMemory(trees: Trees, sources: TreeSources, done: Done, from = 0): void {
  const { memory, store } = sources
  const { page, cursor } = unflushedPage(memory, from, (key) => !isHintKey(key))
  // The trees rule out most keys that the store does not hold, which saves most of the time of these reads.
  const asked = page.filter(({ hash }) => trees.mayStore(hash))
  const rows = asked.map(({ key, hash }) => objectRow(trees.partitionOf(hash), key))
  store.read(rows, (error, values) => {
    if (error !== undefined) return done(error)
    let index = 0
    page.forEach((object) => {
      const { key, hash, value } = object
      const row = object === asked[index] ? values[index++] : undefined
      if (row instanceof Error) trees.markUnsound(trees.partitionOf(hash))
      else if (row !== undefined) sources.onReplaced?.(trees.partitionOf(hash), key, hash, row)
      const stored = trees.restoreMemory(hash, value, row instanceof Error ? undefined : row)
      memory.correctStaleRow(key, hash, stored)
    })
    if (cursor === 0) done(undefined)
    else restoreMemory(trees, sources, done, cursor)
  })
}

export function walkAll(
  store: Store,
  bounds: Bounds,
  take: (rows: readonly Row[]) => void,
  done: Done,
): void {
  store.walk(bounds.after, bounds.before, pageRows, (error, rows) => {
    if (error !== undefined) return done(error)
    take(rows)
    const last = rows.at(-1)
    if (rows.length < pageRows || last === undefined) return done(undefined)
    walkAll(store, { ...bounds, after: last.row }, take, done)
  })
}
