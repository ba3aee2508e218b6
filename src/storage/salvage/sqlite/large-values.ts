// Finds the values in the table `large_values`, even if the interior pages of its tree are corrupt.
//
// Invariant: a value is returned only if its checksum matches the row that refers to it.

import { isValueOf } from '../../sqlite/row-table.js'
import type { RowKey } from '../../store.js'
import { cellAt, cellCount, columnsOf, lastChild, pageType, possibleCells } from './cells.js'
import type { Pages } from './pages.js'

/** The table is created second, after the schema page, a pointer map and the root of `entries`. */
const rootPage = 4
/** SQLite's own limit on the depth of a tree. */
export const depthMax = 20
const idsPerGroup = 16

export class LargeValues {
  /** The page images that hold each group of IDs. It is built only if the tree has lost a value. */
  private images: Map<number, number[]> | undefined

  constructor(private readonly pages: Pages) {}

  /** Looks the value up in the tree, as SQLite would. */
  get(row: RowKey, id: number): Uint8Array | undefined {
    let page = this.pages.page(rootPage)
    for (let depth = 0; page[0] === pageType.tableInterior && depth < depthMax; depth++) {
      let child = lastChild(page)
      for (let low = 0, high = cellCount(page); low < high;) {
        const middle = (low + high) >>> 1
        const cell = cellAt(page, pageType.tableInterior, middle)
        if (cell === undefined) return undefined
        if (cell.id < id) low = middle + 1
        else [high, child] = [middle, cell.child]
      }
      page = this.pages.page(child)
    }
    return page[0] === pageType.tableLeaf ? this.findIn(page, row, id, cellCount(page)) : undefined
  }

  /** Searches all page images. IDs are reused, so the value may be an older one. */
  search(row: RowKey, id: number): Uint8Array | undefined {
    this.images ??= this.findImages()
    for (const index of this.images.get(Math.floor(id / idsPerGroup)) ?? []) {
      const value = this.findIn(this.pages.image(index), row, id)
      if (value !== undefined) return value
    }
    return undefined
  }

  private findIn(page: Buffer, row: RowKey, id: number, count?: number): Uint8Array | undefined {
    for (const cell of possibleCells(page, pageType.tableLeaf).slice(0, count)) {
      if (cell.id !== id) continue
      const [, checksum, value] = columnsOf(this.pages, page, cell)
      if (isValueOf(row, checksum, value)) return value
    }
    return undefined
  }

  private findImages(): Map<number, number[]> {
    const images = new Map<number, number[]>()
    for (let index = this.pages.imageCount - 1; index >= 0; index--) {
      const page = this.pages.image(index)
      for (const { id, from } of possibleCells(page, pageType.tableLeaf)) {
        // The first column of such a record is null, because it stands for the row ID.
        if (page[from + 1] !== 0) continue
        const group = images.get(Math.floor(id / idsPerGroup))
        if (group === undefined) images.set(Math.floor(id / idsPerGroup), [index])
        else if (group.at(-1) !== index) group.push(index)
      }
    }
    return images
  }
}
