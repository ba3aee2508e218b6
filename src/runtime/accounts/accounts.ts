// What a node holds of each bucket, partition by partition: how many keys live, how many of them expire, and a sum of
// their signatures. So a bucket is counted without reading it, and replicas are compared without listing them.
//
// Invariant: each account is the sum over all objects of its bucket and partition (account.ts), or is unknown. `HostTurn` tells every
// change of an object, and the object buffer every eviction. Hints are in no account.

import { latin1Slice } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import { type Signature, signAt } from '../../core/merkle/tree.js'
import { hintByte } from '../../core/protocol/hint.js'
import { type AccountsFetched, type FetchAccounts, unknownKeys } from '../../core/protocol/key-list.js'
import { isMortal, isMortalAt, type Located, modeAt } from '../../core/versions/encoded-object.js'
import { endOf } from '../../core/versions/lifetime.js'
import type { EntryPlace } from '../../storage/buffer/live-entries.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import type { Write } from '../../storage/store.js'
import type { VolatileKeys } from '../background/volatile-keys.js'
import {
  Account,
  accountsRow,
  type Batch,
  BucketAccounts,
  encodeAccounts,
  gone,
  never,
  type RowAccounts,
  type StoredAccounts,
} from './account.js'
import { type Counted, Coverage } from './coverage.js'
import { ExpiryWheel } from './expiry-wheel.js'

/** Pause between two looks at the keys that have expired. */
const advanceEveryMs: Millis = 100
/** Pause while none expires soon. */
const advanceEveryMsMax: Millis = 1_000
/** The accounts stay behind by this, so that a count does not ask for a time that is over. */
const lagMs: Millis = 50
/** Long slots of the wheel are divided this early. */
const divideAheadMs: Millis = 1_000
/** Hashes that a turn looks up: half a millisecond. */
const visitedMax = 2048
/** Hashes in the wheel, and for each key that expires, before it is refilled. */
const hashesMin = 65_536
const hashesPerKeyMax = 4
/** Slots of the index that a turn looks at for the refill. */
const refillSlots = 1024

/** A partition whose keys expire in the store is counted again after this time, if a client wants the count. */
const recountAfterMs: Millis = 600_000
/** Objects in memory alone that are subtracted at the end of a life: a tenth of a second. */
const volatileMax = 262_144

const empty: Readonly<Account> = new Account()

export class Accounts {
  private readonly memory: ObjectBuffer
  private readonly partitions: number
  private readonly buckets = new Map<string, BucketAccounts>()
  /** The bucket of the last change, because most changes are of one bucket. */
  private last: BucketAccounts
  readonly coverage = new Coverage()
  /** As `coverage.isWhole`, for the hot path. */
  private isWhole = true
  /** The time of all accounts: objects that end later are live. */
  asOf: Millis
  /** The latest expiry up to `asOf`: the accounts hold for no earlier time. */
  private lastExpiry: Millis = 0
  private readonly wheel = new ExpiryWheel()
  /** The time to which the accounts move. Those of hashes below `passed` have arrived; 0: they do not move. */
  private until: Millis = 0
  private passed = 0
  /** The hashes of keys that may have expired by `until`, in ascending order, and the next to be looked up. */
  private expiring: Uint32Array = new Uint32Array(0)
  private nextExpiring = 0
  /** The time from which the wheel chooses slots for what expires later. */
  private slotsFrom: Millis = 0
  private due: Millis = never
  /** Where the refill of the wheel is; 0 for none. */
  private refillAt = 0
  private readonly signature: Signature = { high: 0, low: 0 }
  /** Called for each object in memory whose last value has expired. */
  onExpire: ((entry: EntryPlace) => void) | undefined
  /** Called for each object that has left memory and is not in the store. */
  onVanish: ((entry: EntryPlace) => void) | undefined

  /** The accounts come from row totals, and the wheel lacks the rows that expire. */
  private lacksExpiries = false

