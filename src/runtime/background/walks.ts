// Walks over all objects of a partition, or over all hints for a node, page by page. A page merges the rows of the store with newer
// and unflushed objects in memory, so a walk writes nothing. Only a page of hints waits for a flush, of what was unflushed when
// the walk began.
//
// Invariant: a walk visits every key that exists from its beginning to its end.

import type { RowsWanted } from '../../actors/actor.js'
import { copyBytes } from '../../base/bytes.js'
import { HashList } from '../../base/hash-list.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import { isHintKey, keyOfHint } from '../../core/protocol/hint.js'
import type { ReplicaSum, RowsRead, WalkedRow } from '../../core/protocol/pages.js'
import { hintBounds, hintKeyOfRow, keyOfRow, objectRow } from '../../storage/row-keys.js'
import type { Row, RowKey } from '../../storage/store.js'
import { isCorruption } from '../../storage/store.js'
import type { Accounts } from '../accounts/accounts.js'
import type { Journal } from '../commit/journal.js'
import type { DispatcherPorts, DispatcherStorage } from '../ports.js'
import type { Admission } from './admission.js'
import { PartitionedHashes } from './key-hashes.js'
import { KeyLists, listRows } from './key-lists.js'
import { VolatileKeys } from './volatile-keys.js'

/** What the store may not list at one moment, by partition: the hashes of unflushed objects, and the keys once a walk needs them. */
interface Unflushed {
  readonly at: Millis
  /** Undefined before the first walk. */
  readonly hashes: PartitionedHashes | undefined
  readonly keys: Map<Partition, readonly Key[]>
  /** Of objects that are kept in memory only. */
  readonly volatile: Map<Partition, readonly Key[]>
  /** The sum of each partition at that moment: while it is the same, no object has come since. Undefined: only listings need them. */
  readonly sums: readonly (readonly number[])[] | undefined
}

/** What the store has answered for a page. */
interface StoredRows {
  readonly rows: readonly Row[]
  /** Fewer rows mean the end of the partition. */
  readonly limit: number
  readonly unflushed: readonly Key[]
  /** The sum of the partition when its unflushed objects were listed. */
  readonly sumBefore: readonly number[] | undefined
}

/** The fewest rows that one page reads. */
const rowsMin = 4

export class Walks {
  private readonly ports: DispatcherPorts
  private readonly storage: DispatcherStorage
  private readonly journal: Journal
  private readonly hashOf: (key: Key) => number
  private readonly deliver: (envelope: Envelope) => void
  private readonly admission: Admission
  private readonly accounts: Accounts | undefined
  /** Estimated size of the largest rows. It decides how many rows one page reads. */
  private rowBytes = 4096
  private unflushed: Unflushed = {
    at: Number.NEGATIVE_INFINITY,
    hashes: undefined,
    keys: new Map(),
    volatile: new Map(),
    sums: undefined,
  }
  readonly volatileKeys: VolatileKeys
  /** Pages for clients that the store reads now. */
  private pagesUnderWay = 0
  private readonly keyLists: KeyLists

  constructor(
    ports: DispatcherPorts,
    storage: DispatcherStorage,
    journal: Journal,
    hashOf: (key: Key) => number,
    deliver: (envelope: Envelope) => void,
    admission: Admission,
    accounts?: Accounts,
  ) {
    this.accounts = accounts
    this.ports = ports
    this.storage = storage
    this.journal = journal
    this.hashOf = hashOf
    this.deliver = deliver
    this.admission = admission
    this.volatileKeys = new VolatileKeys(storage.memory)
    this.keyLists = new KeyLists(storage.memory, (hash) => storage.trees.partitionOf(hash), hashOf)
  }

  /** True while the store reads pages for clients. */
  get isListing(): boolean {
    return this.pagesUnderWay > 0
  }

  /** Prepares pages of listings that wait, and frees what only listings need when there was none for a while. */
  pump(now: Millis): void {
    if (this.keyLists.pump()) this.ports.wake()
    this.keyLists.releaseIdle(now)
  }

