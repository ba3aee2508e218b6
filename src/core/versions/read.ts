// Computes what a read returns for an object (Dynamo 4.1, 4.4): its live values, and a context that covers
// all versions, so that a write with that context also replaces deleted and expired ones.

import type { Millis } from '../../base/units.js'
import { seriesEntry } from './attempts.js'
import type { Context, Dot, Sibling, StoredObject } from './object.js'
import { timestampSeconds } from './timestamp.js'
import { join, seen } from './vector.js'

/** Returns the siblings that are neither deleted nor expired. */
export function liveSiblings(object: StoredObject, wall: Millis): readonly Sibling[] {
  const { siblings } = object
  for (const sibling of siblings)
    if (!isLive(sibling, wall)) return siblings.filter((each) => isLive(each, wall))
  return siblings
}

function isLive(sibling: Sibling, wall: Millis): boolean {
  return !sibling.deleted && (sibling.expires === 0 || sibling.expires > wall)
}

/**
 * Returns a reader's context. It covers tombstones and expired values too, and every retry of the puts that
 * wrote the siblings, including retries that no coordinator has started yet.
 */
export function contextOf(object: StoredObject): Context {
  let { clock } = object
  let latest = 0
  for (const { dot, stamp } of object.siblings) {
    if (stamp > latest) latest = stamp
    if (dot.attempt !== undefined) clock = join(clock, [seriesEntry(dot.attempt, timestampSeconds(stamp))])
  }
  return { clock, stamp: latest }
}

/** Returns when the first live value expires, or 0 if none does. */
export function earliestExpiry(object: StoredObject, wall: Millis): Millis {
  let earliest = 0
  for (const { expires } of liveSiblings(object, wall)) {
    if (expires !== 0 && (earliest === 0 || expires < earliest)) earliest = expires
  }
  return earliest
}

/** Whether two objects have the same clock and byte-identical siblings. */
export function sameObject(a: StoredObject | undefined, b: StoredObject | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  if (a.clock.length !== b.clock.length || a.siblings.length !== b.siblings.length) return false
  for (let i = 0; i < a.clock.length; i++) {
    const left = a.clock[i]
    const right = b.clock[i]
    if (left?.actor !== right?.actor || left?.counter !== right?.counter || left?.line !== right?.line) {
      return false
    }
  }
  return a.siblings.every((sibling, i) => sameSibling(sibling, b.siblings[i] as Sibling))
}

function sameSibling(a: Sibling, b: Sibling): boolean {
  return (
    a.dot.actor === b.dot.actor &&
    a.dot.counter === b.dot.counter &&
    a.dot.line === b.dot.line &&
    a.dot.attempt === b.dot.attempt &&
    a.stamp === b.stamp &&
    a.expires === b.expires &&
    a.deleted === b.deleted &&
    a.encoding === b.encoding &&
    a.type === b.type &&
    Buffer.compare(a.value, b.value) === 0
  )
}

// Assigns each new event to a line. A line is a sequence of one actor's events in which each writer has seen
// the preceding event. A writer that left siblings unread has not seen "all events of this actor up to n",
// but it has seen "the events of this line up to n". With that in its context, its next put replaces its
// previous one, whatever others wrote in between and whichever node coordinated.
//
// Invariant: an event continues a line only if it follows the line's last event and its writer has seen that
// event.

/** The maximum number of line ends that a vnode remembers. Evicting one costs a context an extra entry. */
const endsMax = 1000

/** The last event of each line, keyed by actor and line, oldest first. */
export type LineEnds = Map<string, number>

/** Returns `dot` with its line, for a put with this context. `dot` must be its actor's latest event. */
export function inLine(
  ends: LineEnds,
  dot: Dot,
  local: StoredObject | undefined,
  context: Context | undefined,
): Dot {
  const clock = context?.clock ?? []
  // The put replaces all siblings, so its context covers the whole clock.
  if (local === undefined || local.siblings.every((sibling) => seen(clock, sibling.dot))) return dot
  const { actor, counter } = dot
  const last = clock.find(
    (entry) =>
      entry.actor === actor &&
      entry.line !== undefined &&
      ends.get(lineName(actor, entry.line)) === entry.counter,
  )
  const line = last?.line ?? counter
  const name = lineName(actor, line)
  ends.delete(name)
  ends.set(name, counter)
  if (ends.size > endsMax) ends.delete(ends.keys().next().value as string)
  return line === counter ? dot : { ...dot, line }
}

function lineName(actor: number, line: number): string {
  return `${actor} ${line}`
}
