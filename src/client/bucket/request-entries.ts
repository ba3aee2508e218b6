// Gets a page or a count from the nodes' sorted lists, for a range or a narrow listing.
//
// Invariant: shared memory is read only if the request would have been sent at once.

import { textsIn } from '../../core/protocol/key-list.js'
import type { Range, RangeResponse, TryRange } from '../../core/protocol/range.js'
import { type RangePage, unkept } from '../../runtime/shared/shared-ranges.js'
import { now, wall } from '../../runtime/threads/clock.js'
import type { RequestOptions } from '../api/api.js'
import { timeoutOf } from '../arguments/option-checks.js'
import type { ClusterCore } from '../cluster/core.js'
import { isCatchingUp } from '../home/catching-up.js'
import { pace } from '../requests/pace.js'
import type { Scanned } from './listing.js'

/** Reading eight entries from shared memory counts as one step of the time budget. */
const entriesPerStepLog2 = 3

/** Reads the nodes' lists in shared memory if possible, and sends the request otherwise. */
export async function requestEntries(
  { name, properties }: Scanned,
  { current }: ClusterCore,
  message: Range | TryRange,
  waits: RequestOptions,
  needsMessages = false,
): Promise<RangePage> {
  const { requests, shared, meter } = current
  const begunAt = now()
  const mayRead = !needsMessages && !requests.refuses(waits.signal) && !isCatchingUp(current, name)
  const page = mayRead ? shared?.ranges.read(message, properties.w, wall()) : undefined
  if (typeof page === 'object') {
    meter.countSharedRange(begunAt)
    if (pace.isSpent(Math.max(page.count, page.entries.length) >>> entriesPerStepLog2)) await pace.nextTurn()
    return page
  }
  const sent = page === unkept ? { ...message, isForAll: true } : message
  const response = await requests.send(sent, timeoutOf(waits, current), waits.signal)
  const { entries, isCut, count, isCertain = false, areProbesEmpty = false } = response as RangeResponse
  return { entries: textsIn(entries), isCut, count, isCertain, areProbesEmpty }
}
