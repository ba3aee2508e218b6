// A simulated store with unreadable blocks. Their rows are gone, and a read or a walk that needs them fails.
// A row that was written later is readable, as it would be in a newer table.

import { intersectionOf, type RowRanges } from '../../../storage/row-ranges.js'
import { isInGap } from '../../../storage/salvage/gaps.js'
import { type Store, StoreCorruption } from '../../../storage/store.js'

export function withBadBlocks(store: Store, badRows: () => RowRanges): Store {
  const failure = () => new StoreCorruption('a block has a checksum mismatch')
  return {
    commit: (writes, level, done) => store.commit(writes, level, done),
    deleteRange: (from, to, done) => store.deleteRange(from, to, done),
    close: (done) => store.close(done),
    read(rows, done) {
      const bad = badRows()
      if (bad.length === 0) return store.read(rows, done)
      store.read(rows, (error, values) => {
        const failureAt = (at: number) => (isInGap(bad, rows[at] as string) ? failure() : undefined)
        const seen = values.map((value, at) => value ?? failureAt(at))
        done(error, seen)
      })
    },
    walk(after, before, limit, done, backwards) {
      const bad = badRows()
      const checked: typeof done = (error, rows) => {
        const end = rows[limit - 1]?.row
        const walked = backwards ? { from: end ?? after, to: before } : { from: after, to: end ?? before }
        if (intersectionOf([walked], bad).length > 0) done(failure(), [])
        else done(error, rows)
      }
      store.walk(after, before, limit, bad.length === 0 ? done : checked, backwards)
    },
  }
}
