// Measures what the nodes of a simulated world read from their stores, and can make their pages slow.

import type { World } from '../../../dist/lab/sim/world.js'
import type { WorldOptions } from '../../../dist/lab/sim/world-options.js'
import type { Store } from '../../../dist/storage/store.js'
import { startWorld } from './helpers.js'

export interface StoreMeter {
  /** The number of pages of objects. `walkedRows` counts the rows in them. */
  pages: number
  walkedRows: number
  /** The number of rows that were read by key. */
  namedRows: number
  /** All calls that read, including those for derived rows. */
  calls: number
  /** How long each page of objects takes from now on. */
  pageMs: number
  reset(): void
}

/** Starts a world that does not warm its memory, so that only the work under test reads the stores. */
export function meteredWorld(options: WorldOptions): { readonly world: World; readonly meter: StoreMeter } {
  const zero = { pages: 0, walkedRows: 0, namedRows: 0, calls: 0 }
  const meter: StoreMeter = { ...zero, pageMs: 0, reset: () => void Object.assign(meter, zero) }
  const wrapStore = (node: number, store: Store): Store => ({
    commit: (...all) => store.commit(...all),
    deleteRange: (...all) => store.deleteRange(...all),
    close: (done) => store.close(done),
    read(rows, done) {
      meter.calls++
      meter.namedRows += rows.length
      store.read(rows, done)
    },
    walk(after, before, limit, done, backwards) {
      meter.calls++
      if (!after.startsWith('o')) return store.walk(after, before, limit, done, backwards)
      store.walk(after, before, limit, (error, rows) => {
        meter.pages++
        meter.walkedRows += rows.length
        if (meter.pageMs === 0) done(error, rows)
        else world.scheduleFor(node, meter.pageMs, () => done(error, rows))
      })
    },
  })
  const world: World = startWorld({ warms: false, wrapStore, ...options })
  return { world, meter }
}

/** Makes the stores of stopped nodes look as if a release without derived rows had written them. */
export function dropDerivedRows(world: World): void {
  for (const { disk } of world.nodes.values()) {
    const rows = ['a', 'e', 'k'].flatMap((letter) => disk.rowsWithin(letter, `${letter}\u0100`))
    disk.commit(
      rows.map(({ row }) => ({ row, value: undefined })),
      'disk',
      () => {},
    )
  }
  world.pass(1)
}
