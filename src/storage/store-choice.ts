// Chooses between RocksDB and SQLite for a data directory. RocksDB is the default, and SQLite is used on
// request or where RocksDB does not load.
//
// Invariant: all nodes of a directory use one kind of store, which is recorded before the first store is
// created and never changes afterwards.

import { RingspunError } from '../base/errors.js'
import type { DataDirectory } from './data-directory.js'
import { rocksDB } from './rocksdb/binding.js'
import { sqlite } from './sqlite/binding.js'
import type { StoreKind } from './store.js'

export interface StoreChoice {
  /** Undefined if the directory has no stores, and neither kind can be used here. */
  readonly kind: StoreKind | undefined
  /** The reason why RocksDB was passed over in this call, if it was. */
  readonly obstacle?: RingspunError
}

/** Throws `storage-unavailable` if the store that was asked for cannot be used here. */
export function chooseStore(directory: DataDirectory, wanted: StoreKind | undefined): StoreChoice {
  const existing = directory.store()
  // The nodes load RocksDB themselves, and report its errors.
  if (existing === 'rocksdb') return { kind: existing }
  const required = existing ?? wanted
  if (required === 'rocksdb') {
    rocksDB()
    return { kind: required }
  }
  if (required === 'sqlite') return { kind: useSqlite(directory) }
  const obstacle = loadError(rocksDB)
  if (obstacle === undefined) return { kind: 'rocksdb' }
  const missing = loadError(sqlite)
  if (missing === undefined) return { kind: useSqlite(directory), obstacle }
  const reason = `${obstacle.message}. As an alternative, ${missing.message}`
  return { kind: undefined, obstacle: new RingspunError('storage-unavailable', reason, {}, obstacle.cause) }
}

function useSqlite(directory: DataDirectory): StoreKind {
  sqlite()
  directory.need('sqlite')
  return 'sqlite'
}

function loadError(load: () => unknown): RingspunError | undefined {
  try {
    load()
    return undefined
  } catch (error) {
    // An install in progress says nothing about the platform, and must not decide the store for good.
    if ((error as RingspunError).code === 'package-changed') throw error
    return error as RingspunError
  }
}
