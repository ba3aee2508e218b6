// Assigns each new event to a line. A line is a sequence of one actor's events in which each writer has seen
// the preceding event. A writer that left siblings unread has not seen "all events of this actor up to n",
// but it has seen "the events of this line up to n". With that in its context, its next put replaces its
// previous one, whatever others wrote in between and whichever node coordinated.
//
// Invariant: an event continues a line only if it follows the line's last event and its writer has seen that
// event.

import type { Context, Dot, StoredObject } from './object.js'
import { seen } from './vector.js'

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
