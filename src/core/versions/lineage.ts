// Determines the outcome of a write whose decider was replaced before it could acknowledge the write. The
// evidence is the version that a later decider inherited, which is the one on which its own versions build.
// test/models/lost-terms.ts checks these rules in every interleaving of three deciders.
//
// Invariants of an exact key: the versions of one term form a chain, and have greater timestamps than those
// of all earlier terms. A version keeps its dot when a later decider stores it again.

import type { Context, Dot, Timestamp } from './object.js'

type Event = Pick<Dot, 'actor' | 'counter'>

/** The position of a write among the versions of its key. */
export interface Lineage {
  readonly dot: Event
  readonly stamp: Timestamp
  /** Every timestamp from `stamp` to this one belongs to the write's term. */
  readonly termUntil: Timestamp
  /** The version that the write replaced, if the key had one. */
  readonly parent: Event | undefined
}

/**
 * Returns whether the write is an ancestor of the inherited version or that version itself (`won`), is
 * certainly neither (`lost`), or was followed by a write of a third term that may or may not have seen it.
 */
export function outcomeOf(write: Lineage, inherited: Context): 'won' | 'lost' | 'hidden' {
  const hasDot = (dot: Event | undefined) =>
    inherited.clock.some(({ actor, counter }) => actor === dot?.actor && counter === dot.counter)
  if (hasDot(write.dot)) return 'won'
  if (inherited.stamp < write.stamp || hasDot(write.parent)) return 'lost'
  return inherited.stamp <= write.termUntil ? 'won' : 'hidden'
}
