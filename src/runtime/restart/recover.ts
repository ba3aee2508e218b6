// Recovery: the steps that an incarnation takes between opening its store and its first turn, both on threads
// and in the simulator:
//
//     redo log -> verdict -> lists -> lost rows -> meta row, high-water file -> hash trees, derived rows
//
// Invariant: an incarnation's number is on disk before it issues its first dot.

import { assert } from '../../base/assert.js'
import { copyBytes, isBytes } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import type { Incarnation, Key, Millis, Partition } from '../../base/units.js'
import { ListMemory } from '../../core/indexing/list-memory.js'
import { hashOf, partitionOf } from '../../core/ring/ring.js'
import { latestTimestamp as latestStampOf, modeOf } from '../../core/versions/encoded-object.js'
import type { Timestamp } from '../../core/versions/object.js'
import { hasValidChecksum } from '../../core/versions/object-codec.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import { encodeMeta, type Meta, metaRow } from '../../storage/meta.js'
import { type Adopted, assess, stampFloorOf, type Verdict } from '../../storage/recovery.js'
import { redoBounds } from '../../storage/redo-log/redo-record.js'
import { objectRow } from '../../storage/row-keys.js'
import type { Done, Store, Write } from '../../storage/store.js'
import { Trees } from '../commit/trees.js'
import { DerivedRows } from '../derived/derived-rows.js'
import { ShadowedValues } from '../key-stats/shadowed-values.js'
import { decodeKeyStats, keyStatsRow, type StoredKeyStats } from '../key-stats/stats-codec.js'
import type { IncarnationInfo, NodeStorage } from '../ports.js'
import type { RowCopy } from '../repair/copy-rows.js'
import { batchRows, restoreRedo } from './replay-log.js'
import { DerivedRestore } from './restore-derived.js'
import { type IndexSources, restoreIndexes } from './restore-indexes.js'
import { restoreTrees, type TreeSources } from './restore-trees.js'

export interface RecoverySources extends Omit<IndexSources, 'lists'> {
  readonly memory: ObjectBuffer
  /** The memory for the sorted lists, whose contents are discarded. */
  readonly listMemory: SharedArrayBuffer
  /** The result of `adoptMemory` on an earlier incarnation's memory. */
  readonly adopted: Adopted | undefined
  /** The largest n of any bucket. */
  readonly replicaCount: number
  /** True if the cluster is being created, so the node has acknowledged nothing. */
  readonly newborn: boolean
  /** The last batch in the high-water file, or undefined if the file is missing or corrupt. */
  readonly highWater: number | undefined
  /** The last batch of this node that the other nodes remember. */
  readonly peersSaw: number
  /** Set if the store is being repaired, and must first get the rows of the stores that were set aside. */
  readonly repair?: RowCopy | undefined
  /** The highest `purgedUntil` of any node. */
  readonly purgedUntil: Timestamp
  /** The highest timestamp that any node has written. */
  readonly latestStamp: Timestamp
  readonly wall: Millis
  /** Set if part or all of the store is known to be lost. */
  readonly corruption: Error | undefined
  /**
   * Called once the meta row is on disk, so the high-water file may name this incarnation. Throws if that
   * write fails.
   */
  readonly begun: (incarnation: Incarnation, sequence: number) => void
}

/** The summaries that recovery restores instead of reading the objects. */
type Summaries = Pick<NodeStorage, 'trees' | 'derived' | 'shadowed' | 'rowStats'>

export interface Recovered extends Omit<NodeStorage, 'memory' | 'store' | 'highWater' | 'logged' | 'full'> {
  readonly verdict: Verdict
  readonly incarnationInfo: IncarnationInfo
}

/** The store could not be read or written. `corruption` describes the data loss found so far. */
export interface NotRecovered {
  readonly failed: 'to read' | 'to write'
  readonly error: Error
  readonly corruption: Error | undefined
}

export type Recovery = (outcome: Recovered | NotRecovered) => void

/** Replays the redo log, and starts the incarnation from the result. */
export function recover(sources: RecoverySources, done: Recovery): void {
  const { store, memory, ring } = sources
  restoreRedo({ store, memory, partitionOf: (hash) => partitionOf(ring, hash) }, (error, lost) => {
    const corruption = sources.corruption ?? lost
    if (error !== undefined) done({ failed: 'to read', error, corruption })
    else withIndexes({ ...sources, corruption }, done)
  })
}

function withIndexes(sources: RecoverySources, done: Recovery): void {
  const lists = new ListMemory(sources.listMemory)
  restoreIndexes({ ...sources, lists }, lossesOf(sources).amnesia, (error, indexes) => {
    if (error !== undefined) done({ failed: 'to write', error, corruption: sources.corruption })
    else
      startIncarnation(sources, (outcome) =>
        done('incarnationInfo' in outcome ? { ...outcome, lists, indexes } : outcome),
      )
  })
}

type Started = Omit<Recovered, 'lists'>

