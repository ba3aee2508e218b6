// Rejects a range over an index that is empty because a field's path leads through arrays, as in `items.sku`.
// Such values have no entry, so only the values themselves show the mistake. The check reads a sample.
//
// Invariant: a range is rejected only if its index has no entry, and a value has an array on a field's path.

import { RingspunError, withRemedy } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { end } from '../../core/indexing/pages.js'
import type { StoredObject } from '../../core/versions/object.js'
import { now, wall } from '../../runtime/threads/clock.js'
import { isPlainObject } from '../arguments/call-arguments.js'
import type { ClusterCore } from '../cluster/core.js'
import type { Query } from './range-query.js'
import { fetchEntries, type Ranged } from './range-reader.js'
import { walkEntries } from './walk.js'

const sampleSize = 16
/** How long a thread trusts an index that has passed, so that ranges without a match stay cheap. */
const trustMs: Millis = 10_000
const trustedMax = 4096
const trustedUntil = new WeakMap<ClusterCore, Map<string, Millis>>()

/** Checks the index of a range that has found nothing. */
export async function checkArrayPaths<T>(bucket: Ranged<T>, core: ClusterCore, query: Query): Promise<void> {
  const nested = query.names.filter((name) => name.includes('.'))
  if (nested.length === 0) return
  const trusted = trustedUntil.getOrInsertComputed(core, () => new Map<string, Millis>())
  const index = bucket.prefix + query.names.join('\0')
  if (now() < (trusted.get(index) ?? 0)) return
  const values = await sampleOf(bucket, core, query).catch((error: unknown) => {
    // The result is already available, so a check that cannot be completed does not fail the request.
    if (!(error instanceof RingspunError)) throw error
  })
  // An empty bucket is cheap to check again.
  if (values?.length === 0) return
  const name = nested.find((each) => values?.some((value) => leadsThroughArray(value, each)))
  if (name !== undefined) throw refusal(bucket.name, name)
  if (trusted.size >= trustedMax) trusted.clear()
  trusted.set(index, now() + trustMs)
}

/** Returns some values of the bucket, or undefined if the index has an entry. */
async function sampleOf<T>(bucket: Ranged<T>, core: ClusterCore, query: Query): Promise<T[] | undefined> {
  const first = { from: '', to: end, limit: 1, isReverse: false }
  if ((await fetchEntries(bucket, core, query, first)).entries.length > 0) return undefined
  const valuesOf = (object: StoredObject) => bucket.valuesOf(object, true, undefined, bucket.asOf ?? wall())
  const sample: T[] = []
  const options = { ...query.waits, limit: sampleSize }
  for await (const { values } of walkEntries(bucket, core, options, valuesOf, true))
    if (sample.push(...values) >= sampleSize) break
  return sample
}

function leadsThroughArray(value: unknown, name: string): boolean {
  let owner = value
  for (const key of name.split('.').slice(0, -1)) {
    owner = isPlainObject(owner) ? owner[key] : undefined
    if (Array.isArray(owner)) return owner.length > 0
  }
  return false
}

function refusal(bucket: string, field: string): RingspunError {
  const reason = `the field ${field} of bucket ${bucket} leads through an array: an index does not contain its elements`
  return withRemedy(
    new RingspunError('option-invalid', reason, { option: 'index' }),
    'store one key per element, such as "sku-4:order-17", and read those keys with a prefix',
  )
}
