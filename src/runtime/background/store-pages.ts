// Builds listing pages from the store. If nothing in a partition has changed since its unflushed objects were
// listed, every other row is as recent as memory. A page then looks up only those few objects in memory,
// instead of every row's key.

import { viewOf } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis } from '../../base/units.js'
import type { ListedForm, RowsRead } from '../../core/protocol/pages.js'
import type { Located } from '../../core/versions/encoded-object.js'
import { endOf } from '../../core/versions/lifetime.js'
import type { Timestamp } from '../../core/versions/object.js'
import { tryDecodeObject } from '../../core/versions/object-codec.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import { keyOfRow } from '../../storage/row-keys.js'
import type { Row } from '../../storage/store.js'
import { livenessAt, PageList } from './key-lists.js'

/** The inputs for a page. Rows and keys are sorted. */
export interface PageSources {
  readonly rows: readonly Row[]
  /** Keys whose object existed only in memory, or was newer there than its row. */
  readonly newer: readonly Key[]
  /** True if no object has changed since `newer` was listed. */
  readonly isUnchanged: boolean
  /** The key at which the rows end, or undefined at the end of the partition. */
  readonly next: string | undefined
  readonly memory: Pick<ObjectBuffer, 'locate'>
  readonly hashOf: (key: Key) => number
  /** True for a key whose row is being deleted. */
  readonly isDeleted: (key: Key) => boolean
  readonly wall: Millis
}

/**
 * Lists the live keys with this prefix, or all keys that have a version at or after `since`. Returns 'again'
 * if an object in `newer` has left memory, so its row is newer than `rows`. Returns 'corrupt' if corruption
 * makes it impossible to tell whether a key is live.
 */
export function listRows(
  { rows, newer, isUnchanged, next, memory, hashOf, isDeleted, wall }: PageSources,
  { prefix, limit, since }: { readonly prefix: string; readonly limit: number; readonly since: Timestamp },
  form: ListedForm,
): RowsRead | 'again' | 'corrupt' {
  const list = new PageList(form, prefix.indexOf('\0') + 1)
  const located: Located = { bytes: new Uint8Array(0), start: 0, end: 0 }
  let last: string | undefined
  for (let at = 0, newerAt = 0; at < rows.length || newerAt < newer.length;) {
    if (list.count >= limit || list.bytes >= limits.walkBytesMax) return list.page(last)
    const row = rows[at]
    const stored = row && keyOfRow(row.row)
    const inMemory = newer[newerAt]
    const isNewer = inMemory !== undefined && (stored === undefined || inMemory <= stored)
    const key = (isNewer ? inMemory : stored) as Key
    last = key
    if (key === stored) at++
    if (isNewer) newerAt++
    else if (!key.startsWith(prefix)) continue
    if ((!isNewer && isUnchanged) || !memory.locate(key, hashOf(key), located, false)) {
      if (isNewer) return 'again'
      if (isDeleted(key)) continue
      located.bytes = (row as Row).value
      located.start = 0
      located.end = located.bytes.length
    }
    const { bytes, start, end } = located
    if (form === 'versions') {
      if (since > 0 && newestStamp(viewOf(bytes, start, end), hashOf(key)) < since) continue
    } else if (endOf(bytes, start, end, Number.NEGATIVE_INFINITY) <= wall) {
      const liveness = livenessAt(bytes, start, end, hashOf(key), wall)
      // When whole objects are listed, the gateway detects corruption itself.
      if (liveness === 'corrupt' && form !== 'objects') return 'corrupt'
      if (liveness === 'dead') continue
    }
    list.add(key, located)
  }
  return list.page(next)
}

/** A corrupt object counts as new, so that the caller of the walk detects it. */
function newestStamp(bytes: Uint8Array, hash: number): Timestamp {
  const object = tryDecodeObject(bytes, hash)
  if (object === undefined) return Number.POSITIVE_INFINITY
  let newest = 0
  for (const sibling of object.siblings) {
    if (sibling.stamp > newest) newest = sibling.stamp
  }
  return newest
}