  /** `stored`: the accounts that a graceful shutdown has left, or else those of the rows. */
  constructor(memory: ObjectBuffer, partitions: number, wall: Millis, stored?: StoredAccounts | RowAccounts) {
    this.memory = memory
    this.partitions = partitions
    this.asOf = wall - lagMs
    this.last = new BucketAccounts('\0', partitions)
    if (stored !== undefined && 'asOf' in stored) {
      this.asOf = stored.asOf
      this.lastExpiry = stored.asOf
      for (const bucket of stored.buckets) this.buckets.set(bucket.prefix, bucket)
    } else if (memory.hasAllRows) memory.eachEntry((entry) => this.add(entry))
    else if (stored !== undefined) this.restoreRows(stored)
    else for (let partition = 0; partition < partitions; partition++) this.markUnknown(partition)
    memory.onEvict = (entry, hasRow) => this.evicted(entry, hasRow)
  }

  /** Adds the objects that were restored from the redo log to the accounts of the remaining rows. */
  private restoreRows({ buckets, unknown }: RowAccounts): void {
    for (const bucket of buckets) this.buckets.set(bucket.prefix, bucket)
    this.memory.eachEntry((entry) => this.add(entry))
    for (const partition of unknown) this.markUnknown(partition)
    this.lacksExpiries = true
  }

  /** Warming has ended. If all rows fit into memory, the census can give their expiries to the wheel. */
  warmed(): void {
    if (!this.lacksExpiries) return
    this.lacksExpiries = false
    if (!this.memory.hasAllRows) return
    for (const { byPartition } of this.buckets.values()) {
      byPartition.forEach((account, partition) => {
        if (account !== undefined && account.knownUntil !== never) this.coverage.markStale(partition)
      })
    }
  }

  /** What the node holds of a bucket in a partition; undefined: it does not know. Valid until the turn ends. */
  of(prefix: string, partition: Partition): Readonly<Account> | undefined {
    if (!this.isWhole && !this.coverage.hasPartition(partition)) return undefined
    this.arrive()
    const account = this.buckets.get(prefix)?.byPartition[partition] ?? empty
    if (account.knownUntil > this.asOf) return account
    // Meanwhile the objects that expire may have come into memory, or be gone.
    const isOld = this.asOf - account.knownUntil > recountAfterMs
    if (this.memory.hasAllRows || isOld) this.coverage.markStale(partition)
    return undefined
  }

  /**
   * The prefixes of all keys that the node holds an object of, dead ones included. Undefined: it does not know them all, because it
   * still counts what it began with.
   */
  prefixes(): Iterable<string> | undefined {
    return this.isWhole ? this.buckets.keys() : undefined
  }

  /** True when the node certainly holds no object with this prefix, dead ones included. */
  isEmpty(prefix: string): boolean {
    return this.isWhole && !this.buckets.has(prefix)
  }

  // -- changes ------------------------------------------------------------------------------------------

  /** The object of a key changes from `before` to `after`, which have these signatures. Undefined: it does not exist. */
  update(
    partition: Partition,
    key: Key,
    hash: number,
    before: Located | undefined,
    after: Uint8Array | undefined,
    old: Signature,
    fresh: Signature,
  ): void {
    const { last } = this
    // Most writes replace a value that does not expire by another.
    if (before !== undefined && after !== undefined && this.isWhole && startsWith(key, last.prefix)) {
      const { bytes, start, end } = before
      if (!isMortal(after) && !isMortalAt(bytes, start, end)) return last.at(partition).replace(old, fresh)
    }
    const was = before === undefined ? gone : endOf(before.bytes, before.start, before.end, gone)
    const ends = after === undefined ? gone : endOf(after, 0, after.length, gone)
    const asOf = this.passed === 0 ? this.asOf : this.timeOf(hash, ends)
    // The wheel has a hash for the earlier expiry, which serves the later one too.
    if (ends !== never && (was <= asOf || was > ends)) this.noteExpiry(hash, ends)
    if (!this.isWhole && !this.coverage.has(partition, key)) {
      const { high, low } = fresh
      return this.coverage.note(partition, key, after && { hash, ends, high, low })
    }
    const bucket = startsWith(key, last.prefix) ? last : this.bucketOf(key.slice(0, key.indexOf('\0') + 1))
    const account = bucket.at(partition)
    if (before !== undefined) {
      account.change(-1, was, asOf, old)
      bucket.objects--
    }
    if (after !== undefined) {
      account.change(1, ends, asOf, fresh)
      bucket.objects++
    }
    if (bucket.objects === 0) this.forget(bucket)
  }

