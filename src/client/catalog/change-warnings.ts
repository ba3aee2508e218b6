// The warnings for changes of a bucket's properties that change what its reads return. The latest declaration
// of any process wins, so a process of an older deployment can undo the change of a newer one.

import type { BucketProperties } from '../api/api.js'
import type { Indexes } from '../arguments/indexes.js'
import type { Given } from './given-properties.js'

const effects = {
  siblings: 'existing values are kept',
  'last-write-wins': "reads now return only a key's latest sibling, and its next write drops the older ones",
}

export const sameIndexesRemedy = 'Unless this is intended, pass the same indexes in every process'

export function describeFields(fields: readonly string[]): string {
  return JSON.stringify(fields)
}

/** Returns the fields of an index, as a string that is equal for equal definitions. */
export function definitionOf(indexes: Indexes, index: string): string | undefined {
  return Object.hasOwn(indexes, index) ? describeFields(indexes[index] as readonly string[]) : undefined
}

export function changeWarnings(bucket: string, before: Given, after: BucketProperties): string[] {
  const warnings = indexWarnings(bucket, before.indexes, after.indexes)
  if (before.exact && !after.exact)
    warnings.push(`bucket ${bucket} is no longer exact; to convert it back, call cluster.admin.makeExact`)
  const [from, to] = [before.conflicts, after.conflicts]
  // A conversion to an exact bucket drops siblings only if it was told to.
  if (from !== undefined && from !== to && !after.exact)
    warnings.push(`bucket ${bucket} changes conflicts from '${from}' to '${to}'; ${effects[to]}`)
  return warnings
}

/** Returns one warning for each index of `before` that `after` removes or redefines. */
function indexWarnings(bucket: string, before: Indexes = {}, after: Indexes = {}): string[] {
  return Object.keys(before).flatMap((index) => {
    const [was, is] = [definitionOf(before, index), definitionOf(after, index)]
    if (was === is) return []
    const change =
      is === undefined
        ? `loses the index ${index} on ${was}, because a new declaration omits it. Ranges over it now fail`
        : `changes the index ${index} from ${was} to ${is}. Ranges over it now use the new fields`
    return `bucket ${bucket} ${change}, except on bucket objects that declared it. ${sameIndexesRemedy}`
  })
}
