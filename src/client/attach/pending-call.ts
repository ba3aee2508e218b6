// The calls that an attached thread asks the owning thread to run: how long it waits for them, and which of
// them the next holder may run again.

import { type ErrorCode, type ErrorDetails, RingspunError, withRemedy } from '../../base/errors.js'
import { within } from '../../runtime/threads/within.js'
import type { Failure, OwnerRequest } from './handle.js'

/** How long to wait for the owning thread to store a change, which includes waiting for other clients. */
const ownerMsMax = 30_000

/** A call to the owning thread that is waiting for its response. */
export interface PendingCall {
  readonly wanted: OwnerRequest
  /** Replaces the code of the owning thread's error. */
  readonly code?: ErrorCode | undefined
  readonly details: ErrorDetails
  /** Whether the owning thread was still there when the call was made. */
  wasSent?: boolean
  readonly resolve: (result: unknown) => void
  readonly reject: (error: RingspunError) => void
}

export function errorOfCall(call: PendingCall, { code, reason, details, remedy }: Failure): RingspunError {
  const error = new RingspunError(call.code ?? code, reason, { ...details, ...call.details })
  return remedy !== undefined && error.code === code ? withRemedy(error, remedy) : error
}

export function deletesKeys(wanted: OwnerRequest): boolean {
  return wanted.type === 'clear' || (wanted.type === 'admin' && wanted.call.method === 'dropBucket')
}

/** A clear or drop that was sent is not repeated, because it would delete what others have written since. */
export function isUnrepeatable({ wanted, wasSent }: PendingCall): boolean {
  return deletesKeys(wanted) && wasSent === true
}

export function unlessOwnerHangs<R>(method: string, bucket: string, call: Promise<R>): Promise<R> {
  const late = () => {
    const reason = `${method} of ${bucket}: no response within ${ownerMsMax} ms (may have happened)`
    return new RingspunError('deadline', reason, { bucket })
  }
  return within(call, { ms: ownerMsMax, late })
}
