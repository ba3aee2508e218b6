// Chooses the properties of a new bucket from its options and the defaults of the program that creates it.
// It has no state.
//
// Invariants: a bucket for which nobody names a mode is exact, or is refused. No option is silently
// strengthened or weakened for that, and no default of another program applies.

import { RingspunError, withRemedy } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { majorityOf } from '../../core/quorum/transition.js'
import type { BucketProperties } from '../api/api.js'
import { isSelectable } from '../arguments/keys.js'
import { type ClusterSettings, checkQuorum, defaultsOf, resolveDefaults } from '../arguments/options.js'
import { checkDisk } from '../cluster/diskless.js'
import { fitDefaults, type Given, resolveProperties, withoutNone } from './given-properties.js'

/** What has been said about a bucket that no thread has written yet. */
export interface Draft {
  /** The bucket's own options. Without any, the bucket is not stored, and other threads do not know it. */
  readonly asked: Given
  /** The bucket defaults that the creating program has passed to `Cluster.open`. */
  readonly defaults: Given
}

/** Adds later options to a draft. A mode replaces the options that contradict it. */
export function amendDraft({ asked, defaults }: Draft, later: Given): Draft {
  const { exact, conflicts, ...others } = asked
  const kept = {
    ...(exact !== undefined && later.conflicts !== 'siblings' && { exact }),
    ...(conflicts !== undefined && later.exact !== true && { conflicts }),
  }
  return { asked: withoutNone({ ...others, ...kept, ...later }), defaults }
}

/** Returns the properties to store, or throws. `nodes` is the most replicas that a default can have. */
export function firstProperties(settings: ClusterSettings, nodes: number, name: string, draft: Draft): Given {
  const { asked, defaults } = draft
  const own = { ...settings, defaults: resolveDefaults(defaults, nodes, settings) }
  const hasMode = (asked.exact ?? asked.conflicts ?? defaults.conflicts) !== undefined
  const mode = hasMode ? namedMode(name, asked, own.defaults) : exactMode(own, name, draft)
  const given = { ...asked, ...mode }
  const effective = resolveProperties(own, name, given)
  if (effective.exact && effective.home !== 'all') return effective
  // The bucket follows later changes of the cluster's defaults, unless they are another program's.
  const inherited = defaultsOf({ ...fitDefaults(settings.defaults, given), ...given })
  // Without a directory, a stored durability would count as a request to evict.
  const { durability, ...others } = defaultsOf(effective)
  const wanted: Given = settings.dir === undefined ? others : { ...others, durability }
  const isInherited = Object.entries(wanted).every(
    ([option, value]) => option === 'conflicts' || value === inherited[option as keyof typeof inherited],
  )
  return isInherited ? given : { ...wanted, ...given }
}

/** Redis has one value per key, so the cluster's `conflicts` does not give its databases siblings. */
function namedMode(name: string, asked: Given, { conflicts }: BucketProperties): Given {
  if (asked.exact === true || asked.conflicts !== undefined) return {}
  return { conflicts: isSelectable(name) ? 'last-write-wins' : conflicts }
}

/** Returns majority quorums, or throws if an option asks for something that an exact bucket does not do. */
function exactMode(own: ClusterSettings, name: string, { asked, defaults }: Draft): Given {
  const n = checkQuorum('n', asked.n ?? own.defaults.n, limits.replicasMax)
  const { r, w } = majorityOf(n)
  // Without a directory, the cluster's durability and dw have only one possible value, which says nothing.
  const { durability, dw } = own.dir === undefined ? ({} as Given) : defaults
  const capped = (quorum: number | undefined, max: number) => quorum && Math.min(quorum, max)
  const wanted = {
    r: checkQuorum('r', asked.r ?? capped(defaults.r, n) ?? Math.max(Math.min(2, n), r), n),
    w: checkQuorum('w', asked.w ?? capped(defaults.w, n) ?? w, n),
    dw: checkQuorum('dw', asked.dw ?? capped(dw, w) ?? w, Math.max(w, asked.w ?? w)),
  }
  if ((asked.durability ?? durability) === 'memory') throw needsMode(name, 'durability', "'memory'")
  // An exact bucket without a directory reports 'os', but a program that asks for it expects files.
  if (asked.durability === 'os') checkDisk("durability 'os'", own.diskless)
  if (wanted.w !== w)
    throw needsMode(name, 'w', `${wanted.w}, which is not the majority of n (${n})`, 'any node is down')
  if (wanted.dw !== w) throw needsMode(name, 'dw', `${wanted.dw}, which is less than w (${w})`)
  if (wanted.r + w <= n) throw needsMode(name, 'r', `${wanted.r}, so that r + w <= n (${n})`)
  if (asked.home === 'all') throw needsMode(name, 'home', "'all'", 'the home is down')
  return { exact: true, n, ...wanted }
}

/** `outage` is set if the option suits an exact bucket, but can make it less available. */
function needsMode(bucket: string, option: string, value: string, outage?: string): RingspunError {
  const reason = `the new bucket ${bucket} needs the option conflicts, because a bucket is exact by default, and its ${option} is ${value}`
  const exact = outage === undefined ? '' : `, or exact: true if its calls may fail while ${outage}`
  return withRemedy(
    new RingspunError('option-invalid', reason, { option, bucket }),
    `pass conflicts: 'last-write-wins' or 'siblings' to the bucket or the cluster${exact}`,
  )
}
