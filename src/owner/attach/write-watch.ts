// Notices the writes of attached threads, so that a holder knows whether anyone would wait for its successor.
//
// Invariant: it does not rely on a socket client's counters. They arrive only once a second, and never from
// another release, so those writes are counted where the holder receives them.

import { attempt } from '../../base/system/attempt.js'
import type { NodeId } from '../../base/units.js'
import type { FromAttached } from '../../client/attach/handle.js'
import type { CacheTables } from '../../client/cache/thread/tables.js'
import { isForRelay } from '../../runtime/relay/messages.js'
import { carriesWrite, isWrite } from '../../runtime/relay/relayed-writes.js'
import { fieldsOf } from '../../runtime/shared/counters.js'

const writesField = fieldsOf.bucket.indexOf('writes')

export class WriteWatch {
  private received = 0

  constructor(
    private readonly tables: CacheTables,
    /** Returns the attached threads that share the cluster's memory. */
    private readonly threadsWithMemory: () => readonly NodeId[],
  ) {}

  /** A number that changes whenever an attached thread writes to a bucket or a cache. */
  get progress(): number {
    const { counters, invalidations } = this.tables
    let sum = this.received + invalidations.last
    for (const thread of this.threadsWithMemory()) {
      sum += counters.acknowledgedWrites(thread)
      // A write to the cache front takes no request, so only its bucket counts it.
      for (const { kind, values } of counters.groupsOf(thread))
        if (kind === 'bucket') sum += values[writesField] as number
    }
    return sum
  }

  /** Inspects a message from an attached thread. The message's own handler reports a malformed one. */
  receive(message: FromAttached): void {
    if (attempt(() => isWriteMessage(message))) this.received++
  }
}

function isWriteMessage(message: FromAttached): boolean {
  if (isForRelay(message)) return carriesWrite(message)
  if (message.type !== 'ask') return false
  const { wanted } = message
  return wanted.type === 'clear' || (wanted.type === 'decide' && isWrite(wanted.request))
}
