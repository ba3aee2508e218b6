// Rejects a bound on a field that holds arrays or sets. An index has one entry per value, and none for the
// elements, so such a range would silently leave out the values that contain the bound.
//
// Invariant: every call checks again, because any writer may store an array at any time. The index does not
// distinguish arrays from NaN and objects, which rightly match no bound, so the check reads those values. It
// is skipped if the response to the range itself shows that there are none.

import { RingspunError, withRemedy } from '../../base/errors.js'
import { isPlainObject } from '../arguments/call-arguments.js'
import type { ClusterCore } from '../cluster/core.js'
import { withIsolation } from '../transactions/reads.js'
import {
  type GivenTerm,
  limitDefault,
  onePerField,
  type Query,
  termsBefore,
  unordered,
} from './range-query.js'
import { fetchEntries, type Ranged, RangeReader } from './range-reader.js'

/** Checks each field that has a bound, among the entries that match the bounds of the earlier fields. */
export async function checkArrayFields<T>(bucket: Ranged<T>, core: ClusterCore, query: Query): Promise<void> {
  await Promise.all(onePerField(query.terms).map((given) => checkField(bucket, core, query, given)))
}

async function checkField<T>(
  bucket: Ranged<T>,
  core: ClusterCore,
  query: Query,
  { option, field }: GivenTerm,
): Promise<void> {
  const begin = termsBefore(query.terms, field)
  const bounded = { ...query, from: begin + unordered.from, to: begin + unordered.to, isReverse: false }
  if ((await fetchEntries(bucket, core, query, { ...bounded, limit: 1 })).entries.length === 0) return
  const name = query.names[field] as string
  const hasArray = await withIsolation(core, bucket, query.waits, async (view) => {
    const pages = { ...bounded, limit: limitDefault, hasValues: true, hasStoredValues: true, isText: false }
    const reader = new RangeReader(bucket, core, pages, view)
    for (;;) {
      const { entries, cursor } = await reader.nextPage()
      if (entries.some(({ values }) => values.some((value) => mayBeArray(fieldIn(value, name))))) return true
      if (cursor === undefined) return false
    }
  })
  if (!hasArray) return
  const reason = `${option} cannot apply to the field ${name} of bucket ${bucket.name}, which holds an array or a set: an index does not contain their elements`
  throw withRemedy(
    new RingspunError('option-invalid', reason, { option }),
    'store one value in that field, or one key per element, such as "news:17", and read those keys with a prefix',
  )
}

/** Finds a field as the nodes do (`Field` in core/indexing/terms.ts). */
function fieldIn(value: unknown, name: string): unknown {
  const propertyOf = (owner: unknown, key: string) =>
    isPlainObject(owner) && Object.hasOwn(owner, key) ? owner[key] : undefined
  return name.split('.').reduce(propertyOf, value) ?? propertyOf(value, name)
}

function mayBeArray(field: unknown): boolean {
  return !Number.isNaN(field) && !isPlainObject(field)
}
