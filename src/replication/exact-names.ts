// The names that the keys of exact buckets have in the home: `exact/bucket NUL key`.
//
// Invariant: no bucket name contains a slash. A host that does not treat the bucket as exact, because of its
// options or its release, therefore writes to other entries, and refuses to merge these.

import type { HomedKey } from './home.js'

const mark = 'exact/'

export function exactName(key: HomedKey): HomedKey {
  return mark + key
}

export function isExactName(key: HomedKey): boolean {
  return key.startsWith(mark)
}

/** The inverse of `exactName`. */
export function plainName(key: HomedKey): HomedKey {
  return key.slice(mark.length)
}
