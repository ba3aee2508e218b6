// Normalizes the properties that were given for a bucket, and fits the cluster's defaults to them.

import { limits } from '../../base/limits.js'
import type { BucketProperties } from '../api/api.js'

/** An option with the value undefined counts as omitted. */
export function definedOf(properties: Partial<BucketProperties>): Partial<BucketProperties> {
  return Object.fromEntries(Object.entries(properties).filter(([, value]) => value !== undefined))
}

/**
 * Drops `home: 'none'`, so that earlier versions can read the file. It is kept if `before` has a `home`
 * property, which it must override.
 */
export function withoutNone(
  given: Partial<BucketProperties>,
  before: Partial<BucketProperties> = {},
): Partial<BucketProperties> {
  if (given.home !== 'none' || before.home !== undefined) return given
  const { home: _none, ...others } = given
  return others
}

/**
 * Adjusts the defaults to the given properties, so that r <= n, w <= n and dw <= w, with dw = 0 for 'memory'.
 * An exact bucket gets dw = w and r + w > n. A bucket with a home gets a durability other than 'memory', and
 * a larger version clock.
 */
export function fitDefaults(defaults: BucketProperties, given: Partial<BucketProperties>): BucketProperties {
  const n = given.n ?? defaults.n
  const w = Math.min(defaults.w, n)
  const isExact = given.exact === true
  const r = Math.min(isExact ? Math.max(defaults.r, n - (given.w ?? w) + 1) : defaults.r, n)
  const durability = given.durability ?? defaults.durability
  if (isExact) return { ...defaults, n, r, w, dw: given.w ?? w, durability }
  if (given.home === 'all') {
    const clockEntries = Math.max(defaults.clockEntries, limits.clockEntriesMaxHomed)
    const level = durability === 'memory' ? 'disk' : durability
    const dw = Math.min(defaults.durability === 'memory' ? 1 : defaults.dw, given.w ?? w)
    return { ...defaults, n, r, w, dw, durability: level, clockEntries }
  }
  const dw = durability === 'memory' ? 0 : Math.min(defaults.dw, given.w ?? w)
  return { ...defaults, n, r, w, dw, durability }
}
