// The bucket that holds all queues. Every change is one conditional write of one key.
//
// Invariant: a write that fails because a node or its process died is retried until its outcome is known.
// Each value names the change that wrote it, and a removal leaves a tombstone for a minute, so that the retry
// can recognize its own write.

import { randomUUID } from 'node:crypto'
import type { RingspunError } from '../../base/errors.js'
import { retry } from '../../base/retry.js'
import type { Millis } from '../../base/units.js'
import type { Bucket, Cluster } from '../../client/api/api.js'
import { queueIndexes } from '../../client/catalog/internal-buckets.js'
import type { Pace } from '../../client/requests/pace.js'
import { queueClock } from './clock.js'

const pauses = { pauseMsMin: 50, pauseMsMax: 50 }

/** How long an operation is retried. A worker retries the result of a job without limit (`endless`). */
const patienceMs: Millis = 30_000
export const endless: Millis = Number.POSITIVE_INFINITY
/** Longer than `patienceMs`, because a retried insert may look for the tombstone. */
export const tombstoneMs: Millis = 60_000

/** Application tests often fake `Date`, while the bucket expires keys by the real clock. */
function expiryAfter(ms: Millis): Millis {
  const latest = Date.UTC(9999, 0)
  return Math.min(Math.ceil(Math.max(Date.now(), performance.timeOrigin + performance.now()) + ms), latest)
}

interface Written {
  readonly change?: string
  /** Identifies an inserted value for as long as it exists. */
  readonly born?: string
  /** In a tombstone, the `born` of the removed value. */
  readonly gone?: string
}

export interface Versioned<T> {
  readonly value: T | undefined
  /** Changes with every write. It is empty for a key that has neither a value nor a tombstone. */
  readonly version: string
}

function liveValue<T>(found: unknown): T | undefined {
  return found !== undefined && (found as Written).gone === undefined ? (found as T) : undefined
}

export function versionOf(found: unknown): string {
  return (found as Written | undefined)?.change ?? (found as Written | undefined)?.born ?? ''
}

/** Drops undefined fields, and replaces lone surrogates as a Redis client does. A bucket refuses both. */
function storable(value: unknown): unknown {
  if (typeof value === 'string') return value.toWellFormed()
  if (typeof value !== 'object' || value === null) return value
  if (Array.isArray(value)) return value.map(storable)
  if (value instanceof Date || ArrayBuffer.isView(value)) return value
  const copy: Record<string, unknown> = {}
  for (const name of Object.keys(value)) {
    const field = (value as Record<string, unknown>)[name]
    if (field !== undefined && name !== '__proto__') copy[name.toWellFormed()] = storable(field)
  }
  return copy
}

export class JobStore {
  readonly bucket: Bucket<unknown>
  /** Identifies this thread. */
  readonly tag = randomUUID().slice(0, 8)
  readonly valueBytesMax: number
  /** The cluster's time budget. A simulated cluster has none, so that its runs can be repeated. */
  readonly pace: Pace | undefined
  private latest = 0

  constructor(cluster: Pick<Cluster, 'bucket' | 'options'>, bucket: string) {
    this.valueBytesMax = cluster.options.valueBytesMax
    this.bucket = cluster.bucket(bucket, { exact: true, indexes: queueIndexes })
    this.pace = (this.bucket as { readonly pace?: Pace }).pace
  }

  /** A timestamp in microseconds that increases strictly within this thread and follows the wall clock. */
  turn(): number {
    this.latest = Math.max(this.latest + 1, Date.now() * 1_000)
    return this.latest
  }

  /** A string that no other call in any thread returns. */
  token(): string {
    return `${this.tag}${this.turn().toString(36)}`
  }

  /** Retries temporary failures. `isRepeated` is true when an earlier attempt may have taken effect. */
  persist<T>(attempt: (isRepeated: boolean) => Promise<T>, patience = patienceMs): Promise<T> {
    return retry(queueClock, { deadline: queueClock.now() + patience, ...pauses }, attempt)
  }

  /** Reads shared memory if possible, which may show a write that later fails. */
  async read<T>(key: string): Promise<T | undefined> {
    if (this.pace?.isSpent()) await this.pace.nextTurn()
    const { value } = this.bucket.getSync(key) ?? (await this.persist(() => this.bucket.get(key)))
    return liveValue<T>(value)
  }

  /** A linearizable read, for decisions that lead to a write of another key. */
  async inspect<T>(key: string): Promise<Versioned<T>> {
    const { value } = await this.persist(() => this.bucket.get(key))
    return { value: liveValue<T>(value), version: versionOf(value) }
  }

