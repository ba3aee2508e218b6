// Tracks the buckets in which this node has seen an object with a shadowed value: a sibling that outlives the
// latest one. Key statistics, lists and key pages count such a key while any sibling is live. If the bucket
// has since become last-write-wins, a get sees only the latest sibling, so clients must read the objects
// instead.
//
// Invariant: a bucket is recorded no later than in the batch that logs such an object. Objects that an
// earlier release wrote are noticed when they are loaded into memory.

import { isBytes, latin1Slice } from '../../base/bytes.js'
import type { Key } from '../../base/units.js'
import { isHintKey } from '../../core/protocol/hint.js'
import { hasShadowedValue } from '../../core/versions/lifetime.js'
import type { Conflicts } from '../../core/versions/object.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import type { RowKey, Store, Write } from '../../storage/store.js'

/** The prefixes of the buckets, concatenated. Each ends in NUL. */
const shadowedRow: RowKey = 'm:shadowed'

export class ShadowedValues {
  private readonly prefixes = new Set<string>()
  private isSaved = true
  /** Called when a further bucket is recorded. */
  readonly listeners: (() => void)[] = []

  /** Restores the buckets from the store. An unreadable row counts as missing. */
  read(store: Store, done: () => void): void {
    store.read([shadowedRow], (_error, [row]) => {
      const names = isBytes(row) ? Buffer.from(row).toString('latin1').split('\0') : []
      for (const name of names.slice(0, -1)) this.prefixes.add(`${name}\0`)
      done()
    })
  }

  /** Checks the objects that an earlier incarnation or the redo log left in memory. */
  noteAll(memory: ObjectBuffer): void {
    memory.eachEntry(({ bytes, keyAt, valueAt, end }) => {
      if (hasShadowedValue(bytes, valueAt, end)) this.add(latin1Slice(bytes, keyAt, valueAt) as Key)
    })
  }

  note(key: Key, object: Uint8Array): void {
    if (hasShadowedValue(object, 0, object.length)) this.add(key)
  }

  private add(key: Key): void {
    const prefix = prefixOf(key)
    if (isHintKey(key) || this.prefixes.has(prefix)) return
    this.prefixes.add(prefix)
    this.isSaved = false
    for (const listener of this.listeners) listener()
  }

  has(prefix: string): boolean {
    return this.prefixes.has(prefix)
  }

  /** Whether this node may count keys for this request that a get does not find. */
  affects({
    prefix,
    conflicts,
  }: {
    readonly prefix: string
    readonly conflicts?: Conflicts | undefined
  }): boolean {
    return conflicts === 'last-write-wins' && this.prefixes.has(prefixOf(prefix))
  }

  /** Adds the row to a batch if it has changed. */
  addWrites(writes: Write[]): void {
    if (!this.isSaved)
      writes.push({ row: shadowedRow, value: Buffer.from([...this.prefixes].join(''), 'latin1') })
    this.isSaved = true
  }
}

function prefixOf(key: string): string {
  return key.slice(0, key.indexOf('\0') + 1)
}
