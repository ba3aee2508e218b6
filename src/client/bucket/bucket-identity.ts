// Ties a `Bucket` object to one creation of its name. After a drop, the name may belong to a new bucket with
// other properties, on which the code that holds the old object does not count.
//
// Invariant: the object writes to the new bucket only if that keeps the guarantees of the dropped one.

import { RingspunError } from '../../base/errors.js'
import type { BucketProperties } from '../api/api.js'
import type { ClusterCore } from '../cluster/core.js'

/** Any change of these properties alters which values a bucket keeps. */
const mustBeEqual = ['conflicts', 'ttl', 'durability', 'memory', 'home'] as const
const mustNotFall = ['exact', 'n', 'r', 'w', 'dw'] as const

export class BucketIdentity {
  private creation: number
  /** The bucket's properties when the object was created, or at its last write. */
  private properties: BucketProperties

  constructor(
    private readonly core: ClusterCore,
    private readonly name: string,
  ) {
    this.properties = core.current.propertiesOf(name)
    this.creation = core.current.creationOf(name) ?? 0
  }

  /** Returns the properties for a write, or throws `bucket-dropped`. */
  checkWritable(): BucketProperties {
    const { core, name } = this
    const properties = core.current.propertiesOf(name)
    const creation = core.current.creationOf(name)
    if (creation === undefined) throw dropped(name, '')
    const lost = creation > this.creation ? lostProperty(this.properties, properties) : undefined
    if (lost !== undefined) throw dropped(name, `, and its successor has a different value for ${lost}`)
    this.creation = creation
    this.properties = properties
    return properties
  }
}

function lostProperty(before: BucketProperties, after: BucketProperties): string | undefined {
  return (
    mustNotFall.find((name) => Number(after[name] ?? 0) < Number(before[name] ?? 0)) ??
    mustBeEqual.find((name) => (after[name] ?? 0) !== (before[name] ?? 0))
  )
}

function dropped(bucket: string, more: string): RingspunError {
  return new RingspunError('bucket-dropped', `bucket ${bucket} was dropped${more} (no effect)`, { bucket })
}
