// Merges the readable objects and hints of the stores that were set aside into a node's store, one page at a
// time. It runs during recovery, before the meta row is written.
//
// Invariant: a stored version is only ever merged with another, so the copy can be repeated after a crash.

import { assert } from '../../base/assert.js'
import { copyBytes } from '../../base/bytes.js'
import type { Key } from '../../base/units.js'
import { hashOf } from '../../core/ring/ring.js'
import { modeOf } from '../../core/versions/encoded-object.js'
import { merge } from '../../core/versions/merge.js'
import { conflictsOf } from '../../core/versions/mode.js'
import { decodeObject, encodeObject, hasValidChecksum } from '../../core/versions/object-codec.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import { hintKeyOfRow, isObjectRow, partitionOfRow } from '../../storage/row-keys.js'
import { isInGap } from '../../storage/salvage/gaps.js'
import type { Done, Row, RowKey, Store, WalkDone } from '../../storage/store.js'
import { unsoundRow } from '../../storage/tree-rows.js'
import { type Coverage, isNeeded, type Origin, replacesLastResort } from './coverage.js'
import { objectKeyOf } from './survey.js'

export interface RowSource extends Origin {
  /** Calls back asynchronously with the next object rows and hint rows. An empty page is the end. */
  nextPage(done: WalkDone): void
}

interface Target {
  readonly store: Store
  readonly memory: ObjectBuffer
}

interface KeptRow extends Row {
  /** The key under which memory holds the object or hint. */
  readonly key: Key
  readonly hash: number
  readonly isLastResort: boolean
}

export class RowCopy {
  /** The smallest replica count of the objects that were left behind, or 0 if there are none. */
  discardedCopies: number
  /** False if the corrupt store was missing. */
  readonly hasSources: boolean
  private readonly sources: RowSource[]

  /** `sources` are newest first. `hasOlderStores` is true if earlier repairs have left stores behind. */
  constructor(
    sources: readonly RowSource[],
    private readonly coverage: Coverage,
    hasOlderStores: boolean,
  ) {
    // Those stores are not read without a loss, so they may hold objects with any replica count.
    this.discardedCopies = hasOlderStores ? 1 : 0
    this.hasSources = sources.length > 0
    this.sources = [...sources]
  }

  /** The objects that this changes in memory are not logged. */
  run(target: Target, done: Done): void {
    const [source] = this.sources
    if (source === undefined) return done(undefined)
    const next: Done = (error) => (error === undefined ? this.run(target, done) : done(error))
    source.nextPage((error, rows) => {
      if (error !== undefined) return done(error)
      if (rows.length === 0) this.sources.shift()
      const kept = rows.flatMap((row) => this.select(row, source) ?? [])
      if (kept.length === 0) next(undefined)
      else mergePage(target, kept, next)
    })
  }

  private select({ row, value }: Row, origin: Origin): KeptRow | undefined {
    const key = objectKeyOf(row)
    const hash = hashOf(this.coverage.ring, key)
    if (!hasValidChecksum(value, hash)) return undefined
    const { gaps, isLastResort } = origin
    if (isNeeded(this.coverage, origin, { row, value }, key, hash))
      return { row, value, hash, isLastResort, key: isObjectRow(row) ? key : hintKeyOfRow(row) }
    assert(isInGap(gaps, row), 'a repair keeps every intact object for which its store vouches')
    const { replicaCount } = modeOf(value)
    this.discardedCopies = Math.min(replicaCount, this.discardedCopies || replicaCount)
    return undefined
  }
}

function mergePage({ store, memory }: Target, page: readonly KeptRow[], done: Done): void {
  const names = page.map(({ row }) => row)
  store.read(names, (error, values) => {
    if (error !== undefined) return done(error)
    memory.hasAllRows = false
    const merged = new Map<RowKey, Uint8Array>()
    for (const [at, { row, key, hash, value, isLastResort }] of page.entries()) {
      const stored = values[at]
      if (stored instanceof Error) return done(stored)
      const view = memory.peek(key, hash)
      const held = view && copyBytes(view)
      if (held !== undefined && modeOf(held).volatile) continue
      const object = mergeEncoded(merged.get(row) ?? held ?? stored, value, hash, isLastResort)
      assert(hasValidChecksum(object, hash), 'a repair writes only intact objects')
      merged.set(row, object)
      const isStale = held !== undefined && Buffer.compare(held, object) !== 0
      if (isStale && !memory.put(key, hash, object, 'unflushed')) memory.remove(key, hash)
      // These rows bypass the journal, so the stored hash tree of their partition becomes invalid.
      if (isObjectRow(row)) merged.set(unsoundRow(partitionOfRow(row)), new Uint8Array(1))
    }
    const writes = [...merged].map(([row, value]) => ({ row, value }))
    store.commit(writes, 'os', done)
  })
}

function mergeEncoded(
  current: Uint8Array | undefined,
  found: Uint8Array,
  hash: number,
  isLastResort: boolean,
): Uint8Array {
  if (current === undefined || !hasValidChecksum(current, hash)) return found
  if (isLastResort && replacesLastResort(current, found)) return current
  const [local, incoming] = [decodeObject(current, hash), decodeObject(found, hash)]
  return copyBytes(encodeObject(merge(local, incoming, conflictsOf(incoming, local)), hash))
}
