// An object: what is stored under a key. It has a causal clock and the values that no other value supersedes (siblings). Dynamo
// 4.4, with dots (Preguiça, Baquero et al., "Dotted Version Vectors"): each sibling carries the event that wrote it, so two
// interleaved writers never leave more than two siblings.
//
// Invariants: there is at least one sibling; siblings are sorted by the (actor, counter) of their dots, which differ; the clock
// covers every dot; the clock is sorted by (actor, line). An object is immutable.

import type { Incarnation, Millis } from '../../base/units.js'
import type { DataType } from '../crdt/typed-value.js'

/** One write event, unique for ever: an actor (one life of a vnode) and its count. */
export interface Dot {
  readonly actor: Incarnation
  /** From 1. */
  readonly counter: number
  /** Counter of the event that began its line (read.ts); absent for that event itself. */
  readonly line?: number
  /** Number of the attempt that wrote it (attempts.ts); absent for a put that has only one. */
  readonly attempt?: number
}

/** Fields that are absent are left out by literals: a spread costs several times as much, and each put makes some dots. */
export function createDot(actor: Incarnation, counter: number, line?: number, attempt?: number): Dot {
  if (attempt === undefined) return line === undefined ? { actor, counter } : { actor, counter, line }
  return line === undefined ? { actor, counter, attempt } : { actor, counter, line, attempt }
}

/**
 * Covers the events of `actor` up to `counter`. The actor can also be an attempt at a put, or a series of puts
 * (attempts.ts). `time`, in seconds since the epoch, determines which entry is pruned first.
 */
export interface ClockEntry {
  readonly actor: Incarnation
  readonly counter: number
  /** Only the events of this line; absent for all lines. */
  readonly line?: number
  readonly time: number
}

/** Sorted by actor and line, the entry without a line first; each (actor, line) once. */
export type VersionVector = readonly ClockEntry[]

/** Hybrid logical time: milliseconds * 2048 + count, below 2^53. A write has a greater stamp than every write it has seen. */
export type Timestamp = number

export interface Sibling {
  readonly dot: Dot
  readonly stamp: Timestamp
  /** When the value expires, 0 for never. Part of the version, so repair cannot revive it. */
  readonly expires: Millis
  /** A tombstone: a version with an empty value. */
  readonly deleted: boolean
  /** How the client encoded the value (client/codec), and the object's mode (mode.ts). 0 to 255. */
  readonly encoding: number
  readonly value: Uint8Array
  /**
   * Set for a counter, a map or a set, which merges by its type (core/crdt/merge-values.ts). It is the only sibling of its object, in
   * every bucket. Expiry and deletion follow from its value.
   */
  readonly type?: DataType
}

export interface StoredObject {
  readonly clock: VersionVector
  readonly siblings: readonly Sibling[]
  /** The encoded form, if known; saves encoding the object again. */
  encoded?: Uint8Array
}

/**
 * How concurrent writes are resolved: keep all values as siblings, or keep the one with the latest timestamp.
 */
export type Conflicts = 'siblings' | 'last-write-wins'

/**
 * What a reader has seen. A put or delete with it replaces exactly that. `stamp` is the greatest one seen, so that the next
 * write has a greater one on any coordinator.
 */
export interface Context {
  readonly clock: VersionVector
  readonly stamp: Timestamp
}
