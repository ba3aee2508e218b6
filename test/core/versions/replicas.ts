// Replicas of one key for the tests. Each coordinates writes as its own actor, and merges the objects of
// others. Dots depend on one rule: a replica holds all its own earlier writes of the key, and its counter
// only grows. For the oracle, every write has an ID and the set of IDs that its writer had seen.

import { inLine, type LineEnds } from '../../../dist/core/versions/lines.js'
import { merge } from '../../../dist/core/versions/merge.js'
import { withMode } from '../../../dist/core/versions/mode.js'
import type { Conflicts, Context, Sibling, StoredObject } from '../../../dist/core/versions/object.js'
import { contextOf } from '../../../dist/core/versions/read.js'
import { contextAfter, nextWriteTimestamp, write } from '../../../dist/core/versions/write.js'

/** The context of a reader, and for the oracle the ids that it covers. */
export interface Seen {
  readonly context: Context
  readonly ids: ReadonlySet<string>
}

export class Replica {
  object: StoredObject | undefined
  /** The IDs of all writes that this replica has merged, including replaced ones. */
  readonly ids = new Set<string>()
  readonly actor: number
  private readonly conflicts: Conflicts
  private counter = 0
  private lastStamp = 0
  private readonly lineEnds: LineEnds = new Map()

  constructor(actor: number, conflicts: Conflicts = 'siblings') {
    this.actor = actor
    this.conflicts = conflicts
  }

  /** Coordinates a put of `id`, and returns the writer's new context. `wall` may be wrong by any amount. */
  put(id: string, seen?: Seen, wall = 1_700_000_000_000): Seen {
    this.lastStamp = nextWriteTimestamp(this.object, seen?.context, this.lastStamp, wall)
    const event = { actor: this.actor, counter: ++this.counter }
    const sibling: Sibling = {
      dot: this.conflicts === 'siblings' ? inLine(this.lineEnds, event, this.object, seen?.context) : event,
      stamp: this.lastStamp,
      expires: 0,
      deleted: false,
      encoding: withMode(0, this.conflicts, false, 3),
      value: Buffer.from(id),
    }
    this.object = write(this.object, seen?.context, sibling, this.conflicts, Math.floor(wall / 1000))
    for (const each of seen?.ids ?? []) this.ids.add(each)
    this.ids.add(id)
    const context = contextAfter(this.object, seen?.context, sibling.dot)
    return { context, ids: new Set([...(seen?.ids ?? []), id]) }
  }

  hear(other: Replica): void {
    if (other.object === undefined) return
    this.object = merge(this.object, other.object, this.conflicts)
    for (const id of other.ids) this.ids.add(id)
  }

  read(): Seen | undefined {
    return this.object && { context: contextOf(this.object), ids: new Set(this.ids) }
  }

  values(): string[] {
    return valuesOf(this.object)
  }
}

export function valuesOf(object: StoredObject | undefined): string[] {
  return (object?.siblings ?? []).map(({ value }) => Buffer.from(value).toString()).sort()
}

/**
 * Returns the known IDs that no other known write has replaced. Causality requires exactly these to be
 * visible.
 */
export function maximal(
  ids: ReadonlySet<string>,
  histories: ReadonlyMap<string, ReadonlySet<string>>,
): string[] {
  const superseded = new Set<string>()
  for (const id of ids) for (const before of histories.get(id) ?? []) superseded.add(before)
  return [...ids].filter((id) => !superseded.has(id)).sort()
}
