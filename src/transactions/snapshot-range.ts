// Proposes the entries of a range for a reader with a snapshot. The nodes list each key where it is now, so
// the entries of the images are merged in. As with any range, the reader then confirms each entry.
//
// Invariant: a key that only transactions have changed is proposed at the position that it has in the
// snapshot. It may be proposed at other positions too.

import { limits } from '../base/limits.js'
import type { Key } from '../base/units.js'
import { type Bounds, boundsAfter, boundsThrough, type Page } from '../core/indexing/pages.js'
import { type Field, siblingsEntry } from '../core/indexing/terms.js'
import type { Snapshot } from './snapshot.js'

export interface ListedRange extends Bounds {
  /** The fields of the index; empty for key order. */
  readonly fields: readonly Field[]
  readonly isReverse: boolean
  /** Returns the bucket's prefix, which a clear changes. */
  prefix(): string
  /** Fetches the entries that the nodes list now. */
  fetch(bounds: Bounds, limit: number): Promise<Page>
}

export class SnapshotRange {
  /** The entry of each image that was read, or undefined if it has none. An image never changes. */
  private readonly imageEntries = new Map<Key, string | undefined>()
  private committedEntries: readonly (string | undefined)[] = []
  /** The entries that were fetched but not taken, with the next one at the end. */
  private ahead: string[] = []
  /** The part of the range that was not fetched yet. */
  private rest: Bounds | undefined
  private isSettled: boolean

  constructor(
    private readonly snapshot: Snapshot,
    private readonly range: ListedRange,
  ) {
    this.rest = { from: range.from, to: range.to }
    // The key order lists every locked key, so the reader meets the locks by itself.
    this.isSettled = range.fields.length === 0
  }

  /** Returns up to `limit` entries, following those of the previous call. */
  async take(limit: number): Promise<Page> {
    if (!this.isSettled) await this.addEntriesOf(await this.snapshot.settleIndexes(this.range.prefix()))
    this.isSettled = true
    if (this.ahead.length === 0 && this.rest !== undefined) await this.fetchAhead(this.rest, limit)
    const entries = this.ahead.splice(-limit).reverse()
    return { entries, isCut: this.ahead.length > 0 || this.rest !== undefined }
  }

  /**
   * Each call lists all images. It fetches at least as many entries, so that the work stays proportional to
   * the length of the range, even if the reader runs a transaction for every entry.
   */
  private async fetchAhead(start: Bounds, limit: number): Promise<void> {
    const { isReverse } = this.range
    const wanted = Math.max(limit, this.imageEntries.size)
    const proposed = new Set<string>()
    let span = start
    while (this.rest !== undefined && proposed.size < wanted) {
      const most = Math.min(wanted - proposed.size, limits.listedKeysMax)
      const { entries, isCut } = await this.range.fetch(this.rest, most)
      for (const entry of entries) proposed.add(entry)
      const last = isCut ? entries.at(-1) : undefined
      span = last === undefined ? start : boundsThrough(start, last, isReverse)
      this.rest = last === undefined ? undefined : boundsAfter(start, last, isReverse)
    }
    await this.readImages()
    for (const entry of [...this.imageEntries.values(), ...this.committedEntries])
      if (entry !== undefined && entry >= span.from && entry < span.to) proposed.add(entry)
    this.ahead = [...proposed].sort()
    if (!isReverse) this.ahead.reverse()
  }

  /** On a full disk, committed keys stay locked, so the nodes do not list them under their new values. */
  private async addEntriesOf(keys: readonly Key[]): Promise<void> {
    const objects = await this.snapshot.readKeys(keys)
    this.committedEntries = keys.map((key, at) =>
      siblingsEntry(objects[at]?.siblings ?? [], this.range.fields, key, key.indexOf('\0') + 1),
    )
  }

  private async readImages(): Promise<void> {
    const { snapshot, imageEntries } = this
    const { fields } = this.range
    const prefix = this.range.prefix()
    const added = (await snapshot.imagedKeys(prefix)).filter((key) => !imageEntries.has(key))
    await snapshot.keys.inGroups(added, async (key) => {
      if (fields.length === 0) return void imageEntries.set(key, key.slice(prefix.length))
      const image = await snapshot.imageOf(key)
      if (image === undefined) return
      imageEntries.set(key, siblingsEntry(image.object?.siblings ?? [], fields, key, prefix.length))
    })
    await snapshot.confirm()
  }
}
