// The `home` option of the features that can cover one host or all, and the warnings for those that cover
// only this host although the cluster has a home.
//
// Invariant: a thread warns once for each kind of feature, and never if the application has chosen the scope.

import { RingspunError, withRemedy } from '../../base/errors.js'
import type { BucketProperties } from '../api/api.js'
import { describe } from '../arguments/keys.js'
import type { ClusterCore } from '../cluster/core.js'
import type { BusLink } from './bus-link.js'

const remedy = (call: string, all = "home: 'all'") =>
  `Pass { ${all} } to ${call} to cover all hosts, or { home: 'none' } if one host is intended`

const warnings = {
  lock: (name: string) => `the lock ${name} excludes only callers on this host. ${remedy('cluster.lock')}`,
  channel: (name: string) =>
    `messages on the channel ${name} reach only this host. ${remedy('cluster.publish')}`,
  cache: (name: string) => `the cache ${name} is invalidated only on this host. ${remedy('cluster.cache')}`,
  limiter: (name: string) =>
    `the rate limiter in bucket ${name} counts only this host's requests. ${remedy('cluster.bucket', "exact: true, home: 'all'")}`,
  queue: (name: string) =>
    `the queues in bucket ${name} exist only on this host. Use BullMQ's Redis backend to cover all hosts, or pass { home: 'none' } to bullmq if one host is intended`,
  condition: (name: string) =>
    `a condition, update or session renewal in the replicated bucket ${name} checks only this host's copy, so it can overwrite another host's concurrent write. Use a bucket with { exact: true, home: 'all' } to cover all hosts, or pass { exact: false } to cluster.bucket if this is intended`,
}

export type HostScoped = keyof typeof warnings

/**
 * The kinds that a thread has warned about, and the pairs of kind and bucket that it has declared as
 * intended. The key is the thread's `activity`, which outlives handles and holder processes.
 */
const silencedOfAll = new WeakMap<object, Set<string>>()

function silencedOf({ activity }: ClusterCore): Set<string> {
  return silencedOfAll.getOrInsertComputed(activity, () => new Set())
}

export function warnOfHostScope(core: ClusterCore, kind: HostScoped, name: string): void {
  const { home } = core.current
  if (home === undefined) return
  const silenced = silencedOf(core)
  if (silenced.has(kind) || silenced.has(`${kind} ${name}`)) return
  silenced.add(kind)
  home.bus.warn(kind, warnings[kind](describe(name)))
}

/** Warns about a conditional write in a bucket that is replicated, but not exact. */
export function warnOfCondition(core: ClusterCore, name: string): void {
  if (core.current.home === undefined) return
  const { home, exact } = core.current.propertiesOf(name)
  if (home === 'all' && exact !== true) warnOfHostScope(core, 'condition', name)
}

/** Remembers the options that silence a warning. They equal the defaults, so the catalog drops them. */
export function noteBucketScope(core: ClusterCore, name: string, given: Partial<BucketProperties>): void {
  if (core.current.home === undefined) return
  if (given.home === 'none') silencedOf(core).add(`limiter ${name}`)
  if (given.exact === false) silencedOf(core).add(`condition ${name}`)
}

/** Returns the bus for a call with `home: 'all'`, or throws if the cluster has no home. */
export function busOf({ current: { home } }: ClusterCore, call: string): BusLink {
  if (home !== undefined) return home.bus
  const reason = `${call} with home: 'all' requires a cluster that was opened with a home`
  const error = new RingspunError('option-invalid', reason, { option: 'home' })
  throw withRemedy(
    error,
    "set the home option of Cluster.open, or use home: 'none' on a single host; a shared cluster applies a new home only after `npx ringspun stop --dir DIR`",
  )
}
