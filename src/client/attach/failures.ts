// Converts an error of the owning thread to plain data for another thread or process, and back.

import { RingspunError, withRemedy } from '../../base/errors.js'
import type { Failure } from './handle.js'

export function plainFailure(error: unknown): Failure {
  if (error instanceof RingspunError)
    return { code: error.code, reason: error.message, details: error.details, remedy: error.remedy }
  return { code: 'storage-unavailable', reason: (error as Error).message, details: {} }
}

export function errorOfFailure({ code, reason, details, remedy }: Failure): RingspunError {
  const error = new RingspunError(code, reason, details)
  return remedy === undefined ? error : withRemedy(error, remedy)
}
