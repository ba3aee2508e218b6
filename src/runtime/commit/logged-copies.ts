// Finds out what a node's disk holds after its journal has failed. Memory then has objects that never reached
// the log, and an exact get must not report those (actors/vnode/unwritable-get.ts). The versions that they
// replaced are read back from the redo log and the rows, once and on demand, so writes pay nothing for this.
//
// Invariant: a key's copy is reported only after the whole search has succeeded. An older version must never
// be mistaken for the last logged one.

import { copyBytes } from '../../base/bytes.js'
import type { Key } from '../../base/units.js'
import { isHintKey } from '../../core/protocol/hint.js'
import { type RedoVisitor, readRedo, walkRedo } from '../../storage/redo-log/redo-record.js'
import type { RowKey, Store } from '../../storage/store.js'
import type { Journal } from './journal.js'

type Copies = Map<Key, Uint8Array | Error | undefined>

export class LoggedCopies {
  private hasStarted = false
  private found: Copies | undefined

  constructor(
    private readonly store: Store,
    private readonly journal: Journal,
    private readonly rowOf: (key: Key) => RowKey,
  ) {}

  /**
   * Returns the copy on disk of each key that has unlogged changes. Returns undefined until the search, which
   * the first call starts, has succeeded.
   */
  load(): Copies | undefined {
    if (!this.hasStarted && !this.journal.isBusy) this.search()
    return this.found
  }

  private search(): void {
    this.hasStarted = true
    const sought = new Set<Key>()
    const seek = (key: Key) => {
      if (!isHintKey(key)) sought.add(key)
    }
    for (const record of this.journal.unloggedRecords()) readRedo(record, { object: seek, settled: seek })
    const copies: Copies = new Map()
    if (sought.size === 0) return this.readRows([], copies)
    const inRows: Key[] = []
    const visitor: RedoVisitor = {
      object(key, _hash, value) {
        if (sought.delete(key)) copies.set(key, copyBytes(value))
      },
      settled(key) {
        if (sought.delete(key)) inRows.push(key)
      },
    }
    walkRedo(this.store, visitor, (error, corruption) => {
      // The search is not repeated, because reading the log blocks the node.
      if (error === undefined && corruption === undefined) this.readRows([...inRows, ...sought], copies)
    })
  }

  private readRows(keys: readonly Key[], copies: Copies): void {
    this.store.read(keys.map(this.rowOf), (error, rows) => {
      for (const [at, key] of keys.entries()) copies.set(key, error ?? rows[at])
      this.found = copies
    })
  }
}
