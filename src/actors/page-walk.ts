// Iterates over partitions, or over the hints of several owners, one page at a time. The reaper, hinted
// handoff, anti-entropy and vnodes all use it. A walk is plain state inside the actor, which decides when to
// read the next page and what to do with its rows.
//
//     newWalk --> requestPage --> `rows-read` --> takePage --> requestPage, until `parts` is empty
//
// Invariant: a walk waits for at most one page. A response to an earlier request does not advance it.

import type { Millis, RequestId } from '../base/units.js'
import type { RowsRead } from '../core/protocol/pages.js'
import type { StorageTurn } from './actor.js'
import type { RowsRequest } from './storage.js'

export interface PageWalk {
  readonly of: 'objects' | 'hints'
  /** The remaining partitions or hint owners. The first one is being read. */
  readonly parts: number[]
  /** Where the next page of the current part starts. */
  after: string
  /** The request ID of the page being read, or 0 for none. */
  request: RequestId
  askedAt: Millis
  /**
   * The pages contain everything stored by this time. If undefined, each page contains everything stored by
   * the time it was requested.
   */
  readonly begunAt: Millis | undefined
}

export function newWalk(of: PageWalk['of'], parts: number[] = [], begunAt?: Millis): PageWalk {
  return { of, parts, after: '', request: 0, askedAt: 0, begunAt }
}

/** Requests the next page. The dispatcher responds to `asker` with `rows-read`, under this request ID. */
export function requestPage(
  walk: PageWalk,
  asker: RowsRequest['asker'],
  request: RequestId,
  turn: Pick<StorageTurn, 'now' | 'partitions'>,
  limit: number,
  priority: RowsRequest['priority'] = 'background',
): void {
  walk.request = request
  walk.askedAt = turn.now
  const { of, parts, after, begunAt = turn.now } = walk
  const part = parts[0] as number
  const [partition, owner] = of === 'objects' ? [part, 0] : [0, part]
  turn.partitions.walk({
    asker,
    partition,
    owner,
    request,
    prefix: '',
    after,
    limit,
    begunAt,
    since: 0,
    priority,
  })
}

export function awaitsPage(walk: PageWalk, request: RequestId): boolean {
  return request !== 0 && walk.request === request
}

/**
 * Advances past a page that has arrived, and returns the part that it belongs to. After a failed page, the
 * walk continues with the next part.
 */
export function takePage(walk: PageWalk, page: RowsRead): number {
  const next = page.failed ? undefined : page.next
  const part = walk.parts[0] as number
  walk.request = 0
  walk.after = next ?? ''
  if (next === undefined) walk.parts.shift()
  return part
}

export function isWalkDone({ parts }: PageWalk): boolean {
  return parts.length === 0
}