  sendPage(wanted: RowsWanted): void {
    this.readPage(wanted, (message) =>
      this.deliver({ to: wanted.asker, from: wanted.asker, request: wanted.request, deadline: 0, message }),
    )
  }

  /** Calls back with one page. */
  readPage(wanted: RowsWanted, done: (rows: RowsRead) => void): void {
    const isUrgent = wanted.priority === 'client' || this.admission.isUnlimited
    const begin = () => {
      if (wanted.owner === 0) this.read(wanted, done)
      else this.journal.barrier(wanted.begunAt, () => this.readHints(wanted, done), isUrgent)
    }
    if (wanted.priority !== 'background') return begin()
    const { deadline = 0 } = wanted
    this.admission.schedule(() =>
      deadline !== 0 && this.ports.now() > deadline ? done(nothingRead) : begin(),
    )
  }

  /** Chooses the cheapest way that is right now. A way that has become wrong while its page waited begins here again. */
  private read(wanted: RowsWanted, done: (rows: RowsRead) => void): void {
    const isListing = wanted.priority === 'client'
    if (isListing && this.isInMemory(wanted.prefix)) this.readFromMemory(wanted, done)
    // A listing of a small bucket mostly meets empty partitions, and an iterator of the store costs 100 microseconds. A comparison
    // reads the rows all the same, because it corrects the trees.
    else if (isListing && this.storage.trees.isEmpty(wanted.partition)) done(noRows)
    else this.readFromStore(wanted, done)
  }

  private readFromMemory(wanted: RowsWanted, done: (rows: RowsRead) => void): void {
    const { form = 'versions' } = wanted
    this.keyLists.prepare({ ...wanted, form }, this.ports.now(), (page) => {
      // Memory may have evicted objects while the page waited.
      if (!this.isInMemory(wanted.prefix)) return this.read(wanted, done)
      done({ ...page(this.ports.wall()), sum: this.sum(wanted) })
    })
  }

  private readFromStore(wanted: RowsWanted, done: (rows: RowsRead) => void): void {
    const { partition } = wanted
    const unflushed = this.unflushedKeys(partition, wanted.begunAt, wanted.priority === 'client')
    const sumBefore = this.unflushed.sums?.[partition]
    const first = before(wanted.prefix)
    const after = objectRow(partition, (wanted.after > first ? wanted.after : first) as Key)
    const limit = this.rowCountOf(wanted)
    const pages = wanted.priority === 'client' ? 1 : 0
    this.pagesUnderWay += pages
    this.storage.store.walk(after, endOf(partition, wanted.prefix), limit, (error, rows) => {
      this.pagesUnderWay -= pages
      const page =
        error === undefined
          ? this.storedPage(wanted, { rows, limit, unflushed, sumBefore })
          : this.failed(error)
      // The walk is over, or some of these objects have rows now: the next page looks them up again.
      if (page?.next === undefined) {
        this.unflushed.keys.delete(partition)
        this.unflushed.volatile.delete(partition)
      }
      if (page === undefined) return this.read(wanted, done)
      done(page)
      this.ports.wake()
    })
  }

  private sum({ partition, prefix, n = 1, asOf = 0 }: RowsWanted): ReplicaSum {
    return replicaSum(this.storage, this.accounts, partition, prefix, n, asOf)
  }

