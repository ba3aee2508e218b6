// The log through which a cache with `home: 'all'` sends its invalidations to other hosts. It lives in a
// replicated bucket, so the replicator delivers it after any outage or crash. Each writer has a ring of
// segments, under the keys `CACHE/WRITER/INDEX`. It appends to one segment until that is full, and then
// overwrites the oldest.
//
// Invariant: a key has a single writer, which numbers the invalidations that it has ever stored there. A host
// that compares two versions of a segment thus knows whether it has missed any, without comparing clocks.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { randomBytes } from '../../base/system/entropy.js'
import type { Millis } from '../../base/units.js'
import { type How, isSlot } from '../../runtime/shared/invalidations.js'

/** A stored key with one character per byte, or the slots of tags, a namespace or the whole cache. */
export type Invalidation = string | readonly [how: How, ...slots: number[]]

/** A segment is stored as JSON. `skipped` counts the earlier invalidations that its key no longer holds. */
export type Segment = readonly [skipped: number, ...invalidations: Invalidation[]]

/** A log takes a new writer ID after this time, so that it never continues a segment that was purged. */
const writerMsMax: Millis = 43_200_000
/** An expired segment is still replicated. The expiry only lets the home and the hosts purge it later. */
export const segmentTtl: Millis = 2 * writerMsMax
/** Room for the brackets and the first number of a segment. */
const frameBytes = 20

export interface LogPorts {
  now(): Millis
  valueBytesMax(): number
  /** Stores a segment durably. The puts of one key take effect and settle in call order. */
  put(key: string, segment: Uint8Array): Promise<unknown>
}

export class InvalidationLog {
  private writer: Writer | undefined
  private readonly unsent = new Map<string, { segment: string; readonly stored: Promise<unknown> }>()

  constructor(
    private readonly cache: string,
    private readonly ports: LogPorts,
  ) {}

  /** Resolves when the invalidation is on this host's disk. It is safe to retry after any error. */
  async append(invalidation: Invalidation): Promise<void> {
    const { ports } = this
    const now = ports.now()
    if (this.writer === undefined || this.writer.isInDoubt || now - this.writer.startedAt > writerMsMax)
      this.writer = new Writer(now)
    const { writer } = this
    const segment = writer.add(invalidation, ports.valueBytesMax() - frameBytes)
    try {
      await this.store(`${this.cache}/${writer.id}/${writer.index}`, segment)
    } catch (error) {
      if (!(error instanceof RingspunError && error.outcome === 'refused')) writer.isInDoubt = true
      throw error
    }
    if (writer.isInDoubt) await this.append(invalidation)
  }

  /** The calls of one tick share a put of the segment's last version. */
  private store(key: string, segment: string): Promise<unknown> {
    const put = (): Promise<unknown> => {
      this.unsent.delete(key)
      return this.ports.put(key, Buffer.from(batch.segment, 'latin1'))
    }
    const batch = this.unsent.get(key) ?? { segment, stored: Promise.resolve().then(put) }
    batch.segment = segment
    this.unsent.set(key, batch)
    return batch.stored
  }
}

class Writer {
  readonly id = randomBytes(9).toString('base64url')
  /** True after an indeterminate put, which could still overwrite a later version of its segment. */
  isInDoubt = false
  index = 0
  /** The number of invalidations that each key of the ring has ever held. */
  private readonly totals: number[] = []
  private skipped = 0
  /** The invalidations of the current segment as JSON, each after a comma. */
  private items = ''

  constructor(readonly startedAt: Millis) {}

  /** Returns the new contents of the segment at `index`. */
  add(invalidation: Invalidation, bytesMax: number): string {
    const item = `,${JSON.stringify(invalidation)}`
    const room = Math.min(bytesMax, limits.invalidationSegmentBytes) - this.items.length
    if (item.length > room && this.items !== '') {
      this.index = (this.index + 1) % limits.invalidationSegmentsMax
      this.skipped = this.totals[this.index] ?? 0
      this.items = ''
    }
    this.totals[this.index] = (this.totals[this.index] ?? 0) + 1
    // A key that no value can hold leaves a gap, for which the other hosts empty the cache.
    if (item.length > bytesMax) this.skipped++
    else this.items += item
    return `[${this.skipped}${this.items}]`
  }
}

/** Returns undefined if the bytes are not a segment of this format. */
export function parseSegment(bytes: Uint8Array): Segment | undefined {
  try {
    const [skipped, ...items] = JSON.parse(Buffer.from(bytes).toString('latin1')) as unknown[]
    if (!Number.isSafeInteger(skipped) || !items.every(isInvalidation)) return undefined
    return [skipped as number, ...items]
  } catch {
    return undefined
  }
}

function isInvalidation(item: unknown): item is Invalidation {
  if (typeof item === 'string') return item !== '' && item.length <= limits.keyBytesMax
  return Array.isArray(item) && (item[0] === 'stale' || item[0] === 'gone') && item.slice(1).every(isSlot)
}

/** Returns the invalidations that a segment has gained, or undefined if it no longer holds all of them. */
export function addedSince(
  applied: Segment | undefined,
  [skipped, ...invalidations]: Segment,
): Invalidation[] | undefined {
  const count = applied === undefined ? 0 : applied[0] + applied.length - 1
  return count < skipped ? undefined : invalidations.slice(count - skipped)
}
