// Applies a bucket's merge function, and checks its laws. Replicas and readers merge in any order and any
// number of times, so they never converge unless the function is commutative, associative and idempotent.
// Dynamo 4.4 leaves this merge ("semantic reconciliation") to the application.

import { isDeepStrictEqual } from 'node:util'
import { RingspunError } from '../../base/errors.js'

/** Merges two concurrent values into one. */
export type Merge<T> = (a: T, b: T) => T

/**
 * Rejects a promise or undefined. Undefined would tell a reader that the key is absent, and its next put
 * would overwrite the siblings.
 */
function checkMerged<T>(merged: T, whose: string): T {
  const isThenable = typeof (merged as { then?: unknown } | undefined)?.then === 'function'
  if (merged !== undefined && !isThenable) return merged
  const what = merged === undefined ? 'undefined' : 'a promise, but must be synchronous'
  throw new RingspunError('merge-invalid', `the merge function${whose} returned ${what}`)
}

/** Merges all values into one. `merge` is called with exactly two arguments. */
export function mergeAll<T>(merge: Merge<T>, values: readonly T[], bucket: string): T {
  const whose = ` of bucket ${bucket}`
  let merged: T
  try {
    merged = values.reduce((a, b) => merge(a, b))
  } catch (error) {
    throw new RingspunError('merge-invalid', `the merge function${whose} threw: ${error}`, { bucket }, error)
  }
  return checkMerged(merged, whose)
}

/**
 * Checks on sample values that a merge function is commutative, associative and idempotent. Throws
 * `merge-invalid`, naming the violated law and the samples. Call it in a test, with values as varied as your
 * real ones. `options.equal` compares values, and defaults to deep equality.
 * @example
 * const union = (a: string[], b: string[]) => [...new Set([...a, ...b])].sort()
 * checkMerge(union, [[], ['milk'], ['bread', 'milk']])
 */
export function checkMerge<T>(
  given: Merge<T>,
  samples: readonly T[],
  options: { readonly equal?: (a: T, b: T) => boolean } = {},
): void {
  const equal = options?.equal ?? isDeepStrictEqual
  const checkLaw = (law: string, left: T, right: T, of: readonly T[]) => {
    if (equal(left, right)) return
    const shown = of.map((value) => truncate(textOf(value))).join(', ')
    throw new RingspunError('merge-invalid', `the merge function is not ${law} on ${shown}`, { law })
  }
  const merge: Merge<T> = (a, b) => {
    const before = textOf([a, b])
    const merged = checkMerged(given(a, b), '')
    if (textOf([a, b]) === before) return merged
    throw new RingspunError('merge-invalid', `the merge function modifies its arguments: ${truncate(before)}`)
  }
  for (const a of samples) {
    checkLaw('idempotent', merge(a, a), a, [a])
    for (const b of samples) {
      checkLaw('commutative', merge(a, b), merge(b, a), [a, b])
      checkLaw('idempotent', merge(merge(a, b), b), merge(a, b), [a, b])
      for (const c of samples)
        checkLaw('associative', merge(merge(a, b), c), merge(a, merge(b, c)), [a, b, c])
    }
  }
}

/** The maximum number of characters of a sample in an error message. */
const shownMax = 200

const truncate = (text: string) => (text.length > shownMax ? `${text.slice(0, shownMax)}…` : text)

function textOf(value: unknown): string {
  try {
    return JSON.stringify(value) ?? String(value)
  } catch {
    return String(value)
  }
}
