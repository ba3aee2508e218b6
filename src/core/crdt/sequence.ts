// Several operations on one key in a single request. The decider applies them in order and stores one
// version. Each operation succeeds or is refused on its own.
//
//   parts of the operation: for each step, f64 expiry of a key that it creates | encoded operation
//   parts of the result:    for each step, name of the refusal (empty if there is none) | encoded result

import type { Millis } from '../../base/units.js'
import type { Refused } from './apply.js'
import { textOfPart } from './draft.js'
import {
  decodeOperation,
  decodeResult,
  encodeOperation,
  encodeResult,
  type Operation,
  operation,
  type Refusal,
} from './operation.js'

/** Bounds the time for which one request occupies the decider. */
export const sequenceLengthMax = 128

export interface Step {
  readonly operation: Operation
  readonly expires: Millis
}

export type StepOutcome = { readonly result: Uint8Array } | Refused

/**
 * Whether the operation may be part of a sequence. A replacement may not: it must work on a key with
 * siblings, for which a sequence is refused.
 */
export function mayBeStep(encoded: Uint8Array): boolean {
  return !decodeOperation(encoded).action.startsWith('replace-with-')
}

/** Encodes a sequence. Each step's `value` is an encoded operation. */
export function encodeSequence(
  steps: readonly { readonly value: Uint8Array; readonly expires: Millis }[],
): Uint8Array {
  const parts = steps.flatMap(({ value, expires }) => {
    const expiry = Buffer.allocUnsafe(8)
    expiry.writeDoubleLE(expires)
    return [expiry, value]
  })
  return encodeOperation(operation('sequence', parts))
}

export function stepsOf({ parts }: Operation): Step[] {
  return pairsOf(parts).map(([expiry, encoded]) => ({
    operation: decodeOperation(encoded),
    expires: Buffer.from(expiry).readDoubleLE(),
  }))
}

export function encodeOutcomes(outcomes: readonly StepOutcome[]): Uint8Array {
  const parts = outcomes.flatMap((each) =>
    'refused' in each
      ? [Buffer.from(each.refused, 'latin1'), encodeResult({ count: each.count, parts: [] })]
      : [noRefusal, each.result],
  )
  return encodeResult({ count: BigInt(outcomes.length), parts })
}

export function decodeOutcomes(bytes: Uint8Array): StepOutcome[] {
  return pairsOf(decodeResult(bytes).parts).map(([refusal, result]) =>
    refusal.length === 0
      ? { result }
      : { refused: textOfPart(refusal) as Refusal, count: decodeResult(result).count },
  )
}

const noRefusal = new Uint8Array(0)

function pairsOf(parts: readonly Uint8Array[]): (readonly [Uint8Array, Uint8Array])[] {
  return Array.from({ length: parts.length >> 1 }, (_, at) => [
    parts[2 * at] as Uint8Array,
    parts[2 * at + 1] as Uint8Array,
  ])
}