function startIncarnation(sources: RecoverySources, done: (outcome: Started | NotRecovered) => void): void {
  const { store, memory, ring, adopted, corruption, full } = sources
  const verdict = lossesOf(sources)
  const meta = nextMeta(sources, verdict)
  const fail = (failed: NotRecovered['failed'], error: Error) => done({ failed, error, corruption })
  // A loss must be recorded on disk before the node starts serving.
  if (full !== undefined && (verdict.amnesia || sources.meta === undefined)) return fail('to write', full)
  if (adopted === undefined) memory.hasAllRows = sources.newborn || sources.isMemoryAlone
  if (verdict.lacksSince !== undefined) memory.isNodeComplete = false
  assertSucceeds(sources, verdict, meta)

  const writeRows: Done = (error) => {
    if (error !== undefined) fail('to write', error)
    else if (full !== undefined) readTrees(undefined)
    else store.commit([{ row: metaRow, value: encodeMeta(meta) }], 'disk', readTrees)
  }
  const readTrees: Done = (error) => {
    if (error !== undefined) return fail('to write', error)
    try {
      if (full === undefined) sources.begun(meta.incarnation, meta.sequence)
    } catch (unwritten) {
      return fail('to write', unwritten as Error)
    }
    summariesOf(sources, verdict.amnesia ? 'all' : 'unsound', (found) => {
      if (found instanceof Error) fail('to read', found)
      else
        readKeyStats(sources, verdict, (keyStats) =>
          done(recoveredOf(sources, verdict, meta, found, keyStats)),
        )
    })
  }
  const rewrite: Done = (error) => {
    if (error !== undefined) fail('to write', error)
    else rewriteRows({ store, memory, partitionOf: (hash) => partitionOf(ring, hash) }, writeRows)
  }
  // Rewriting also deletes the redo log, whose objects may be older than the merged rows.
  if (sources.repair !== undefined) sources.repair.run(sources, rewrite)
  else if (adopted !== undefined && verdict.amnesia) rewrite(undefined)
  else writeRows(undefined)
}

/** Checks the meta row of a new incarnation against everything that the earlier ones left. */
function assertSucceeds(sources: RecoverySources, { amnesia }: Verdict, next: Meta): void {
  const { meta, adopted, highWater = 0, peersSaw, full, isMemoryAlone, newborn } = sources
  const known = Math.max(meta?.sequence ?? 0, highWater, peersSaw)
  assert(full !== undefined || next.sequence > known, 'a batch number is never reused')
  assert(
    next.stampFloor >= Math.max(sources.latestStamp, adopted?.latestStamp ?? 0),
    'a new incarnation issues timestamps above all stored ones',
  )
  assert((next.purgedUntil ?? 0) >= (meta?.purgedUntil ?? 0), 'a node never forgets how far it has reaped')
  assert(!amnesia || next.lacksSince === 0, 'a node that has lost rows compares all objects with its peers')
  if (meta === undefined || isMemoryAlone || newborn) return
  assert(amnesia || meta.sequence === known, 'a store that ends before an acknowledged batch has lost rows')
  assert(
    adopted !== undefined || next.lacksSince !== undefined || (meta.clean && meta.lacksSince === undefined),
    'without its memory, a node starts complete only if it was complete at a graceful shutdown',
  )
}

/** Determines which acknowledged writes the node may be missing. */
function lossesOf(sources: RecoverySources): Verdict {
  const { adopted, newborn, corruption, highWater } = sources
  if (!sources.isMemoryAlone)
    return assess({
      ...sources,
      highWater,
      isRepaired: sources.repair?.hasSources === true,
      corruption: corruption?.message,
    })
  // Without a disk, the node either has all of the previous incarnation's memory, or must catch up on
  // everything.
  const isWhole = adopted === undefined ? newborn : adopted.wasComplete && adopted.dropped === 0
  return { lacksSince: isWhole ? undefined : 0, amnesia: false, reason: 'kept in memory only' }
}

function nextMeta(sources: RecoverySources, { lacksSince }: Verdict): Meta {
  const { meta, adopted, highWater = 0, peersSaw, incarnation, latestStamp, wall, full } = sources
  const { storedUntil = 0, peers = [] } = meta ?? {}
  const last = Math.max(meta?.sequence ?? 0, highWater, peersSaw)
  const sequence = full === undefined ? last + 1 : last
  const stampFloor = stampFloorOf(meta, adopted, latestStamp, wall)
  const purgedUntil = Math.max(sources.purgedUntil, meta?.purgedUntil ?? 0)
  return { incarnation, sequence, storedUntil, stampFloor, clean: false, lacksSince, peers, purgedUntil }
}

