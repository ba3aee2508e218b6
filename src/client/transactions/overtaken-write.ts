// Stops waiting for an exact write whose gateway runs on a node that hangs. Other writes wait for such a
// gateway until the deadline, because they cannot be repeated. Locks and transactions can repeat theirs, so
// they need the error earlier. A shorter timeout would also fail writes on nodes that are merely slow.
// Instead, a late write is followed by a read of its key, which goes to a healthy gateway.
//
// Invariant: the wait ends early only after a later read of the key has succeeded.

import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import type { TransactionPorts } from '../../transactions/ports.js'

const probeAfterMs: Millis = 1_000
/** Gives the gateway time to resend a write that the former decider never started. */
const graceMs: Millis = 250

/** Settles like `write`, or fails with the indeterminate `coordinator-lost` if `read` overtakes it. */
export function unlessOvertaken<R>(
  clock: Pick<TransactionPorts, 'after'>,
  write: Promise<R>,
  read: () => Promise<unknown>,
): Promise<R> {
  return new Promise((resolve, reject) => {
    let isSettled = false
    const giveUp = () => reject(new RingspunError('coordinator-lost', "the write's node is unresponsive"))
    const overtaken = () => {
      if (!isSettled) cancelTimer = clock.after(graceMs, giveUp)
    }
    // If the read fails, a repeated write would fail too.
    let cancelTimer = clock.after(probeAfterMs, () => void read().then(overtaken, () => {}))
    void write.then(resolve, reject).then(() => {
      isSettled = true
      cancelTimer()
    })
  })
}
