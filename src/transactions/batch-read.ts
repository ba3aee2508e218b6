// Reads several keys of one bucket so that each transaction is seen whole or not at all. Unlike a
// transaction, it locks nothing and creates no versions, so it delays no writer and leaves every context
// valid.
//
// Invariant: the read takes a bounded number of steps, however often the keys change.

import type { Key, Millis } from '../base/units.js'
import { isDataType, isSameVersion } from './exact-keys.js'
import type { Versions } from './transaction.js'
import type { Transactions } from './transactions.js'

/** After this many passes over keys that keep changing, the read uses a snapshot. */
const passesMax = 4

/** `timeoutMs` applies to each step. */
export async function readBatch(
  { keys: exact, ports, resolver, snapshots }: Transactions,
  keys: readonly Key[],
  timeoutMs: Millis,
): Promise<Versions> {
  let previous: Versions | undefined
  for (let pass = 0; pass < passesMax; pass++) {
    const current = await exact.inGroups(keys, (key) => resolver.read(key, ports.now() + timeoutMs))
    if (previous !== undefined && areUnchanged(previous, current)) return current
    previous = current
  }
  const snapshot = await snapshots.open(timeoutMs)
  try {
    return await snapshot.readKeys(keys)
  } finally {
    void snapshot.close()
  }
}

/**
 * If two passes agree, the keys held these versions at one moment between them. A counter, map or set may
 * differ, because no transaction writes one.
 */
function areUnchanged(first: Versions, second: Versions): boolean {
  return first.every(
    (object, at) => isSameVersion(object, second[at]) || (isDataType(object) && isDataType(second[at])),
  )
}
