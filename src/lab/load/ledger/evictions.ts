// Matches the disappearances of keys with the evictions that the servers have counted.
//
// Invariant: an eviction excuses one disappearance, of a key that its server could evict, after the key was
// last confirmed. A key is lost only if no assignment of the evictions explains all disappearances.

import { firstWhere } from '../../../base/binary-search.js'
import type { EvictionRecord, Period } from '../targets/connection.js'

/** The key had a value at some time after `from`, and had lost it by `until`. */
export interface Disappearance extends Period {
  readonly key: string
  readonly hasExpiry: boolean
}

const earlierMax = 100_000

/** Keeps the latest disappearance of every key, and a limited number of earlier ones. */
export class Disappearances {
  private readonly latest = new Map<string, Disappearance>()
  private readonly earlier: Disappearance[] = []

  add(disappearance: Disappearance): void {
    const previous = this.latest.get(disappearance.key)
    if (previous !== undefined && this.earlier.length < earlierMax) this.earlier.push(previous)
    this.latest.set(disappearance.key, disappearance)
  }

  get all(): readonly Disappearance[] {
    return [...this.earlier, ...this.latest.values()]
  }
}

interface Unexcused {
  readonly lost: Set<string>
  /** The keys that may have been either evicted or lost, each with the reason why that is unknown. */
  readonly doubtful: Map<string, string>
}

export function matchEvictions(
  disappearances: readonly Disappearance[],
  records: readonly EvictionRecord[],
): Unexcused {
  const result: Unexcused = { lost: new Set(), doubtful: new Map() }
  const servers = records.map((record) => ({
    ...record,
    unused: record.evictions.map((each) => ({ ...each })),
  }))
  // Serving the earliest end first, from the earliest eviction, explains as many as any assignment can.
  for (const gone of disappearances.toSorted((a, b) => a.until - b.until)) {
    const able = servers.filter((each) => (gone.hasExpiry || each.evictsAnyKey) && each.mayHold(gone.key))
    const incidents = able.flatMap((each) => each.incidents).filter(({ from }) => from <= gone.until)
    const hiding = incidents.find(({ hidesEvictions, until }) => hidesEvictions && until >= gone.from)
    // A key that moved uses up no eviction, because it might take one from the wrong server.
    const isPossible =
      hiding !== undefined ||
      able.some((each) =>
        able.length === 1 ? take(each.unused, gone) : firstOverlap(each.evictions, gone) >= 0,
      )
    // Any earlier incident counts, because it may have caused a disappearance that was not kept.
    const incident = hiding ?? incidents.at(-1)
    if (!isPossible) result.lost.add(gone.key)
    else if (incident !== undefined) result.doubtful.set(gone.key, incident.reason)
  }
  return result
}

/** Uses up the earliest eviction that may lie in the period. Returns false if there is none. */
function take(unused: (Period & { count: number })[], period: Period): boolean {
  const at = firstOverlap(unused, period)
  const found = unused[at]
  if (found !== undefined && --found.count === 0) unused.splice(at, 1)
  return found !== undefined
}

/** Returns the index of the first of the ordered periods that overlaps the given one, or -1. */
function firstOverlap(periods: readonly Period[], { from, until }: Period): number {
  const at = firstWhere(periods, (period) => period.until >= from)
  return at < periods.length && (periods[at] as Period).from <= until ? at : -1
}