  /** Undefined: the rows must be read again. */
  private storedPage(wanted: RowsWanted, read: StoredRows): RowsRead | undefined {
    const { form = 'versions', partition } = wanted
    const { rows, unflushed, sumBefore } = read
    const { memory, trees } = this.storage
    this.noteRowBytes(rows.reduce((most, { value }) => Math.max(most, value.length), 0))
    const next = lastKeyOf(read)
    const isWanted = (key: Key) => isWithin(key, wanted, next)
    const newer = new Set([...this.volatileOf(partition, isWanted), ...unflushed.filter(isWanted)])
    const isUnchanged = form !== 'versions' && isSame(trees.sum(partition, 1), sumBefore)
    const page = listRows(
      {
        rows,
        newer: [...newer].sort(),
        isUnchanged,
        next,
        memory,
        hashOf: this.hashOf,
        isDeleted: (key) => this.journal.isDeleted(key),
        wall: this.ports.wall(),
      },
      wanted,
      form,
    )
    if (page === 'damaged') return nothingRead
    if (page === 'again') return undefined
    // The objects of a partition that changes are of different times, so no sum holds for them.
    return isUnchanged ? { ...page, sum: this.sum(wanted) } : page
  }

  private isInMemory(prefix: string): boolean {
    const { memory } = this.storage
    return memory.hasAllRows || (prefix !== '' && memory.hasRowsOf(prefix as Key))
  }

  private failed(error: Error): RowsRead {
    if (isCorruption(error)) this.ports.damaged?.(error)
    return nothingRead
  }

  /** The keys of a partition that may have had no row, or an outdated one, at `begunAt`. */
  unflushedKeys(partition: Partition, begunAt: Millis, isForListing = false): readonly Key[] {
    if (this.unflushed.at < begunAt || (isForListing && this.unflushed.sums === undefined))
      this.unflushed = this.listUnflushed(isForListing)
    const { hashes, keys } = this.unflushed
    const known = keys.get(partition)
    if (known !== undefined) return known
    // A key that has left memory since was flushed first, so it has a row.
    const found = this.storage.memory
      .keysWithHashes(hashes?.at(partition) ?? [])
      .filter((key) => !isHintKey(key))
    keys.set(partition, found)
    return found
  }

  private volatileOf(partition: Partition, isWanted: (key: Key) => boolean): readonly Key[] {
    const { volatile } = this.unflushed
    let keys = volatile.get(partition)
    if (keys === undefined) {
      keys = this.volatileKeys.of(partition)
      volatile.set(partition, keys)
    }
    return keys.filter((key) => isWanted(key) && this.storage.memory.has(key, this.hashOf(key)))
  }

  /** For all partitions at once, because vnodes that catch up walk over theirs at the same time. */
  private listUnflushed(withSums: boolean): Unflushed {
    const { memory, trees } = this.storage
    const found = new HashList()
    memory.unflushedHashes(found)
    for (const { hash } of this.journal.underWay) found.add(hash)
    const hashes = PartitionedHashes.of(found, trees.partitions, (hash) => trees.partitionOf(hash))
    const sums: (readonly number[])[] = []
    for (let partition = 0; withSums && partition < trees.partitions; partition++)
      sums.push(trees.sum(partition, 1))
    return {
      at: this.ports.now(),
      hashes,
      keys: new Map(),
      volatile: new Map(),
      sums: withSums ? sums : undefined,
    }
  }

  /** The number of rows that make about one page of bytes. */
  private rowCountOf(wanted: RowsWanted): number {
    return Math.min(wanted.limit, Math.max(rowsMin, Math.floor(limits.walkBytesMax / this.rowBytes)))
  }

  private noteRowBytes(largest: number): void {
    this.rowBytes = Math.max(largest, (this.rowBytes + largest) / 2)
  }

  /** A page of hints for one node. `next` is the name of a row: rows are ordered by partition, which a hint's key does not contain. */
  private readHints(wanted: RowsWanted, done: (rows: RowsRead) => void): void {
    const { after, before } = hintBounds(wanted.owner)
    const from = wanted.after === '' ? after : wanted.after
    const limit = this.rowCountOf(wanted)
    this.storage.store.walk(from, before, limit, (error, rows) => {
      done(error === undefined ? this.hintPage(wanted, rows, limit) : this.failed(error))
      this.ports.wake()
    })
  }