  /** Whether the value with this `born` was removed within the last minute, other than by `undo`. */
  async wasRemoved(key: string, born: string): Promise<boolean> {
    const { value } = await this.persist(() => this.bucket.get(key))
    return (value as Written | undefined)?.gone === born
  }

  /** Writes and returns the result of `next`. Nothing is written if `next` returns undefined or throws. */
  change<T extends object>(
    key: string,
    next: (value: T | undefined) => T | undefined,
    patience = patienceMs,
  ): Promise<T | undefined> {
    return this.write<T>(key, (found) => next(liveValue(found)), undefined, patience)
  }

  /** Compare-and-swap. An undefined value removes the key. */
  async swap(key: string, version: string, value: object | undefined, ttl?: Millis): Promise<boolean> {
    const next = (found: unknown) => (versionOf(found) === version ? (value ?? { gone: '' }) : undefined)
    return (await this.write(key, next, value === undefined ? tombstoneMs : ttl, patienceMs)) !== undefined
  }

  /** Removes and returns the value if it satisfies `isMeant`. */
  async remove<T extends object>(
    key: string,
    isMeant: (value: T) => boolean = () => true,
    { patience = patienceMs, undo = false } = {},
  ): Promise<T | undefined> {
    let removed: T | undefined
    const next = (found: unknown) => {
      const value = liveValue<T>(found)
      if (value === undefined || !isMeant(value)) return undefined
      removed = value
      return { gone: undo ? '' : ((value as Written).born ?? '') }
    }
    return (await this.write(key, next, tombstoneMs, patience)) && removed
  }

  private write<T extends object>(
    key: string,
    next: (found: unknown) => T | undefined,
    ttl: Millis | undefined,
    patience: Millis,
  ): Promise<T | undefined> {
    const change = this.token()
    return this.persist(async (isRepeated) => {
      for (;;) {
        let hasHappened = false
        let refusal: unknown
        const changed = (found: unknown) => {
          hasHappened = isRepeated && (found as Written | undefined)?.change === change
          refusal = undefined
          try {
            const wanted = hasHappened ? undefined : next(found)
            return wanted && Object.assign(storable(wanted) as object, { change })
          } catch (error) {
            refusal = error
            return undefined
          }
        }
        // A record that replaces a tombstone must not inherit its expiry.
        const how = ttl === undefined ? { keepExpiry: false } : { expiresAt: expiryAfter(ttl) }
        const { written, value } = await this.bucket.update(key, changed, how)
        if (refusal === undefined) return written || hasHappened ? (value as T) : undefined
        // Shared memory may show a write that later fails, so an exact read must confirm the refusal.
        next((await this.bucket.get(key)).value)
      }
    }, patience)
  }

  /**
   * Writes a value under a free key. Returns false if the key is taken. When memory is full, the nodes refuse
   * only the condition 'absent' (actors/vnode/room.ts), so a write that a running job needs avoids it.
   */
  insert(key: string, value: { readonly born: string }, { isForRunningJob = false } = {}): Promise<boolean> {
    const { born } = value
    const stored = storable(value)
    return this.persist(async (isRepeated) => {
      for (let how: object = { condition: isForRunningJob ? 'unchanged' : 'absent' }; ;) {
        try {
          await this.bucket.put(key, stored, how)
          return true
        } catch (error) {
          if ((error as RingspunError).code !== 'condition-failed') throw error
        }
        const { value: found, context } = await this.bucket.get(key)
        const { born: there, gone } = (found ?? {}) as Written
        if (isRepeated && (there === born || gone === born)) return true
        if (liveValue(found) !== undefined) return false
        how = { context, condition: 'unchanged' }
      }
    })
  }

  /** The keys that start with `prefix`, including those of tombstones. */
  async *keys(prefix: string): AsyncGenerator<string> {
    for (let place = {}; ;) {
      const options = { prefix, values: false, keyType: 'text', limit: 1_000, ...place } as const
      const { entries, cursor } = await this.persist(() => this.bucket.range(options))
      for (const { key } of entries) yield key
      if (cursor === undefined) return
      place = { cursor }
    }
  }
}

/** Runs `act` for all items with bounded concurrency, and returns the results in order. */
export async function inChunks<T, R>(items: readonly T[], act: (item: T) => Promise<R>): Promise<R[]> {
  const size = 500
  const results: R[] = []
  for (let start = 0; start < items.length; start += size)
    results.push(...(await Promise.all(items.slice(start, start + size).map((item) => act(item)))))
  return results
}
