// Builds listing pages from memory when memory holds all objects. This needs no store iterator, and costs
// puts nothing while no listing runs. Keys are found by their hashes (key-hashes.ts). If a partition does not
// fit in one page, its keys are sorted once and cached for the following pages.
//
// Invariant: a page contains exactly the keys that are in memory during the turn that builds it.

import type { RowsRequest } from '../../actors/storage.js'
import { firstWhere } from '../../base/binary-search.js'
import { copyBytes, latin1Slice, viewOf, Writer } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis, Partition } from '../../base/units.js'
import { appendKey } from '../../core/protocol/key-list.js'
import type { ListedForm, RowsRead, WalkedRow } from '../../core/protocol/pages.js'
import type { Located } from '../../core/versions/encoded-object.js'
import { endOf } from '../../core/versions/lifetime.js'
import { hasValidChecksum } from '../../core/versions/object-codec.js'
import type { EntryPlace } from '../../storage/buffer/live-entries.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import { KeyHashes, type PartitionHashes } from './key-hashes.js'

/** The most sorted keys that are cached for later pages. */
const sortedKeysMax = 1 << 18
/** The most bytes of keys in one page. */
const keyBytesMax = limits.walkBytesMax / 4

/** The sorted keys of a partition that start with a prefix, including deleted keys. */
interface SortedKeys {
  readonly keys: Key[]
  readonly hashes: PartitionHashes
  /** How many of the partition's fresh hashes are included. */
  seen: number
}

/** The parameters of a page, as in `fetch-page`. */
export type KeysWanted = Required<Pick<RowsRequest, 'partition' | 'prefix' | 'after' | 'limit' | 'form'>>

export class KeyLists {
  private readonly hashes: KeyHashes
  /** Keyed by partition and prefix, with the most recently used last. */
  private readonly sorted = new Map<string, SortedKeys>()
  private sortedCount = 0
  private readonly located: Located = { bytes: new Uint8Array(0), start: 0, end: 0 }
  /** Hashes whose entries are prefetched into the CPU cache together. */
  private readonly ahead = new Uint32Array(64)
  private readonly writer = new Writer(keyBytesMax)

  constructor(
    private readonly memory: ObjectBuffer,
    partitionOf: (hash: number) => Partition,
    private readonly hashOf: (key: Key) => number,
  ) {
    this.hashes = new KeyHashes(memory, partitionOf)
  }

  /**
   * Calls back, possibly synchronously, with a function that builds the page. That function must be called
   * before the callback returns.
   */
  prepare(wanted: KeysWanted, now: Millis, ready: (page: (wall: Millis) => RowsRead) => void): void {
    this.hashes.gather(wanted.prefix, now, (found) => {
      ready((wall) => this.page(wanted, found.at(wanted.partition), wall))
    })
  }

  /** Collects more hashes for waiting pages. Returns false if no page is waiting. */
  pump(): boolean {
    return this.hashes.pump()
  }

  private page(wanted: KeysWanted, hashes: PartitionHashes, wall: Millis): RowsRead {
    const isWhole = wanted.after === '' && (wanted.form === 'keys' || wanted.form === 'count')
    const whole = isWhole ? this.wholePage(wanted, hashes, wall) : undefined
    return whole ?? this.sortedPage(wanted, hashes, wall)
  }

  /** Returns all keys in no particular order, or undefined if they do not fit in one page. */
  private wholePage(
    { prefix, limit, form }: KeysWanted,
    hashes: PartitionHashes,
    wall: Millis,
  ): RowsRead | undefined {
    const { writer } = this
    const most = form === 'keys' ? limit : 0
    const bucketLength = prefix.indexOf('\0') + 1
    let count = 0
    let isCorrupt = false
    writer.reset()
    this.eachKey(hashes.all(), prefix, ({ bytes, hash, keyAt, valueAt, end }) => {
      const liveness = livenessAt(bytes, valueAt, end, hash, wall)
      if (liveness === 'corrupt') isCorrupt = true
      if (liveness !== 'live') return
      count++
      if (count <= most && writer.length <= keyBytesMax)
        appendKey(writer, bytes, keyAt + bucketLength, valueAt)
    })
    if (isCorrupt) return failedPage
    if (form === 'keys' && (count > most || writer.length > keyBytesMax)) return undefined
    return { type: 'rows-read', rows: [], keys: writer.copy(), count, next: undefined, failed: false }
  }

  private sortedPage(wanted: KeysWanted, hashes: PartitionHashes, wall: Millis): RowsRead {
    const { form, limit, prefix } = wanted
    const { memory, located, writer } = this
    const keys = this.sortedKeys(wanted, hashes)
    const list = new PageList(form, prefix.indexOf('\0') + 1, writer)
    let at = placeAfter(keys, wanted.after)
    writer.reset()
    for (; at < keys.length && list.count < limit; at++) {
      if (list.bytes >= limits.walkBytesMax || writer.length >= keyBytesMax) break
      const key = keys[at] as Key
      const hash = this.hashOf(key)
      if (!memory.locate(key, hash, located, false)) continue
      if (form !== 'versions') {
        const liveness = livenessAt(located.bytes, located.start, located.end, hash, wall)
        if (liveness === 'dead') continue
        // When whole objects are listed, the gateway detects corruption itself.
        if (liveness === 'corrupt' && form !== 'objects') return failedPage
      }
      list.add(key, located)
    }
    const next = at < keys.length ? keys[at - 1] : undefined
    if (next === undefined) this.forget(wanted)
    return list.page(next)
  }

