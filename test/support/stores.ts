// The stores that the running version of Node.js can use. CI runs the long tests on a version with SQLite.

import type { StoreKind } from '../../dist/storage/store.js'

export const hasSqlite = process.getBuiltinModule('node:sqlite') !== undefined
export const availableStores: readonly StoreKind[] = hasSqlite ? ['rocksdb', 'sqlite'] : ['rocksdb']
