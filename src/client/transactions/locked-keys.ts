// Continues the single-key requests that have met a transaction's lock (requests/requests.ts), and removes
// the locks from the pages of listings.
//
// Invariant: no lock version reaches the code that decodes values.

import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { listOf } from '../../core/protocol/key-list.js'
import type { PageForm, ScanResponse } from '../../core/protocol/pages.js'
import type { Get, GetFailed, GetResponse } from '../../core/protocol/read.js'
import type { Put, PutFailed } from '../../core/protocol/write.js'
import { isLocked } from '../../core/versions/lock-version.js'
import { now, wall } from '../../runtime/threads/clock.js'
import { isLive, valueIn } from '../../transactions/exact-keys.js'
import type { ReadView } from '../../transactions/isolated-read.js'
import type { SnapshotObject, Span } from '../../transactions/snapshot.js'
import type { ClusterCore } from '../cluster/core.js'
import { transactionsOf } from './ports.js'

/** Returns the response to the request, or undefined if it is a write that can now be sent again. */
export async function passLock(
  core: ClusterCore,
  message: Get | Put,
  deadline: Millis,
): Promise<GetResponse | GetFailed | PutFailed | undefined> {
  const { resolver } = transactionsOf(core)
  try {
    if (message.type === 'get')
      return { type: 'get-answered', object: await resolver.read(message.key, deadline), fastest: 0 }
    await resolver.readAfterWaiting(message.key, deadline)
    return undefined
  } catch (error) {
    if (!(error instanceof RingspunError)) throw error
    // The write itself was refused, whatever became of the requests that tried to unlock its key.
    const code = error.outcome === 'refused' ? error.code : 'expired'
    const details = { because: 'a transaction had locked the key' }
    return { type: message.type === 'get' ? 'get-failed' : 'put-failed', code, details }
  }
}

/** Turns the stored objects of a span into those that the view shows, none of which is a lock version. */
export async function visibleRows(
  core: ClusterCore,
  { snapshot }: ReadView,
  span: Span,
  rows: readonly SnapshotObject[],
  timeoutMs: Millis,
): Promise<readonly SnapshotObject[]> {
  if (snapshot !== undefined) return snapshot.readSpan(span, rows)
  // Even a view without locks meets those of a transaction that has just made it outdated.
  if (!rows.some(({ object }) => isLocked(object))) return rows
  const { resolver } = transactionsOf(core)
  const deadline = now() + timeoutMs
  const objects = await Promise.all(
    rows.map(({ key, object }) => (isLocked(object) ? resolver.read(key, deadline) : object)),
  )
  return rows.flatMap(({ key }, at) => {
    const object = objects[at]
    return object === undefined ? [] : { key, object }
  })
}

/** Builds the page that a node would have sent. Like a merged page, the rows may include dead objects. */
export function pageOf(
  visible: readonly SnapshotObject[],
  form: PageForm,
  next: string | undefined,
): ScanResponse {
  const at = wall()
  const rows = visible.filter(({ object }) => isLive(valueIn(object), at))
  const keys = listOf(form === 'keys' ? rows.map(({ key }) => key.slice(key.indexOf('\0') + 1)) : [])
  return { type: 'scan-answered', rows: form === 'objects' ? rows : [], keys, count: rows.length, next }
}
