// The error with which the load generator refuses an option.

import { RingspunError } from '../../base/errors.js'

export function optionError(option: string, reason: string, cause?: unknown): RingspunError {
  return new RingspunError('option-invalid', reason, { option }, cause)
}