  private hintPage(wanted: RowsWanted, stored: readonly Row[], limit: number): RowsRead {
    const rows: WalkedRow[] = []
    let largest = 0
    const taken = new Set<Key>()
    const take = (key: Key, value: Uint8Array | undefined) => {
      // A hint that became durable has a row, and may still be listed as volatile.
      if (taken.has(key)) return
      const object = this.newest(key, this.hashOf(keyOfHint(key)), value)
      if (object === undefined) return
      taken.add(key)
      rows.push({ key, object })
    }
    for (const { row, value } of stored) {
      take(hintKeyOfRow(row), value)
      largest = Math.max(largest, value.length)
    }
    if (stored.length > 0) this.noteRowBytes(largest)
    if (wanted.after === '') {
      for (const key of this.volatileKeys.hintsFor(wanted.owner)) {
        if (rows.length >= 2 * limit) break
        take(key, undefined)
      }
    }
    const next = stored.length < limit ? undefined : stored.at(-1)?.row
    return { type: 'rows-read', rows, next, failed: false }
  }

  /** The object in memory, or else its row, unless that row is being deleted. */
  private newest(key: Key, hash: number, stored: Uint8Array | undefined): Uint8Array | undefined {
    const view = this.storage.memory.peek(key, hash)
    if (view !== undefined) return copyBytes(view)
    return this.journal.isDeleted(key) ? undefined : stored
  }
}

/** The last key that was read; undefined at the end of the partition. */
function lastKeyOf({ rows, limit }: StoredRows): Key | undefined {
  const last = rows.length < limit ? undefined : rows.at(-1)
  return last && keyOfRow(last.row)
}

/** False when one of the sums is not known. */
function isSame(sum: readonly number[], other: readonly number[] = []): boolean {
  return sum.length > 0 && sum.every((word, at) => word === other[at])
}

function isWithin(key: Key, { prefix, after }: RowsWanted, last: string | undefined): boolean {
  return key.startsWith(prefix) && key > after && (last === undefined || key <= last)
}

const noRows: RowsRead = { type: 'rows-read', rows: [], next: undefined, failed: false }
const nothingRead: RowsRead = { type: 'rows-read', rows: [], next: undefined, failed: true }

/** A text in front of the prefix and behind nearly all keys that precede it. The walk drops those that are left. */
function before(prefix: string): string {
  const last = prefix.charCodeAt(prefix.length - 1)
  if (prefix === '' || last === 0) return prefix.slice(0, -1)
  return `${prefix.slice(0, -1)}${String.fromCharCode(last - 1)}ÿÿÿÿÿÿÿÿ`
}

/** The end of all rows with this prefix. It ends in 0xff only behind the bucket's name, which has no such byte. */
function endOf(partition: Partition, prefix: string): RowKey {
  if (prefix === '') return objectRow(partition, '' as Key).slice(0, 1) + nextPartition(partition)
  const counted = prefix.replace(/ÿ+$/, '')
  const next = String.fromCharCode(counted.charCodeAt(counted.length - 1) + 1)
  return objectRow(partition, (counted.slice(0, -1) + next) as Key)
}

function nextPartition(partition: Partition): string {
  if (partition === 0xffff) return 'ÿÿÿ'
  const next = partition + 1
  return String.fromCharCode(next >>> 8, next & 0xff)
}

// The sums by which replicas vouch for each other's pages (core/protocol/pages.ts).

/** Of the objects that this node holds of a partition, as replica of a bucket with this n. */
export function replicaSum(
  { trees }: DispatcherStorage,
  accounts: Accounts | undefined,
  partition: Partition,
  prefix: string,
  n: number,
  asOf: Millis,
): ReplicaSum {
  // Replicas whose accounts are of different times would differ in what has expired in between.
  if (accounts !== undefined && asOf > accounts.asOf) accounts.advance(asOf)
  const account = accounts?.of(prefix.slice(0, prefix.indexOf('\0') + 1), partition)
  return {
    live: account === undefined ? [] : [account.high, account.low],
    // The trees do not hear when memory evicts an object that has no row.
    all: trees.hasVolatile(partition) ? [] : trees.sum(partition, n),
  }
}
