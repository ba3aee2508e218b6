// Finds the dead objects of a partition for the reaper, page by page. It reads the entries of the expiry
// index that are due, and then only their objects. The first page also has the dead objects that are not
// flushed.
//
// Invariant: a search leaves the partition's earliest time of death no later than that of any stored object.
// So an object that the reaper could not remove is found again by the next search.

import type { DeadRowsRequest } from '../../actors/storage.js'
import { copyBytes, isBytes } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis } from '../../base/units.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { RowsRead, WalkedRow } from '../../core/protocol/pages.js'
import { decodeSize, expiryBounds, keyOfExpiryRow, timeOfExpiryRow } from '../../storage/derived-rows.js'
import { objectRow } from '../../storage/row-keys.js'
import { isCorruption, type Row } from '../../storage/store.js'
import { type DerivedRows, timeOfDeath } from '../derived/derived-rows.js'
import type { NodeStorage, StoragePorts } from '../ports.js'
import type { Admission, Slice } from './admission.js'
import { failedPage } from './key-lists.js'
import type { Walks } from './walks.js'

export interface DeadObjectsParts {
  readonly derived: DerivedRows
  readonly walks: Walks
  readonly admission: Admission
  readonly hashOf: (key: Key) => number
  readonly deliver: (envelope: Envelope) => void
}

/** A page may use the reaper's budget of at most this much time. */
const savedMsMax: Millis = 250

export class DeadObjects {
  private lastPageAt: Millis = Number.NEGATIVE_INFINITY

  constructor(
    private readonly ports: StoragePorts,
    private readonly storage: NodeStorage,
    private readonly parts: DeadObjectsParts,
  ) {}

  sendPage(wanted: DeadRowsRequest): void {
    this.parts.admission.schedule((slice) => this.readEntries(wanted, slice))
  }

  /** Returns how many objects the next page may have. The longer it has waited, the more it gets. */
  private takeBudget(): number {
    const now = this.ports.now()
    const savedMs = Math.max(1, Math.min(savedMsMax, now - this.lastPageAt))
    this.lastPageAt = now
    return Math.min(limits.walkRowsMax, Math.ceil((this.parts.admission.reapsPerSecond * savedMs) / 1000))
  }

  private readEntries(wanted: DeadRowsRequest, slice: Slice): void {
    const keysMax = this.takeBudget()
    // The entries of the keys that the reaper already knows are only read and skipped.
    const entriesMax = Math.min(limits.walkRowsMax, Math.max(keysMax, slice.rows))
    const { partition } = wanted
    const { expiries } = this.parts.derived
    const isFirst = wanted.after === ''
    // Starting at the earliest time also skips the deletion markers that reaped entries leave in RocksDB.
    const from = isFirst ? expiries.beginSearch(partition) : 0
    const unflushed = isFirst ? this.unflushedDead(wanted, keysMax) : []
    const { after, before } = expiryBounds(partition, from)
    this.storage.store.walk(isFirst ? after : wanted.after, before, entriesMax, (error, entries) => {
      const [first] = entries
      if (first !== undefined) expiries.note(partition, timeOfExpiryRow(first.row))
      if (error === undefined)
        return this.readObjects(wanted, unflushed, dueKeys(wanted, entries, entriesMax, keysMax))
      expiries.note(partition, from)
      this.fail(wanted, error)
    })
  }

  private unflushedDead(
    { partition, begunAt, diedBy, known }: DeadRowsRequest,
    keysMax: number,
  ): WalkedRow[] {
    const { derived, walks, hashOf } = this.parts
    const rows: WalkedRow[] = []
    for (const key of walks.unflushedKeys(partition, begunAt)) {
      const object = this.storage.memory.peek(key, hashOf(key))
      if (object === undefined) continue
      const diesAt = timeOfDeath(object)
      derived.expiries.note(partition, diesAt)
      // A later search finds the rest.
      if (diesAt <= diedBy && !known.has(key) && rows.length < keysMax)
        rows.push({ key, object: copyBytes(object) })
    }
    return rows
  }

  private readObjects(wanted: DeadRowsRequest, rows: WalkedRow[], { keys, next }: DueKeys): void {
    const { memory, store } = this.storage
    const cold: Key[] = []
    for (const key of keys) {
      const object = memory.peek(key, this.parts.hashOf(key))
      if (object === undefined) cold.push(key)
      else rows.push({ key, object: copyBytes(object) })
    }
    const names = cold.map((key) => objectRow(wanted.partition, key))
    // A row may be outdated when it arrives. The replicas then vote against it.
    store.read(names, (error, values) => {
      if (error !== undefined) return this.fail(wanted, error)
      values.forEach((object, at) => {
        if (isBytes(object)) rows.push({ key: cold[at] as Key, object })
      })
      this.respond(wanted, { type: 'rows-read', rows, next, failed: false })
    })
  }

  private fail(wanted: DeadRowsRequest, error: Error): void {
    if (isCorruption(error)) this.ports.corruptionFound(error)
    this.respond(wanted, failedPage)
  }

  private respond({ asker, request }: DeadRowsRequest, message: RowsRead): void {
    this.parts.deliver({ to: asker, from: asker, request, deadline: 0, message })
    this.ports.wake()
  }
}

/** The keys of one page, and the entry after which the next page starts, if there is one. */
interface DueKeys {
  readonly keys: Key[]
  readonly next: string | undefined
}

export function dueKeys(
  { diedBy, known }: Pick<DeadRowsRequest, 'diedBy' | 'known'>,
  entries: readonly Row[],
  pageRows: number = limits.walkRowsMax,
  keysMax: number = pageRows,
): DueKeys {
  const keys: Key[] = []
  let bytes = 0
  for (const { row, value } of entries) {
    if (timeOfExpiryRow(row) > diedBy) return { keys, next: undefined }
    const key = keyOfExpiryRow(row)
    if (known.has(key)) continue
    keys.push(key)
    bytes += decodeSize(value)
    if (bytes >= limits.walkBytesMax || keys.length >= keysMax) return { keys, next: row }
  }
  return { keys, next: entries.length < pageRows ? undefined : entries.at(-1)?.row }
}