function summariesOf(
  sources: RecoverySources,
  rescan: TreeSources['rescan'],
  done: (found: Summaries | Error) => void,
): void {
  const { ring, store, memory, adopted } = sources
  const trees = new Trees(ring.partitions)
  const derived = new DerivedRows(memory, ring.partitions)
  const restore = new DerivedRestore(derived)
  const shadowed = new ShadowedValues()
  const restored: Done = (error) => {
    if (error === undefined) {
      const rowStats = restore.verify(trees, rescan !== 'none')
      shadowed.noteAll(memory)
      return done({ trees, derived, shadowed, rowStats: adopted === undefined ? rowStats : undefined })
    }
    // Some objects cannot be read. The node serves the others until a walk meets the corruption, and the
    // machine has the store repaired.
    if (rescan === 'none') done(error)
    else summariesOf(sources, 'none', (found) => done(found instanceof Error ? error : found))
  }
  const onReplaced = restore.replaces.bind(restore)
  const treeSources = { ...sources, rescan, hashOf: (key: Key) => hashOf(ring, key), onReplaced }
  let readsLeft = 2
  const afterRead = () => {
    if (--readsLeft === 0) restoreTrees(trees, treeSources, restored)
  }
  shadowed.read(store, afterRead)
  restore.read(store, afterRead)
}

/**
 * Reads the statistics that the previous incarnation saved. There are none if it did not shut down
 * gracefully, or ran a version without statistics.
 */
function readKeyStats(
  { store, meta, ring, adopted }: RecoverySources,
  { amnesia }: Verdict,
  done: (keyStats: StoredKeyStats | undefined) => void,
): void {
  if (meta?.clean !== true || adopted !== undefined || amnesia) return done(undefined)
  store.read([keyStatsRow], (error, [row]) => {
    const isThere = error === undefined && isBytes(row)
    done(isThere ? decodeKeyStats(row, meta, ring.partitions) : undefined)
  })
}

/** A predecessor that left its memory belongs to the same run, so its stored time confirms nothing. */
function confirmedWallOf({ newborn, meta, adopted }: RecoverySources): Millis | undefined {
  if (newborn) return undefined
  return meta === undefined || adopted !== undefined ? 0 : meta.storedUntil + limits.clockJumpMs
}

function recoveredOf(
  sources: RecoverySources,
  verdict: Verdict,
  { incarnation, stampFloor, sequence, purgedUntil = 0 }: Meta,
  summaries: Summaries,
  keyStats: StoredKeyStats | undefined,
): Started {
  const { replicaCount } = sources
  const { lacksSince } = verdict
  const catchUp = lacksSince === undefined ? undefined : { since: lacksSince, replicaCount }
  return {
    verdict,
    incarnationInfo: { incarnation, stampFloor, catchUp },
    ...summaries,
    sequence,
    purgedUntil,
    confirmedWall: confirmedWallOf(sources),
    keyStats,
  }
}

// Rewrites the rows of all objects in memory, after the store has lost rows while the previous incarnation's
// memory survived. Otherwise, these objects would never get a row: a peer's replica equals the object in
// memory, so it causes no write, and an eviction would then lose the object.
//
// Invariant: a flushed object in memory is equal to its row.

/** The number of index slots visited between two checks of the batch size. */
const slotsPerStep = 64
const batchBytes = 2 * 1024 * 1024
/** Rewriting more objects would exceed the startup time limit, so they are dropped. The peers resend them. */
const objectsMax = 4_000_000
const bytesMax = 1024 * 1024 * 1024

export interface RowSources {
  readonly store: Store
  readonly memory: Pick<ObjectBuffer, 'walk' | 'dropFlushed' | 'objects' | 'liveBytes'>
  readonly partitionOf: (hash: number) => Partition
}

/**
 * Call this before anything is put into memory, and before the meta row is written. After that, the next
 * incarnation assumes that the store is complete.
 */
export function rewriteRows({ store, memory, partitionOf }: RowSources, done: Done): void {
  if (memory.objects > objectsMax || memory.liveBytes > bytesMax) {
    memory.dropFlushed()
    return done(undefined)
  }
  let cursor = 0
  const next = (): void => {
    const writes: Write[] = []
    let bytes = 0
    do {
      cursor = memory.walk(cursor, slotsPerStep, (key, hash, value) => {
        if (modeOf(value).volatile) return
        bytes += value.length
        writes.push({ row: objectRow(partitionOf(hash), key), value: copyBytes(value) })
      })
    } while (cursor !== 0 && writes.length < batchRows && bytes < batchBytes)
    store.commit(writes, 'os', (error) => {
      if (error !== undefined) done(error)
      else if (cursor !== 0) next()
      // The log may be older than these rows, and a later incarnation would overwrite them with it.
      else store.deleteRange(redoBounds.after, redoBounds.before, done)
    })
  }
  next()
}

// Adopts the previous incarnation's object buffer, when only its thread died and not the process. Drops
// corrupt objects, and finds the latest timestamp.

export function adoptMemory(memory: ObjectBuffer): Adopted {
  const wasComplete = memory.isNodeComplete
  let latestStamp = 0
  const { dropped } = memory.adopt((_key, hash, value) => {
    if (!hasValidChecksum(value, hash)) return false
    latestStamp = Math.max(latestStamp, latestStampOf(value))
    return true
  })
  return { dropped, wasComplete, latestStamp }
}
