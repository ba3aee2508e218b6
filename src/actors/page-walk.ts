// Reads through partitions, or through the hints for owners, one page at a time. The reaper, hinted handoff, anti-entropy and vnodes all
// do. The walk is plain state of the actor, which decides when the next page is read and what becomes of its rows.
//
//     newWalk --> askPage --> `rows-read` --> takePage --> askPage, while `parts` has any
//
// Invariant: a walk waits for one page at most. The answer to an earlier request moves nothing.

import type { Millis, RequestId } from '../base/units.js'
import type { RowsRead } from '../core/protocol/pages.js'
import type { RowsWanted, Turn } from './actor.js'

export interface PageWalk {
  readonly of: 'objects' | 'hints'
  /** The partitions, or the owners of hints, that are left. The first one is being read. */
  readonly parts: number[]
  /** Where the next page of that part begins. */
  after: string
  /** The page being read; 0 for none. */
  request: RequestId
  askedAt: Millis
  /** What was stored by then is in the pages. Undefined: what was stored when each page was asked for. */
  readonly begunAt: Millis | undefined
}

export function newWalk(of: PageWalk['of'], parts: number[] = [], begunAt?: Millis): PageWalk {
  return { of, parts, after: '', request: 0, askedAt: 0, begunAt }
}

/** The host answers `asker` with `rows-read` and this request. */
export function askPage(
  walk: PageWalk,
  asker: RowsWanted['asker'],
  request: RequestId,
  turn: Turn,
  limit: number,
  priority: RowsWanted['priority'] = 'background',
): void {
  walk.request = request
  walk.askedAt = turn.now
  const { of, parts, after, begunAt = turn.now } = walk
  const part = parts[0] as number
  const [partition, owner] = of === 'objects' ? [part, 0] : [0, part]
  turn.walk({ asker, partition, owner, request, prefix: '', after, limit, begunAt, since: 0, priority })
}

export function awaitsPage(walk: PageWalk, request: RequestId): boolean {
  return request !== 0 && walk.request === request
}

/** Moves behind a page that has come, and returns its part. After a page that has failed, the walk goes on with the next part. */
export function takePage(walk: PageWalk, page: RowsRead): number {
  const next = page.failed ? undefined : page.next
  const part = walk.parts[0] as number
  walk.request = 0
  walk.after = next ?? ''
  if (next === undefined) walk.parts.shift()
  return part
}

export function hasEnded({ parts }: PageWalk): boolean {
  return parts.length === 0
}