  private noteExpiry(hash: number, ends: Millis): void {
    if (ends <= this.asOf) {
      if (ends > this.lastExpiry) this.lastExpiry = ends
      return
    }
    this.wheel.add(hash, ends, this.asOf)
    if (this.due === never) this.due = 0
  }

  /** An object has left memory. `hasRow`: it is still in the store. */
  private evicted(entry: EntryPlace, hasRow: boolean): void {
    const { bytes, hash, keyAt, valueAt, end } = entry
    if (bytes[keyAt] === hintByte) return
    const ends = endOf(bytes, valueAt, end, gone)
    if (hasRow) {
      if (ends !== never && ends > this.asOf) this.accountOf(entry).limit(ends)
      return
    }
    this.onVanish?.(entry)
    const partition = this.partitionOf(hash)
    if (!this.isWhole) {
      const key = latin1Slice(bytes, keyAt, valueAt) as Key
      if (!this.coverage.has(partition, key)) return this.coverage.note(partition, key, undefined)
    }
    const bucket = this.bucketAt(entry)
    signAt(bytes, valueAt, end, hash, this.signature)
    bucket.at(partition).change(-1, ends, this.timeOf(hash, gone), this.signature)
    if (--bucket.objects === 0) this.forget(bucket)
  }

  private add(entry: EntryPlace): void {
    const { bytes, hash, keyAt, valueAt, end } = entry
    if (bytes[keyAt] === hintByte) return
    const ends = endOf(bytes, valueAt, end, gone)
    if (ends !== never) this.noteExpiry(hash, ends)
    signAt(bytes, valueAt, end, hash, this.signature)
    this.accountOf(entry).change(1, ends, this.asOf, this.signature)
    this.last.objects++
  }

  /** The row for the next life, in the last batch of this one. None: the accounts are not whole, or it would take too long. */
  rowsAtEnd(batch: Batch, volatileKeys: Pick<VolatileKeys, 'objects'>): readonly Write[] {
    const volatile = volatileKeys.objects(volatileMax)
    if (!this.isWhole || volatile === undefined) return []
    this.arrive()
    // Memory alone has these.
    for (const hash of volatile) {
      this.memory.eachWithHash(hash, (entry) => {
        const { bytes, keyAt, valueAt, end } = entry
        if (bytes[keyAt] !== hintByte && modeAt(bytes, valueAt, end).volatile) this.evicted(entry, false)
      })
    }
    const buckets = [...this.buckets.values()]
    const accounts = { asOf: this.asOf, buckets }
    return [
      { row: accountsRow, value: encodeAccounts(batch, this.partitions, accounts, this.wheel.earliest) },
    ]
  }

  // -- buckets ------------------------------------------------------------------------------------------

  private accountOf(entry: EntryPlace): Account {
    return this.bucketAt(entry).at(this.partitionOf(entry.hash))
  }

  private bucketAt({ bytes, keyAt }: EntryPlace): BucketAccounts {
    const { last } = this
    if (startsAt(bytes, keyAt, last.prefix)) return last
    return this.bucketOf(latin1Slice(bytes, keyAt, bytes.indexOf(0, keyAt) + 1))
  }

  private bucketOf(prefix: string): BucketAccounts {
    let found = this.buckets.get(prefix)
    if (found === undefined) {
      found = new BucketAccounts(prefix, this.partitions)
      this.buckets.set(prefix, found)
    }
    this.last = found
    return found
  }

  /** Nothing is left of a bucket. One that was cleared gets another prefix, and needs these accounts no more. */
  private forget(bucket: BucketAccounts): void {
    this.buckets.delete(bucket.prefix)
    this.last = new BucketAccounts('\0', this.partitions)
  }

