// Rejects a bound of the wrong type for its field, such as the string '5' from a query string for a field
// that holds numbers. Types sort apart, so such a bound would silently select all entries or none.
//
// An index has no schema, and one field may hold several types. A bound is therefore rejected only if no
// entry has its type, and the entries hold a type that it is easily mistaken for.

import { isTemporary, RingspunError } from '../../base/errors.js'
import { type Bounds, end } from '../../core/indexing/pages.js'
import { firstOrdered, keyAt, type TermType, termsOfType, typeOfTerm } from '../../core/indexing/terms.js'
import type { ClusterCore } from '../cluster/core.js'
import type { GivenTerm, Query } from './range-query.js'

/** Returns the first entry within the bounds. */
type FirstEntry = (bounds: Bounds) => Promise<string | undefined>

/** The types that fields are known to hold, so that a correct bound costs one extra request per thread. */
const knownTypes = new WeakMap<object, Set<string>>()
const knownTypesMax = 4096

/** Checks the types of a query's bounds. Returns undefined if all of them are already known to be right. */
export function checkBoundTypes(
  core: ClusterCore,
  bucket: string,
  query: Query,
  firstEntry: FirstEntry,
): Promise<void> | undefined {
  const known = knownTypes.get(core.current.requests) ?? new Set()
  knownTypes.set(core.current.requests, known)
  const nameOf = (field: number, term: string) => `${bucket}\0${query.names[field]}\0${typeOfTerm(term)}`
  const isKnown = ({ field, term }: GivenTerm) => known.has(nameOf(field, term))
  if (query.terms.every(isKnown)) return undefined
  const sample = async (bounds: Bounds) => {
    const entry = await firstEntry(bounds)
    if (known.size > knownTypesMax) known.clear()
    for (let field = 0; entry !== undefined && field < query.names.length; field++)
      known.add(nameOf(field, entry.slice(keyAt(entry, field))))
    return entry
  }
  const check = async () => {
    for (const given of query.terms) {
      if (isKnown(given)) continue
      const earlier = query.terms.slice(0, given.field).map(({ term }) => term)
      const begin = earlier.join('')
      const entry = await sample({ from: begin + firstOrdered, to: begin + end })
      if (entry === undefined) return
      const held = entry.slice(begin.length)
      if (!looksLike(given.term, typeOfTerm(held)) && !looksLike(held, typeOfTerm(given.term))) continue
      const { from, to } = termsOfType(typeOfTerm(given.term))
      if ((await sample({ from: begin + from, to: begin + to })) === undefined)
        throw wrongType(given, query, typeOfTerm(held))
    }
  }
  // The result is already available, so a check that cannot be completed does not fail the request.
  return check().catch((error: unknown) => {
    if (!isTemporary(error)) throw error
  })
}

const stringForms: Partial<Record<TermType, RegExp>> = {
  boolean: /^(true|false)$/,
  number: /^[-+]?(\d+\.?\d*|\.\d+)(e[-+]?\d+)?$/i,
  date: /^\d{4}-\d\d(-\d\d|$)/,
}

/** Returns whether the first term in `terms` looks like a value of the other type, written differently. */
function looksLike(terms: string, type: TermType): boolean {
  const own = typeOfTerm(terms)
  if (own !== 'string') return own === 'number' && type === 'date'
  return stringForms[type]?.test(terms.slice(1, keyAt(terms, 1) - 2)) === true
}

function wrongType({ option, field, term }: GivenTerm, { names }: Query, held: TermType): RingspunError {
  const reason = `${option} is a ${typeOfTerm(term)}, but the field ${names[field]} holds ${held}s: pass a ${held}`
  return new RingspunError('option-invalid', reason, { option })
}
