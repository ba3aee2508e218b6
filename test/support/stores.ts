// The stores that the running version of Node.js can use. CI runs the long tests on a version with SQLite.

import type { StoreKind } from '../../dist/storage/store.js'

export const availableStores: readonly StoreKind[] = ['rocksdb', 'sqlite']
