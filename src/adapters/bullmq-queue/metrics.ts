// Counts finished jobs per minute, for workers that have the `metrics` option.

import type { Millis } from '../../base/units.js'
import type { JobQueue } from './queue.js'
import { keyOf } from './records.js'

const minuteMs: Millis = 60_000

interface Finished {
  /** The total, and the total before the minute of `latest`. */
  readonly count: number
  readonly before: number
  readonly latest: Millis
  /** The count of each earlier minute, newest first. */
  readonly points: readonly number[]
}

type State = 'completed' | 'failed'

export async function countFinished(
  { store, name }: JobQueue,
  state: State,
  now: Millis,
  pointsMax: number,
): Promise<void> {
  await store.change<Finished>(keyOf('metrics', name, state), (known) => {
    if (known === undefined) return { count: 1, before: 0, latest: now, points: [] }
    const { count, before, latest, points } = known
    const passed = Math.min(Math.floor(now / minuteMs) - Math.floor(latest / minuteMs), pointsMax)
    if (passed <= 0) return { ...known, count: count + 1 }
    const quiet = new Array<number>(passed - 1).fill(0)
    const all = [...quiet, count - before, ...points].slice(0, pointsMax)
    return { count: count + 1, before: count, latest: now, points: all }
  })
}

/** Returns the totals, one page of points, and the number of points, as BullMQ expects them. */
export async function finishedMetrics(
  { store, name }: JobQueue,
  state: State,
  start: number,
  end: number,
): Promise<[string[], string[], number]> {
  const known = await store.read<Finished>(keyOf('metrics', name, state))
  if (known === undefined) return [[], [], 0]
  const { count, before, latest, points } = known
  const page = points.slice(start, end < 0 ? points.length + end + 1 : end + 1)
  return [[count, latest, before].map(String), page.map(String), points.length]
}
