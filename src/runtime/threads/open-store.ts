// Promise wrappers for the store operations that an incarnation needs at startup: opening the store and
// reading its meta row, redo log and membership history.

import { isBytes } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import { attempt } from '../../base/system/attempt.js'
import type { NodeId } from '../../base/units.js'
import { decodeHistory, emptyHistory, type History } from '../../core/membership/history.js'
import { hostsOwner } from '../../core/protocol/hint.js'
import { decodeMeta, type Meta, membershipRow, metaRow } from '../../storage/meta.js'
import { objectsFolder } from '../../storage/missing-store.js'
import { fileBytesDefault } from '../../storage/redo-log/entry-log.js'
import type { OpenedStore } from '../../storage/redo-log/logged-store.js'
import {
  openRocksStore,
  openRocksStoreToRead,
  type RocksOptions,
} from '../../storage/rocksdb/rocksdb-store.js'
import { hintBounds } from '../../storage/row-keys.js'
import {
  checkpointBytesDefault,
  openSqliteStore,
  openSqliteStoreToRead,
  type SqliteOptions,
} from '../../storage/sqlite/sqlite-store.js'
import { type Store, type StoreKind, untilDone } from '../../storage/store.js'
import { type BucketMode, findModes, type ModeSources } from '../background/bucket-modes.js'
import { staggered } from '../stagger.js'

export interface StoreOptions extends RocksOptions, SqliteOptions {
  readonly kind: StoreKind
}

/** All nodes share RocksDB's background threads. There are two, or more if many nodes have a core each. */
export function storeOptions(nodes: number, cores: number): RocksOptions {
  return { backgroundJobs: Math.max(2, Math.ceil(Math.min(nodes, cores) / 2)) }
}

/** Applications share threads to save resources, and even an empty redo log keeps two files. */
export const smallFootprint = { logFileBytes: 1024 * 1024 } as const

/** Keeps the nodes from preparing log files, flushing memtables and checkpointing at the same moment. */
export function withStaggeredSizes(options: StoreOptions, node: NodeId): StoreOptions {
  const { logFileBytes = fileBytesDefault, writeBufferBytes } = options
  return {
    ...options,
    logFileBytes: staggered(logFileBytes, node),
    checkpointBytes: staggered(checkpointBytesDefault, node),
    ...(writeBufferBytes !== undefined && { writeBufferBytes: staggered(writeBufferBytes, node) }),
  }
}

/** Opens a store read-only. `refusal` is the error of its commits, and is thrown if its logs have a gap. */
export function openReadOnly(dir: string, options: StoreOptions, refusal: Error): Promise<Store> {
  const open = options.kind === 'sqlite' ? openSqliteStoreToRead : openRocksStoreToRead
  return open(`${dir}/${objectsFolder}`, options, refusal)
}

/** Opens a store on a full disk read-only. Throws `full` if that fails. */
export function openStoreToRead(dir: string, options: StoreOptions, full: Error): Promise<Store> {
  return openReadOnly(dir, options, full).catch(() => Promise.reject(full))
}

/** Opens the store in a node's directory, and creates it if it is missing. */
export function openStore(dir: string, options: StoreOptions): Promise<OpenedStore> {
  if (options.kind === 'sqlite') return openSqliteStore(`${dir}/${objectsFolder}`, options)
  return new Promise((resolve, reject) => {
    openRocksStore(`${dir}/${objectsFolder}`, options, (error, store, corruption) => {
      if (error !== undefined || store === undefined) reject(error)
      else resolve({ store, corruption })
    })
  })
}

/**
 * Rejects a store that contains hints for other hosts. Only later versions write those, and this version
 * would never deliver them.
 */
export function refuseHintsForHosts(store: Store, dir: string): Promise<void> {
  const { after, before } = hintBounds(hostsOwner)
  return new Promise((resolve, reject) => {
    // Ignore corruption here. It surfaces when the rows themselves are needed.
    store.walk(after, before, 1, (_error, rows) => {
      if (rows.length === 0) return resolve()
      const reason = `${dir} contains hints for other hosts, which this version of ringspun does not support`
      reject(new RingspunError('data-dir-format', reason, { dir }))
    })
  })
}

export function closeStore(store: Store): Promise<void> {
  return untilDone((done) => store.close(done))
}

export function readMeta(store: Store): Promise<Meta | undefined> {
  return new Promise((resolve, reject) => {
    store.read([metaRow], (error, [row]) => {
      if (error !== undefined) return reject(error)
      if (row === undefined) return resolve(undefined)
      if (row instanceof Error) return reject(row)
      // A node with a corrupt meta row is treated as having lost its data.
      resolve(attempt(() => decodeMeta(row)))
    })
  })
}

/** Returns an empty history if the row is missing or corrupt. The other nodes will send the history again. */
export function readHistory(store: Store): Promise<History> {
  return new Promise((resolve) => {
    store.read([membershipRow], (error, [row]) => {
      if (error !== undefined || !isBytes(row)) return resolve(emptyHistory)
      resolve(attempt(() => decodeHistory(row)) ?? emptyHistory)
    })
  })
}

/**
 * Returns the modes of all buckets that have objects in the store or unflushed in memory. Call it before the
 * first flush. An unreadable row does not fail a search for names, which the other replicas report too.
 */
export function readModes(sources: ModeSources, wanted: 'modes' | 'names'): Promise<readonly BucketMode[]> {
  return new Promise((resolve, reject) => {
    findModes(sources, (error, modes) =>
      error === undefined || wanted === 'names' ? resolve(modes) : reject(error),
    )
  })
}