  private partitionOf(hash: number): Partition {
    return Math.floor((hash * this.partitions) / 0x1_0000_0000)
  }

  // -- what is unknown ----------------------------------------------------------------------------------

  /** The accounts of a partition may be wrong: the census counts it again. */
  markUnknown(partition: Partition): void {
    this.coverage.remove(partition)
    this.isWhole = false
    for (const bucket of this.buckets.values()) bucket.drop(partition)
  }

  /** The census begins with a partition. */
  begin(partition: Partition): void {
    this.markUnknown(partition)
    this.coverage.begin(partition)
  }

  /** The census has read this object of the present partition. */
  countObject(key: Key, hash: number, object: Uint8Array): void {
    if (this.coverage.isChanged(key)) return
    signAt(object, 0, object.length, hash, this.signature)
    const { high, low } = this.signature
    this.count(key, { hash, ends: endOf(object, 0, object.length, gone), high, low })
  }

  private count(key: Key, object: Counted): void {
    const { hash, ends } = object
    const asOf = this.timeOf(hash, ends)
    const bucket = this.bucketOf(key.slice(0, key.indexOf('\0') + 1))
    const account = bucket.at(this.partitionOf(hash))
    account.change(1, ends, asOf, object)
    bucket.objects++
    if (ends === never) return
    this.noteExpiry(hash, ends)
    if (ends > asOf && !this.memory.has(key, hash)) account.limit(ends)
  }

  /** The census has read all of the present partition. */
  complete(): void {
    for (const [key, object] of this.coverage.complete()) if (object !== undefined) this.count(key, object)
    this.isWhole = this.coverage.isWhole
    if (!this.isWhole) return
    for (const bucket of this.buckets.values()) if (bucket.objects === 0) this.forget(bucket)
  }

  // -- expiry -------------------------------------------------------------------------------------------

  // The accounts move from `asOf` to `until` over several turns, in the order of the hashes. Meanwhile an object is counted at the time
  // of its side of `passed`, and a write must subtract it at that same time:
  //
  //     hashes:   0 ........................ passed ........................ 2^32
  //               counted as of `until`      counted as of `asOf`
  //
  // Say `asOf` is 100, `until` 200, and a key ends at 150. Below `passed` it was visited and counts as dead; above, it still counts as live.

  /** The time of the account of this hash, for an object that is counted there now and ends at `ends`. */
  private timeOf(hash: number, ends: Millis): Millis {
    if (this.passed === 0) return this.asOf
    // No slot had the hash of an object that comes with an expiry in the past.
    if (ends > this.asOf && ends <= this.until) this.arrive()
    return hash < this.passed ? this.until : this.asOf
  }

  /** Moves all accounts to this time. False: a key has expired after it, because the clock was set back. */
  advance(to: Millis): boolean {
    this.arrive()
    if (to <= this.asOf) return to >= this.lastExpiry
    this.depart(to)
    this.arrive()
    return true
  }

  /** The accounts begin to move to this time. */
  private depart(to: Millis): void {
    this.expiring = this.wheel.take(to)
    this.nextExpiring = 0
    this.until = to
    this.slotsFrom = to
    this.passed = 1
  }

  /** The accounts move on until so many hashes are looked up. */
  private arrive(countMax = never): void {
    if (this.passed === 0) return
    const { expiring, nextExpiring } = this
    const end = Math.min(expiring.length, nextExpiring + countMax)
    this.visit(expiring.subarray(nextExpiring, end))
    this.nextExpiring = end
    this.passed = Math.max(1, expiring[end] ?? 0)
    if (end < expiring.length) return
    this.asOf = this.until
    this.passed = 0
  }

  private visit(hashes: Uint32Array): void {
    const { memory } = this
    const most = limits.turnMessagesMax
    for (let at = 0; at < hashes.length; at++) {
      if (at % most === 0) memory.prefetch(hashes.subarray(at), Math.min(most, hashes.length - at))
      memory.eachWithHash(hashes[at] as number, this.visitDue)
    }
  }

