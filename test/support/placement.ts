// Chooses where the nodes of a test's cluster run. Starting worker threads is the main cost of many tests
// that are not about threads. CI therefore runs the files below with `threads: 0`, except for a quarter of
// them that the rotation number chooses. Outside CI, they always use worker threads.

import { expect } from 'vitest'
import { rotation } from './rotation.js'

/** Every test in these files must pass both with and without worker threads. */
const notAboutThreads = [
  'test/adapters/awaited-bucket.system.test.ts',
  'test/adapters/bullmq.system.test.ts',
  'test/adapters/jobs/differential.long.test.ts',
  'test/adapters/refusals.system.test.ts',
  'test/bad-inputs/data-directory.long.test.ts',
  'test/client/bucket-identity.system.test.ts',
  'test/client/cache/failures.system.test.ts',
  'test/client/cache/many.system.test.ts',
  'test/client/cache/namespaces.system.test.ts',
  'test/client/cache/restart.long.test.ts',
  'test/client/cache/uncacheable.system.test.ts',
  'test/client/data-types.system.test.ts',
  'test/client/databases.system.test.ts',
  'test/client/home/local-copies.long.test.ts',
  'test/client/home/several-hosts.long.test.ts',
  'test/client/internal-buckets.system.test.ts',
  'test/client/plain-results.system.test.ts',
  'test/client/reused-options.system.test.ts',
  'test/client/shared-signal.system.test.ts',
  'test/client/snapshots.long.test.ts',
  'test/client/transaction-reads.long.test.ts',
  'test/client/transactions.system.test.ts',
  'test/import-export/round-trip.long.test.ts',
  'test/scenarios/clears/clears.long.test.ts',
  'test/scenarios/corruption/no-operator.long.test.ts',
  'test/scenarios/durability/data-directory.long.test.ts',
  'test/scenarios/durability/releases.long.test.ts',
  'test/scenarios/durability/sqlite-directory.long.test.ts',
  'test/scenarios/puts-and-gets/new-user.long.test.ts',
  'test/scenarios/versions/bucket-modes.long.test.ts',
  'test/scenarios/versions/timestamps-after-restart.system.test.ts',
  'test/storage/backup/backup.system.test.ts',
  'test/storage/backup/restore.long.test.ts',
]

/** Returns the cluster options for the test file that is running. */
export function placement(): { readonly threads?: number } {
  const { testPath } = expect.getState()
  const position = notAboutThreads.findIndex((file) => testPath?.endsWith(file))
  return rotation === undefined || position < 0 || position % 4 === rotation % 4 ? {} : { threads: 0 }
}
