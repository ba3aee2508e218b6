// The stores on which the tests of storage run.

import type { StoreKind } from '../../dist/storage/store.js'

export const availableStores: readonly StoreKind[] = ['rocksdb', 'sqlite']
