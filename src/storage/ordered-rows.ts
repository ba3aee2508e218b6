// Row names in byte order, for walks over the in-memory store. It is a sorted list split into chunks, so that
// an insertion shifts at most one chunk. This works well for a few hundred thousand names. Far beyond that, a
// balanced tree is faster.
//
// Invariants: no chunk is empty, all names in a chunk sort before those in the next, and each name appears
// once.

import { lowerBound } from '../base/binary-search.js'
import type { RowKey } from './store.js'

const chunkKeysMax = 512

export class OrderedRows {
  private readonly chunks: RowKey[][] = []

  /** The name must not be present yet. */
  add(row: RowKey): void {
    const { chunks } = this
    if (chunks.length === 0) {
      chunks.push([row])
      return
    }
    const at = this.chunkOf(row)
    const chunk = chunks[at] as RowKey[]
    chunk.splice(lowerBound(chunk, row), 0, row)
    if (chunk.length > chunkKeysMax) chunks.splice(at + 1, 0, chunk.splice(chunkKeysMax >>> 1))
  }

  /** The name must be present. */
  remove(row: RowKey): void {
    const at = this.chunkOf(row)
    const chunk = this.chunks[at] as RowKey[]
    chunk.splice(lowerBound(chunk, row), 1)
    if (chunk.length === 0) this.chunks.splice(at, 1)
  }

  /** Returns up to `limit` names with `from <= name < before`. */
  range(from: RowKey, before: RowKey, limit: number): RowKey[] {
    const found: RowKey[] = []
    const { chunks } = this
    if (chunks.length === 0) return found
    let at = this.chunkOf(from)
    let index = lowerBound(chunks[at] as RowKey[], from)
    for (; at < chunks.length; at++, index = 0) {
      const chunk = chunks[at] as RowKey[]
      for (; index < chunk.length; index++) {
        const row = chunk[index] as RowKey
        if (row >= before || found.length >= limit) return found
        found.push(row)
      }
    }
    return found
  }

  /** Returns the last `limit` names with `from <= name < before`, in reverse order. */
  last(from: RowKey, before: RowKey, limit: number): RowKey[] {
    const found: RowKey[] = []
    const { chunks } = this
    if (chunks.length === 0) return found
    let at = this.chunkOf(before)
    let index = lowerBound(chunks[at] as RowKey[], before)
    while (found.length < limit) {
      if (index === 0) {
        if (at === 0) break
        index = (chunks[--at] as RowKey[]).length
      }
      const row = (chunks[at] as RowKey[])[--index] as RowKey
      if (row < from) break
      found.push(row)
    }
    return found
  }

  /** Returns the last chunk whose first name is not after `row`, or else the first chunk. */
  private chunkOf(row: RowKey): number {
    const { chunks } = this
    let low = 0
    let high = chunks.length
    while (low < high) {
      const middle = (low + high) >>> 1
      if ((chunks[middle]?.[0] as RowKey) <= row) low = middle + 1
      else high = middle
    }
    return low === 0 ? 0 : low - 1
  }
}
