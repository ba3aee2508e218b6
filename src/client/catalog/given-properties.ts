// Property resolution: derives a bucket's effective properties from the given ones and the cluster's
// defaults, and refuses the changes that a bucket cannot make. It has no state.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { BucketProperties } from '../api/api.js'
import { areSameIndexes, type Indexes } from '../arguments/indexes.js'
import { isCacheBucket } from '../arguments/keys.js'
import { type ClusterSettings, checkProperties } from '../arguments/options.js'
import { cacheProperties, isManaged } from './internal-buckets.js'

/** The properties that were passed explicitly, as opposed to the effective ones. */
export type Given = Partial<BucketProperties>

/** An option with the value undefined counts as omitted. */
export function definedOf(properties: Given): Given {
  return Object.fromEntries(Object.entries(properties).filter(([, value]) => value !== undefined))
}

/**
 * Drops `home: 'none'`, so that earlier versions can read the file. It is kept if `before` has a `home`
 * property, which it must override.
 */
export function withoutNone(given: Given, before: Given = {}): Given {
  if (given.home !== 'none' || before.home !== undefined) return given
  const { home: _none, ...others } = given
  return others
}

/** Returns a program's defaults without `durability: 'memory'`, which an exact bucket cannot have. */
export function withoutMemoryOnly(defaults: Given): Given {
  const { durability, dw: _dw, ...others } = defaults
  return durability === 'memory' ? others : defaults
}

/** Returns true if any of the properties is new, or differs from its previous value. */
export function differs(before: Given, properties: Given): boolean {
  return Object.entries(withoutNone(properties, before)).some(
    ([key, value]) =>
      value !== undefined &&
      before[key as keyof BucketProperties] !== value &&
      !(key === 'indexes' && areSameIndexes(value as Indexes, before.indexes)),
  )
}

/**
 * Adjusts the defaults to the given properties, so that r <= n, w <= n and dw <= w, with dw = 0 for 'memory'.
 * An exact bucket gets dw = w and r + w > n. A bucket with a home gets a durability other than 'memory', and
 * a larger version clock.
 */
export function fitDefaults(defaults: BucketProperties, given: Given): BucketProperties {
  const n = given.n ?? defaults.n
  const w = Math.min(defaults.w, n)
  const isExact = given.exact === true
  const r = Math.min(isExact ? Math.max(defaults.r, n - (given.w ?? w) + 1) : defaults.r, n)
  const durability = given.durability ?? defaults.durability
  const level = given.home === 'all' && durability === 'memory' ? 'disk' : durability
  if (isExact) return { ...defaults, n, r, w, dw: given.w ?? w, durability: level }
  if (given.home === 'all') {
    const clockEntries = Math.max(defaults.clockEntries, limits.clockEntriesMaxHomed)
    const dw = Math.min(defaults.durability === 'memory' ? 1 : defaults.dw, given.w ?? w)
    return { ...defaults, n, r, w, dw, durability: level, clockEntries }
  }
  const dw = durability === 'memory' ? 0 : Math.min(defaults.dw, given.w ?? w)
  return { ...defaults, n, r, w, dw, durability }
}

/** Returns the mode of a bucket that was stored without one, and is not exact. */
export function impliedMode(name: string): BucketProperties['conflicts'] {
  return name === 'default' ? 'last-write-wins' : 'siblings'
}

/** Does not compare n with the number of nodes, which changes while the cluster is open. */
export function resolveProperties(settings: ClusterSettings, name: string, given: Given): BucketProperties {
  const { defaults, diskless } = settings
  const conflicts = given.exact === true ? 'last-write-wins' : impliedMode(name)
  const base = isCacheBucket(name) ? cacheProperties : fitDefaults({ ...defaults, conflicts }, given)
  if (given.home === 'all' && isManaged(name, given)) {
    const reason = `bucket ${name} cannot have a home, because it holds the queues or locks of one host: for queues across hosts, use BullMQ with Redis, and for locks, pass home: 'all' to cluster.lock`
    throw new RingspunError('option-invalid', reason, { option: 'home' })
  }
  const checked = checkProperties(given, base, limits.nodesMax, diskless)
  // The object is frozen because callers receive it, and modifying it would affect later requests.
  return Object.freeze(isKeptInMemory(settings, name, given) ? { ...checked, durability: 'os' } : checked)
}

/**
 * Whether the cluster has no directory, and nothing asks for the bucket to evict. Like an exact bucket, it
 * then uses the nodes' stores, which are in memory.
 */
function isKeptInMemory(settings: ClusterSettings, name: string, given: Given): boolean {
  const durability = given.durability ?? settings.passed?.durability
  return settings.dir === undefined && durability === undefined && !given.memory && !isCacheBucket(name)
}

/** Whether the application can change the bucket's n. */
export function hasTunableQuorums(name: string, given: Given): boolean {
  return !isCacheBucket(name) && !(given.exact === true && isManaged(name, given))
}

/** Returns the properties that a conversion gives the bucket, or throws if it cannot be converted. */
export function exactVersionOf(
  settings: ClusterSettings,
  name: string,
  current: BucketProperties,
): BucketProperties {
  const { n, r, w, home } = current
  if (home === 'all') {
    const reason = `bucket ${name} cannot be converted, because other hosts may be writing to it: copy its keys to a new bucket with { exact: true, home: 'all' }`
    throw new RingspunError('option-invalid', reason, { option: 'home' })
  }
  const durability = current.durability === 'memory' && !settings.diskless ? 'disk' : current.durability
  const changed = { conflicts: 'last-write-wins', r: Math.max(r, n - w + 1), dw: w, durability } as const
  return resolveProperties(settings, name, { ...current, ...changed, exact: true })
}

/** Refuses a home if the cluster has none or if too many buckets would have one to reopen the directory. */
export function checkHome(settings: ClusterSettings, name: string, homed: readonly string[]): void {
  let reason: string | undefined
  if (settings.home === undefined)
    reason = `bucket ${name} cannot have a home, because the cluster has none: set the home option of Cluster.open`
  else if (homed.length >= limits.homedBucketsMax && !homed.includes(name))
    reason = `bucket ${name} cannot have a home: the limit of ${homed.length} such buckets is reached`
  if (reason !== undefined) throw new RingspunError('option-invalid', reason, { option: 'home' })
}
