// Runs the tests of a feature in all three modes. vitest.config.ts runs each smoke or system test file
// that imports this module once for every row of `conflictModes`.

import type { Bucket, PutOptions, WriteResult } from '../../dist/index.js'

/** The first row is the mode of a bucket with default options. */
export const conflictModes = ['exact', 'siblings', 'last-write-wins'] as const

/** The mode of this run of the test file. */
export const mode =
  conflictModes.find((each) => each === process.env['RINGSPUN_CONFLICTS']) ?? conflictModes[0]

/** The option that chooses this mode. */
export const conflicts = mode === 'exact' ? undefined : mode

/** Makes a write wait for all three replicas. An exact bucket has only one w, and its reads need no more. */
export const toAllReplicas = mode === 'exact' ? {} : { w: 3 }

/** Replaces a key's value as an application would in the bucket's mode. */
export async function overwrite<T>(
  bucket: Bucket<T>,
  key: string,
  value: T,
  options: PutOptions = {},
): Promise<WriteResult<T>> {
  if (bucket.properties.conflicts !== 'siblings') return bucket.put(key, value, options)
  return bucket.put(key, value, { ...options, context: (await bucket.get(key)).context })
}
