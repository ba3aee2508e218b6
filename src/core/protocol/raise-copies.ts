// What follows when the `n` of a bucket is raised. Each object carries its own number of copies (versions/mode), by which
// anti-entropy and handoff go: so objects that are stored with a smaller number get the new one.
//
//   client --copies-changed--> anti-entropy of each node      when a node begins a life, and when the n of a bucket changes
//   anti-entropy --raise-copies--> vnodes of its own node     object by object; comparing replicas then fills the new ones

import type { Key } from '../../base/units.js'

/** Client to anti-entropy of each node. No answer. */
export interface CopiesChanged {
  readonly type: 'copies-changed'
  /** Of every bucket that is not in `nByBucket`. */
  readonly defaultN: number
  /** Buckets by their stored name. Caches are not listed: they always have one copy. */
  readonly nByBucket: readonly (readonly [string, number])[]
}

/** Anti-entropy to a vnode of its own node: the object under this key shall have at least so many copies. No answer. */
export interface RaiseCopies {
  readonly type: 'raise-copies'
  readonly key: Key
  readonly hash: number
  readonly copies: number
}

/** Timer of anti-entropy: look for objects with too small a number. */
export interface RaiseCopiesDue {
  readonly type: 'raise-copies-due'
}