  /** An object of which the wheel has had the hash. */
  private readonly visitDue = (entry: EntryPlace): void => {
    const { bytes, hash, keyAt, valueAt, end } = entry
    if (bytes[keyAt] === hintByte) return
    const { asOf, until } = this
    const ends = endOf(bytes, valueAt, end, gone)
    if (ends === never || ends <= asOf) return
    if (ends > until) return this.wheel.add(hash, ends, this.slotsFrom)
    this.onExpire?.(entry)
    if (ends > this.lastExpiry) this.lastExpiry = ends
    const partition = this.partitionOf(hash)
    if (!this.isWhole && !this.coverage.has(partition, latin1Slice(bytes, keyAt, valueAt) as Key)) return
    signAt(bytes, valueAt, end, hash, this.signature)
    const account = this.accountOf(entry)
    account.change(-1, ends, asOf, this.signature)
    account.change(1, ends, until, this.signature)
  }

  /** When `pump` has something to do; undefined: never. */
  nextDue(): Millis | undefined {
    return this.due === never ? undefined : this.due
  }

  /** Follows the clock, a little work at a time. */
  pump(now: Millis, wall: Millis): void {
    if (now < this.due) return
    if (this.passed !== 0) return this.arrive(visitedMax)
    const { wheel } = this
    const long = wheel.takeLong(wall + divideAheadMs, visitedMax)
    if (long.length > 0) {
      this.until = this.asOf
      this.slotsFrom = wall
      return this.visit(long)
    }
    if (this.refillAt !== 0) return this.refill()
    if (wall - lagMs > this.asOf) this.depart(wall - lagMs)
    this.arrive(visitedMax)
    if (this.passed !== 0) return
    const { size } = wheel
    if (size > hashesMin && size > hashesPerKeyMax * this.countExpiring()) {
      wheel.beginRefill()
      return this.refill()
    }
    const pauseMs = wheel.earliest - divideAheadMs - wall
    this.due = size === 0 ? never : now + Math.min(Math.max(pauseMs, advanceEveryMs), advanceEveryMsMax)
  }

  private countExpiring(): number {
    let count = 0
    for (const { byPartition } of this.buckets.values())
      for (const account of byPartition) count += account?.expires ?? 0
    return count
  }

  /** Adds the hashes of some objects that expire. */
  private refill(): void {
    this.refillAt = this.memory.walk(this.refillAt, refillSlots, (key, hash, value) => {
      const ends = endOf(value, 0, value.length, gone)
      if (ends !== never && ends > this.asOf && key.charCodeAt(0) !== hintByte)
        this.wheel.add(hash, ends, this.asOf)
    })
    if (this.refillAt === 0) this.wheel.endRefill()
  }
}

// Loops, which are faster than `startsWith` and a slice for a short prefix.

function startsWith(key: string, prefix: string): boolean {
  for (let at = 0; at < prefix.length; at++) if (key.charCodeAt(at) !== prefix.charCodeAt(at)) return false
  return true
}

function startsAt(bytes: Uint8Array, start: number, prefix: string): boolean {
  for (let at = 0; at < prefix.length; at++) if (bytes[start + at] !== prefix.charCodeAt(at)) return false
  return true
}

// Answers a gateway that counts a bucket (core/protocol/key-list.ts).

/** `isServing`: the node lacks no write of the partition. */
export function tellAccounts(
  accounts: Accounts,
  { prefix, runs, asOf }: FetchAccounts,
  isServing: (partition: Partition) => boolean,
): AccountsFetched {
  const isPast = !accounts.advance(asOf)
  const told: number[] = []
  for (let run = 0; run < runs.length; run += 2) {
    const end = runs[run + 1] as Partition
    for (let partition = runs[run] as Partition; partition < end; partition++) {
      const account = isPast || !isServing(partition) ? undefined : accounts.of(prefix, partition)
      if (account === undefined) told.push(partition, unknownKeys, 0, 0, 0, 0)
      else if (account.keys > 0) {
        const { keys, expires, expirySum, high, low } = account
        told.push(partition, keys, expires, expirySum, high, low)
      }
    }
  }
  return { type: 'accounts-fetched', accounts: new Uint8Array(new Float64Array(told).buffer) }
}
