// The passes of an isolated read (isolated-read.ts) over given keys of a bucket that may contain locks. Two
// passes that find the same versions confirm each other, so transactions on other keys do not disturb it.
//
// Invariant: the read locks nothing, so it delays no writer and leaves every context valid.

import type { Key, Millis } from '../base/units.js'
import { isDataType, isSameVersion } from './exact-keys.js'
import type { ReadView } from './isolated-read.js'
import type { Versions } from './transaction.js'
import type { Transactions } from './transactions.js'

export class BatchRead {
  /** Whether the last two passes agree. */
  isConsistent = false
  private previous: Versions | undefined

  /** `timeoutMs` applies to each step. */
  constructor(
    private readonly transactions: Transactions,
    private readonly timeoutMs: Millis,
  ) {}

  async pass(keys: readonly Key[], { snapshot }: ReadView): Promise<Versions> {
    if (snapshot !== undefined) return snapshot.readKeys(keys)
    const { keys: exact, ports, resolver } = this.transactions
    const current = await exact.inGroups(keys, (key) => resolver.read(key, ports.now() + this.timeoutMs))
    this.isConsistent = this.previous !== undefined && areUnchanged(this.previous, current)
    this.previous = current
    return current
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
