// The format of a cache entry: a header, followed by the encoded value. The header is enough to determine the
// entry's state, without decoding the value.
//
//     u8 kind, u8 encoding, u16 tag count, f32 load time
//     f64 created, f64 end of ttl, f64 stale, f64 grace, f64 invalidation number
//     u32 slot of each tag
//     value
//
// Invariant: an invalidated ("void") entry is never fresh. See runtime/shared/invalidations.ts.

import { freshBytes, setBytes, viewOf } from '../../../base/bytes.js'
import type { Millis } from '../../../base/units.js'
import type { Invalidations } from '../../../runtime/shared/invalidations.js'
import { decodeBytes, type EncodedValue, encodings } from '../../values/codec.js'
import type { DecodeMemo } from '../../values/memo.js'

/** An entry that is 'gone' is treated as missing. */
export type EntryState = 'fresh' | 'stale' | 'grace' | 'gone'

/** An entry holds either a value or the error of a failed load. */
export const kinds = { value: 1, failure: 2 } as const

const tagsAt = 2
const loadMsAt = 4
const createdAt = 8
const freshUntilAt = 16
const staleAt = 24
const graceAt = 32
const numberAt = 40
const slotsAt = 48
const bytesPerSlot = 4

export interface Head {
  readonly kind: (typeof kinds)[keyof typeof kinds]
  /** When the value was loaded or set, by the wall clock. */
  readonly createdAt: Millis
  readonly loadMs: Millis
  readonly ttl: Millis
  readonly stale: Millis
  readonly grace: Millis
  /** The number of the last invalidation before the load started. */
  readonly number: number
  /** The invalidation slots of the entry's tags. */
  readonly slots: readonly number[]
}

/** The times of an entry that is never usable. Entries that are not cached values start from these. */
export const zeroTimes = { createdAt: 0, loadMs: 0, ttl: 0, stale: 0, grace: 0 }

export function headBytes(tags: number): number {
  return slotsAt + tags * bytesPerSlot
}

export class CacheEntry {
  /** A view of `bytes`. */
  data: DataView
  start = 0
  end: number
  /** The hash of the key, or 0 if the entry was not read from a bucket. */
  hash = 0
  /** Whether `Entries.find` has found the entry in the cache front, and not in an object buffer. */
  isInFront = false

  constructor(public bytes: Uint8Array) {
    this.data = new DataView(bytes.buffer, bytes.byteOffset, bytes.length)
    this.end = bytes.length
  }

  static of(head: Head, { encoding, bytes }: EncodedValue): CacheEntry {
    const { slots } = head
    const length = headBytes(slots.length)
    const all = freshBytes(length + bytes.length)
    const entry = new CacheEntry(all)
    const { data } = entry
    all[0] = head.kind
    all[1] = encoding
    data.setUint16(tagsAt, slots.length, true)
    data.setFloat32(loadMsAt, head.loadMs, true)
    data.setFloat64(createdAt, head.createdAt, true)
    data.setFloat64(freshUntilAt, head.createdAt + head.ttl, true)
    data.setFloat64(staleAt, head.stale, true)
    data.setFloat64(graceAt, head.grace, true)
    data.setFloat64(numberAt, head.number, true)
    for (let i = 0; i < slots.length; i++)
      data.setUint32(slotsAt + i * bytesPerSlot, slots[i] as number, true)
    setBytes(all, bytes, length)
    return entry
  }

  /** The encoded value, as a view of the entry. */
  get encoded(): EncodedValue {
    return { encoding: this.encoding, bytes: viewOf(this.bytes, this.valueStart, this.end) }
  }

  /** Returns an entry that owns its bytes. The buffer of the original may be reused. */
  copy(): CacheEntry {
    const copy = new CacheEntry(Uint8Array.prototype.slice.call(this.bytes, this.start, this.end))
    copy.hash = this.hash
    return copy
  }

  /** Returns a copy that has another invalidation number. */
  withNumber(number: number): CacheEntry {
    const copy = this.copy()
    copy.data.setFloat64(numberAt, number, true)
    return copy
  }

  get isFailure(): boolean {
    return this.bytes[this.start] === kinds.failure
  }

  get createdAt(): Millis {
    return this.data.getFloat64(this.start + createdAt, true)
  }

  /** The end of `ttl`. An invalidation can end the entry's freshness earlier: see `freshUntil`. */
  get expiresAt(): Millis {
    return this.data.getFloat64(this.start + freshUntilAt, true)
  }

  /** How long the entry took to load. */
  get loadMs(): Millis {
    return this.data.getFloat32(this.start + loadMsAt, true)
  }

  get number(): number {
    return this.data.getFloat64(this.start + numberAt, true)
  }

