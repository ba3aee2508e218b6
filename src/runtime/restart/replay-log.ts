// Replays the previous incarnation's redo log, restoring the objects whose rows are missing or outdated. They
// return to memory as unflushed, and a later flush writes their rows. An object that memory inherited from
// the previous incarnation is at least as new, so it is kept. `memory.isLogRestored` records that memory
// holds the whole log, because an incarnation can crash during replay.
//
// The log is read backwards. The first change found for a key is the newest, and the others are skipped.
// Apart from the restored objects, only the names of deleted keys therefore use memory.
//
// A long log can hold more than a quarter of memory. Most of its older objects have already been flushed, so
// the excess is first compared with the rows. Objects that still do not fit, because memory is smaller than
// it was, are written directly to their rows. Their partitions are marked unsound, so restore-trees.ts
// rereads them.

import { copyBytes, isBytes } from '../../base/bytes.js'
import type { Key, Partition } from '../../base/units.js'
import { hasValidChecksum } from '../../core/versions/object-codec.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import { type RedoVisitor, walkRedo } from '../../storage/redo-log/redo-record.js'
import { objectRow } from '../../storage/row-keys.js'
import type { Done, Store, Write } from '../../storage/store.js'
import { unsoundRow } from '../../storage/tree-rows.js'

export const batchRows = 1024
/** The share of memory that restored objects may fill. New writes are refused only far beyond it. */
const roomShare = 1 / 4
/** The share for all restored objects. A node refuses writes when half of its memory is unflushed. */
const roomShareMax = 3 / 4

export interface RedoSources {
  readonly store: Store
  readonly memory: ObjectBuffer
  readonly partitionOf: (hash: number) => Partition
}

/** `corruption` is set if part of the log cannot be read, so acknowledged writes are missing. */
export type RedoRestored = (error: Error | undefined, corruption: Error | undefined) => void

/** Restores the redo log, unless memory already holds all of it. */
export function restoreRedo(sources: RedoSources, done: RedoRestored): void {
  if (sources.memory.isLogRestored) return done(undefined, undefined)
  const found = new RestoredRecords(sources)
  walkRedo(sources.store, found, (error, corruption) => {
    if (error !== undefined) return done(error, undefined)
    found.placeExcess(sources.store, () =>
      writeRows(sources.store, found.writes, (failure) => {
        if (failure === undefined) sources.memory.isLogRestored = true
        done(failure, corruption)
      }),
    )
  })
}

export interface KeyedObject {
  readonly key: Key
  readonly hash: number
  readonly value: Uint8Array
}

/** Collects the newest record of each key. */
class RestoredRecords implements RedoVisitor {
  /** Rows of the objects that did not fit into memory. */
  readonly writes: Write[] = []
  private readonly memory: ObjectBuffer
  private readonly partitionOf: RedoSources['partitionOf']
  private readonly room: number
  /** Keys whose newest record is known, but not in memory: deleted, or in their rows. */
  private readonly settledKeys = new Set<Key>()
  private readonly unsound = new Set<Partition>()
  /** The objects that exceed `room`, newest first. */
  private readonly excess: KeyedObject[] = []

  constructor({ memory, partitionOf }: RedoSources) {
    this.memory = memory
    this.partitionOf = partitionOf
    this.room = memory.capacityBytes * roomShare
  }

  object(key: Key, hash: number, value: Uint8Array): void {
    if (this.settledKeys.has(key) || this.memory.has(key, hash)) return
    if (this.putInMemory({ key, hash, value }, this.room)) return
    this.settledKeys.add(key)
    this.excess.push({ key, hash, value: copyBytes(value) })
  }

  /** Returns false for a corrupt object. It is written to its row instead, where a read detects it. */
  private putInMemory({ key, hash, value }: KeyedObject, room: number): boolean {
    const { memory } = this
    return (
      memory.unflushedBytes < room &&
      hasValidChecksum(value, hash) &&
      memory.put(key, hash, value, 'unflushed')
    )
  }

  /** Drops the excess objects that equal their rows, and finds a place for the others. */
  placeExcess(store: Store, done: () => void, newer: KeyedObject[] = []): void {
    const objects = this.excess.splice(0, batchRows)
    if (objects.length === 0) {
      this.place(newer)
      return done()
    }
    const rows = objects.map(({ key, hash }) => objectRow(this.partitionOf(hash), key))
    store.read(rows, (_error, values) => {
      objects.forEach((object, at) => {
        const row = values[at]
        if (!isBytes(row) || Buffer.compare(row, object.value) !== 0) newer.push(object)
      })
      this.placeExcess(store, done, newer)
    })
  }

  /** If some objects must go to their rows anyway, all of them do, which leaves room for new writes. */
  private place(objects: readonly KeyedObject[]): void {
    const { capacityBytes, unflushedBytes } = this.memory
    const room = capacityBytes * roomShareMax
    const bytes = objects.reduce((sum, { key, value }) => sum + key.length + value.length, unflushedBytes)
    for (const object of objects) if (bytes > room || !this.putInMemory(object, room)) this.putInRow(object)
  }

  private putInRow({ key, hash, value }: KeyedObject): void {
    const { unsound, writes } = this
    const partition = this.partitionOf(hash)
    if (!unsound.has(partition)) writes.push({ row: unsoundRow(partition), value: new Uint8Array(1) })
    unsound.add(partition)
    writes.push({ row: objectRow(partition, key), value })
  }

  settled(key: Key): void {
    this.settledKeys.add(key)
  }
}

export function writeRows(store: Store, writes: readonly Write[], done: Done): void {
  if (writes.length === 0) return done(undefined)
  store.commit(writes.slice(0, batchRows), 'os', (error) => {
    if (error !== undefined) done(error)
    else writeRows(store, writes.slice(batchRows), done)
  })
}
