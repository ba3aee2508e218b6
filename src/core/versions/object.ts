// An object is everything stored under one key: a causal clock, and the values that no other value supersedes
// (siblings). This follows Dynamo 4.4, extended with dots (Preguiça, Baquero et al., "Dotted Version
// Vectors"). Each sibling carries the event that wrote it, so two interleaved writers never leave more than
// two siblings.
//
// Invariants: an object is immutable and has at least one sibling. Siblings have distinct dots, and are
// sorted by their (actor, counter). The clock covers every dot, and is sorted by (actor, line).

import type { Incarnation, Millis } from '../../base/units.js'
import type { DataType } from '../crdt/typed-value.js'

/** A globally unique write event, identified by an actor (one incarnation of a vnode) and its counter. */
export interface Dot {
  readonly actor: Incarnation
  /** Starts at 1. */
  readonly counter: number
  /** The counter of the event that started this event's line (read.ts). It is absent for that first event. */
  readonly line?: number
  /** The number of the attempt that wrote this version (attempts.ts). Absent if the put cannot be retried. */
  readonly attempt?: number
}

/**
 * Creates a dot. Each combination of fields has its own literal, because a spread costs several times as much
 * and every put creates several dots.
 */
export function createDot(actor: Incarnation, counter: number, line?: number, attempt?: number): Dot {
  if (attempt === undefined) return line === undefined ? { actor, counter } : { actor, counter, line }
  return line === undefined ? { actor, counter, attempt } : { actor, counter, line, attempt }
}

/**
 * Covers the events of `actor` up to `counter`. The actor can also be an attempt at a put, or a series of
 * puts (attempts.ts). `time`, in seconds since the epoch, determines which entry is pruned first.
 */
export interface ClockEntry {
  readonly actor: Incarnation
  readonly counter: number
  /** Restricts the entry to the events of this line. If absent, it covers all lines. */
  readonly line?: number
  readonly time: number
}

/** Sorted by actor and line, with an actor's entry without a line first. Each (actor, line) occurs once. */
export type VersionVector = readonly ClockEntry[]

/**
 * A hybrid logical clock timestamp: `milliseconds * 2048 + count`, below 2^53. A write's timestamp exceeds
 * those of all writes that it has seen.
 */
export type Timestamp = number

export interface Sibling {
  readonly dot: Dot
  readonly stamp: Timestamp
  /** The expiry time, or 0 for never. It is part of the version, so repairs cannot revive expired values. */
  readonly expires: Millis
  /** Whether this is a tombstone, which is a version with an empty value. */
  readonly deleted: boolean
  /** A byte that holds the codec of the value (client/values/codec.ts) and the mode (mode.ts). */
  readonly encoding: number
  readonly value: Uint8Array
  /**
   * Set for a counter, map or set, which is merged according to its type (core/crdt/merge-values.ts). Such a
   * value is its object's only sibling, in every bucket. Its expiry and deletion are derived from the value.
   */
  readonly type?: DataType
}

export interface StoredObject {
  readonly clock: VersionVector
  readonly siblings: readonly Sibling[]
  /** The cached encoding, if known. */
  encoded?: Uint8Array
}

/** How concurrent writes are resolved: keep all values as siblings, or the one with the latest timestamp. */
export type Conflicts = 'siblings' | 'last-write-wins'

/** The bit of a sibling's encoding byte that holds its conflict mode (mode.ts). */
export const lastWriteWinsBit = 0x80

export function isLastWriteWins({ encoding }: Sibling): boolean {
  return (encoding & lastWriteWinsBit) !== 0
}

/**
 * The versions that a reader has seen. A put or delete with this context replaces exactly those. The context
 * also has the greatest timestamp seen, so that the next write gets a greater one on any coordinator.
 */
export interface Context {
  readonly clock: VersionVector
  readonly stamp: Timestamp
}
