// Identifies the operations that two deciders may apply to the same value concurrently.
//
// Invariant: the effect of a listed action survives a merge (merge-values.ts), and has no precondition.

import { integerMax, integerMin } from './numbers.js'
import type { Action, Operation } from './operation.js'
import { stepsOf } from './sequence.js'

const commutativeActions: readonly Action[] = [
  'add',
  'put-fields',
  'delete-fields',
  'add-to-field',
  'add-members-to-field',
  'delete-members-of-field',
  'add-members',
  'delete-members',
]

export function isCommutative(operation: Operation): boolean {
  const { action, min, max } = operation
  if (action === 'sequence') return stepsOf(operation).every((step) => isCommutative(step.operation))
  return commutativeActions.includes(action) && min === integerMin && max === integerMax
}