  private sortedKeys({ partition, prefix }: KeysWanted, hashes: PartitionHashes): Key[] {
    const name = `${partition} ${prefix}`
    const { fresh } = hashes
    let sorted = this.sorted.get(name)
    if (sorted?.hashes !== hashes) {
      this.sortedCount -= sorted?.keys.length ?? 0
      sorted = { keys: this.keysWith(hashes.all(), prefix).sort(), hashes, seen: fresh.length }
      this.sortedCount += sorted.keys.length
    } else if (sorted.seen < fresh.length) {
      const { keys } = sorted
      for (const key of this.keysWith(Int32Array.from(fresh.slice(sorted.seen)), prefix)) {
        const place = placeAfter(keys, key)
        if (keys[place - 1] === key) continue
        keys.splice(place, 0, key)
        this.sortedCount++
      }
      sorted.seen = fresh.length
    }
    this.sorted.delete(name)
    this.sorted.set(name, sorted)
    this.forgetOldest()
    return sorted.keys
  }

  private keysWith(hashes: Int32Array, prefix: string): Key[] {
    const keys: Key[] = []
    this.eachKey(hashes, prefix, ({ bytes, keyAt, valueAt }) => {
      keys.push(latin1Slice(bytes, keyAt, valueAt) as Key)
    })
    return keys
  }

  /** Visits the keys in memory that start with `prefix` and have one of these hashes. */
  private eachKey(hashes: Int32Array, prefix: string, visit: (entry: EntryPlace) => void): void {
    const { memory, ahead } = this
    const wanted = Buffer.from(prefix, 'latin1')
    const visitWanted = (entry: EntryPlace): void => {
      if (beginsWith(entry, wanted)) visit(entry)
    }
    for (let at = 0; at < hashes.length; at++) {
      if (at % ahead.length === 0) {
        const count = Math.min(ahead.length, hashes.length - at)
        for (let i = 0; i < count; i++) ahead[i] = hashes[at + i] as number
        memory.prefetch(ahead, count)
      }
      memory.eachWithHash(hashes[at] as number, visitWanted)
    }
  }

  private forget({ partition, prefix }: Pick<KeysWanted, 'partition' | 'prefix'>): void {
    const name = `${partition} ${prefix}`
    this.sortedCount -= this.sorted.get(name)?.keys.length ?? 0
    this.sorted.delete(name)
  }

  /** Evicts the least recently used lists, but always keeps the newest. */
  private forgetOldest(): void {
    for (const [name, { keys }] of this.sorted) {
      if (this.sortedCount <= sortedKeysMax || this.sorted.size === 1) return
      this.sortedCount -= keys.length
      this.sorted.delete(name)
    }
  }

  /** Releases all cached state some time after the last page. */
  releaseIdle(now: Millis): void {
    if (!this.hashes.releaseIdle(now) || this.sorted.size === 0) return
    this.sorted.clear()
    this.sortedCount = 0
  }
}

/** The keys or objects of a page. */
export class PageList {
  count = 0
  bytes = 0
  private readonly rows: WalkedRow[] = []

  constructor(
    private readonly form: ListedForm,
    private readonly bucketLength: number,
    private readonly keys = new Writer(),
  ) {}

  add(key: Key, { bytes, start, end }: Located): void {
    const { form, keys, bucketLength } = this
    this.count++
    if (form === 'objects' || form === 'versions') {
      this.rows.push({ key, object: copyBytes(viewOf(bytes, start, end)) })
      this.bytes += key.length + end - start
    } else if (form === 'keys') {
      keys.varint(key.length - bucketLength)
      keys.latin1(key.slice(bucketLength))
      this.bytes = keys.length
    }
  }

  page(next: string | undefined): RowsRead {
    const { rows, keys, count } = this
    return { type: 'rows-read', rows, keys: keys.copy(), count, next, failed: false }
  }
}

function beginsWith({ bytes, keyAt, valueAt }: EntryPlace, prefix: Uint8Array): boolean {
  const { length } = prefix
  if (valueAt - keyAt < length) return false
  for (let i = 0; i < length; i++) if (bytes[keyAt + i] !== prefix[i]) return false
  return true
}

export const failedPage: RowsRead = { type: 'rows-read', rows: [], next: undefined, failed: true }

/**
 * Determines whether an encoded object has a value that is neither deleted nor expired. It counts as dead
 * only if its checksum is valid.
 */
export function livenessAt(
  bytes: Uint8Array,
  start: number,
  end: number,
  hash: number,
  wall: Millis,
): 'live' | 'dead' | 'corrupt' {
  if (endOf(bytes, start, end, Number.NEGATIVE_INFINITY) > wall) return 'live'
  return hasValidChecksum(viewOf(bytes, start, end), hash >>> 0) ? 'dead' : 'corrupt'
}

/** The index of the first key that is greater than `after`. */
function placeAfter(keys: readonly string[], after: string): number {
  return firstWhere(keys, (key) => key > after)
}
