// The rules for changing an exact bucket. It stores all its properties, so a change of one quorum must adjust
// the others. owner/catalog/quorum-changes.ts then copies its keys, as for any other bucket.
//
// Invariant: a change names every property that it alters, because other processes apply it as it is.

import { RingspunError, withRemedy } from '../../base/errors.js'
import { majorityOf, needsTransition } from '../../core/quorum/transition.js'
import type { BucketProperties } from '../api/api.js'
import type { ClusterSettings } from '../arguments/options.js'
import { definedOf, type Given } from './given-properties.js'
import { isManaged } from './internal-buckets.js'

interface Catalog {
  readonly settings: ClusterSettings
  hasTransactions(name: string): boolean
  givenOf(name: string): Given | undefined
}

/** Whether the bucket is exact, and this host's nodes decide its requests. */
export function isDecidedLocally({ exact, home }: Given): boolean {
  return exact === true && home !== 'all'
}

/** Whether the bucket needs a transition. An exact read asks n - w + 1 replicas, whatever r is. */
export function needsCopy(from: BucketProperties, to: BucketProperties): boolean {
  if (!from.exact || !isDecidedLocally(to)) return needsTransition(from, to)
  return from.n !== to.n || from.w !== to.w
}

/**
 * Returns a change of a bucket that may have objects, with the properties that must change along with it.
 * Throws if the bucket cannot make the change.
 */
export function checkedChange(catalog: Catalog, name: string, known: BucketProperties, asked: Given): Given {
  if (!known.exact) {
    if (asked.exact === true) throw notExact(name, known)
    const given = catalog.givenOf(name)
    return given?.exact === false ? withLoweredQuorums(given, asked) : asked
  }
  // Last-write-wins alone asks for no change, because an exact bucket has that mode too.
  const leaves = asked.exact === undefined ? asked.conflicts === 'siblings' : asked.exact === false
  if (leaves) {
    checkMayLeave(catalog, name, known)
    return asOrdinary(catalog.settings, known, asked)
  }
  if (isManaged(name, known)) checkManaged(catalog.settings, name, known, asked)
  else if (asked.exact === undefined && asked.conflicts !== undefined && asked.durability === 'memory')
    throw cannotEvict(name)
  return isDecidedLocally(known) ? withFittingQuorums(catalog.settings, known, asked) : asked
}

/** Returns the given properties that outlast a change. Without a directory, only an exact bucket has 'os'. */
export function keptProperties(
  { diskless }: ClusterSettings,
  before: Given | undefined,
  change: Given,
): Given | undefined {
  if (diskless === undefined || before?.exact !== true || change.exact !== false) return before
  const { durability: _durability, ...others } = before
  return others
}

/** A majority stays a majority. Any other w was chosen by the application, and must be changed by it. */
function withFittingQuorums({ defaults }: ClusterSettings, known: BucketProperties, asked: Given): Given {
  const n = asked.n ?? known.n
  const w = asked.w ?? (known.w === majorityOf(known.n).w ? majorityOf(n).w : known.w)
  if (n === known.n && w === known.w) return asked
  const r = asked.r ?? Math.min(n, Math.max(defaults.r, n - w + 1))
  return { ...asked, n, r, w, dw: asked.dw ?? w }
}

/** The bucket keeps its quorums, as far as they fit the new properties. */
function asOrdinary({ diskless }: ClusterSettings, known: BucketProperties, asked: Given): Given {
  const kept = { r: known.r, w: known.w, dw: diskless === undefined ? known.dw : 0 }
  return { ...kept, ...withLoweredQuorums(kept, definedOf(asked)), exact: false }
}

/** Lowers the stored quorums that the change makes impossible. A bucket that was exact never chose them. */
function withLoweredQuorums(stored: Given, asked: Given): Given {
  const n = asked.n ?? Infinity
  const most = { r: n, w: n, dw: asked.w ?? n }
  const lowered = (['r', 'w', 'dw'] as const).filter(
    (name) => asked[name] === undefined && (stored[name] ?? 0) > most[name],
  )
  return { ...asked, ...Object.fromEntries(lowered.map((name) => [name, most[name]])) }
}

function checkMayLeave(catalog: Catalog, name: string, known: BucketProperties): void {
  let why: string | undefined
  if (known.home === 'all') why = 'it has a home, which decides the requests of all hosts'
  else if (isManaged(name, known)) why = 'it holds queues or locks'
  else if (catalog.hasTransactions(name)) why = 'it has taken part in a transaction'
  if (why === undefined) return
  throw withRemedy(
    refusal(name, 'exact', `is exact, and cannot take another mode, because ${why}`),
    'open the bucket without that option, or copy its keys to a new bucket that names conflicts',
  )
}

function checkManaged({ dir }: ClusterSettings, name: string, known: Given, { durability }: Given): void {
  // Without a directory, an exact bucket that asks for 'memory' is stored with 'os'.
  const isSame = durability === known.durability || (durability === 'memory' && dir === undefined)
  if (durability !== undefined && !isSame)
    throw refusal(name, 'durability', 'holds queues or locks, so its durability cannot be changed')
}

/** Without a directory, the bucket would accept these options and still refuse writes when it is full. */
function cannotEvict(name: string): RingspunError {
  return withRemedy(
    refusal(name, 'exact', "is exact, and cannot have durability 'memory'"),
    'omit that option, or give up exactness with exact: false',
  )
}

/** A thread that learned of the change late would bypass the decider, so only a conversion may make it. */
function notExact(name: string, { home }: BucketProperties): RingspunError {
  const convert = home === 'all' ? '' : `, or convert it with cluster.admin.makeExact('${name}')`
  return refusal(name, 'exact', `was used before, and is not exact. Use another bucket name${convert}`)
}

function refusal(name: string, option: keyof Given, problem: string): RingspunError {
  return new RingspunError('option-invalid', `bucket ${name} ${problem}`, { option })
}