  /** The last instant at which the entry is usable, unless it is invalidated first. */
  get endsAt(): Millis {
    const { data, start } = this
    const after = Math.max(data.getFloat64(start + staleAt, true), data.getFloat64(start + graceAt, true))
    return data.getFloat64(start + freshUntilAt, true) + after
  }

  /**
   * Returns the entry's state at the given time. `scopeSlots` are the invalidation slots of the cache and of
   * the namespaces that contain the key.
   */
  stateAt(wall: Millis, invalidations: Invalidations, scopeSlots: readonly number[]): EntryState {
    return this.stateAfter(wall - this.freshUntil(wall, invalidations, scopeSlots))
  }

  /** Returns the entry's state `past` milliseconds after it stopped being fresh. */
  stateAfter(past: Millis): EntryState {
    const { data, start } = this
    if (past < 0) return 'fresh'
    if (past < data.getFloat64(start + staleAt, true)) return 'stale'
    return past < data.getFloat64(start + graceAt, true) ? 'grace' : 'gone'
  }

  /** Whether the whole cache or a tag or namespace of the entry was invalidated after its load started. */
  isVoid(invalidations: Invalidations, scopeSlots: readonly number[]): boolean {
    const { number } = this
    for (let i = 0; i < scopeSlots.length; i++)
      if (invalidations.isVoid(scopeSlots[i] as number, number)) return true
    const { tags } = this
    for (let i = 0; i < tags; i++) if (invalidations.isVoid(this.slot(i), number)) return true
    return false
  }

  /** The number of tags. */
  private get tags(): number {
    return this.data.getUint16(this.start + tagsAt, true)
  }

  /** The invalidation slots of the entry's tags. */
  get slots(): readonly number[] {
    return Array.from({ length: this.tags }, (_, index) => this.slot(index))
  }

  hasSlot(slot: number): boolean {
    for (let i = this.tags - 1; i >= 0; i--) if (this.slot(i) === slot) return true
    return false
  }

  private slot(index: number): number {
    return this.data.getInt32(this.start + slotsAt + index * bytesPerSlot, true)
  }

  /**
   * Returns when the entry stops being fresh: at the end of `ttl`, or when it was invalidated, which is never
   * later than `wall`. Returns -Infinity if an invalidation removed the entry, or if its age is unknown.
   */
  freshUntil(wall: Millis, invalidations: Invalidations, scopeSlots: readonly number[]): Millis {
    if (isInFuture(this.createdAt, wall) && Number.isFinite(this.expiresAt)) return Number.NEGATIVE_INFINITY
    if (!this.isVoid(invalidations, scopeSlots)) return this.expiresAt
    const { number, slots } = this
    let until = Math.min(this.expiresAt, wall)
    for (const slot of [...scopeSlots, ...slots]) {
      if (!invalidations.isVoid(slot, number)) continue
      if (invalidations.isGone(slot, number)) return Number.NEGATIVE_INFINITY
      until = Math.min(until, invalidations.timeOf(slot))
    }
    return until
  }

  private get encoding(): number {
    return this.bytes[this.start + 1] as number
  }

  private get valueStart(): number {
    return this.start + headBytes(this.tags)
  }

  /** Whether the value is a byte array, which needs no decoding. */
  get isRaw(): boolean {
    return this.encoding === encodings.bytes
  }

  /** Decodes the value. The result shares no memory with the entry. */
  get value(): unknown {
    return this.decode(false)
  }

  /** Like `value`. See `decodeBytes` for `isCompact`. */
  decode(isCompact: boolean): unknown {
    const { bytes, valueStart, end } = this
    return this.isRaw
      ? Buffer.from(viewOf(bytes, valueStart, end))
      : decodeBytes(bytes, valueStart, end, this.encoding, isCompact)
  }

  /** Like `value`, but faster if the same entry is read often. */
  decodeWith(memo: DecodeMemo): unknown {
    if (this.isRaw || this.hash === 0) return this.value
    return memo.decode(this.bytes, this.valueStart, this.end, this.encoding, this.hash, this.createdAt)
  }
}

/** Small corrections of the wall clock do not discard entries. */
const clockSlackMs: Millis = 1_000

/** Whether the wall clock has moved backwards past an entry's creation, which makes its age unknown. */
export function isInFuture(createdAt: Millis, wall: Millis): boolean {
  return createdAt > wall + clockSlackMs
}

/** Stands for a key that has no entry. Its state is always 'gone'. */
export const missingEntry: CacheEntry = CacheEntry.of(
  {
    kind: kinds.value,
    ...zeroTimes,
    createdAt: Number.NEGATIVE_INFINITY,
    number: Number.POSITIVE_INFINITY,
    slots: [],
  },
  { encoding: encodings.bytes, bytes: new Uint8Array() },
)
