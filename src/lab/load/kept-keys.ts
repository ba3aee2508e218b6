// Compares the keys that an earlier run kept with those that the workload would have written.
//
// Invariant: a run does not judge a service level on other data than its workload describes.

import type { RingspunError } from '../../base/errors.js'
import { optionError } from './option-error.js'

/** The result of reading the kept keys. The sizes cover only the keys that were found. */
export class KeptKeys {
  found = 0
  missing = 0
  /** The numbers of values that are larger and smaller than the workload's value for the same key. */
  larger = 0
  smaller = 0
  bytes = 0
  expectedBytes = 0
}

export function countSize(kept: KeptKeys, bytes: number, expectedBytes: number): void {
  kept.bytes += bytes
  kept.expectedBytes += expectedBytes
  if (bytes > expectedBytes) kept.larger++
  else if (bytes < expectedBytes) kept.smaller++
}

/** Chance exceeds this many standard deviations in about one of 16,000 runs. */
const deviationsMax = 4

const count = (value: number): string => Math.round(value).toLocaleString('en-US')

/** Throws if the kept keys belong to no run of this workload. Otherwise, it describes any missing keys. */
export function checkKeptKeys(clients: readonly KeptKeys[], prefix: string): string | undefined {
  const sum = (name: keyof KeptKeys): number => clients.reduce((total, kept) => total + kept[name], 0)
  const refuse = (reason: string): RingspunError =>
    optionError('reuse', `${reason}, or write the keys again with --keep`)
  const [found, missing, larger, smaller] = [sum('found'), sum('missing'), sum('larger'), sum('smaller')]
  if (found === 0 && missing > 0)
    throw refuse(
      `none of the keys to reuse exists under ${prefix}; use the earlier run's prefix and workload`,
    )
  // A workload may draw its sizes at random, so this is a sign test.
  if (Math.abs(larger - smaller) > deviationsMax * Math.sqrt(larger + smaller)) {
    const [kept, expected] = [sum('bytes') / found, sum('expectedBytes') / found]
    throw refuse(
      `the kept values have a mean size of ${count(kept)} bytes, but the workload's have ${count(expected)}: use the earlier run's size`,
    )
  }
  return missing === 0
    ? undefined
    : `${count(missing)} of the ${count(found + missing)} reused keys that were read before the run are missing`
}
