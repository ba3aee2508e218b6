// Linearizable reads and conditional writes of single keys in exact buckets. Nothing here interprets a
// lock version.

import { crc32 } from '../base/crc.js'
import { RingspunError } from '../base/errors.js'
import { bucketOf, bucketPrefix } from '../base/internal-key.js'
import { limits } from '../base/limits.js'
import { retry, sleep } from '../base/retry.js'
import type { Key, Millis } from '../base/units.js'
import { end } from '../core/indexing/pages.js'
import { textsIn } from '../core/protocol/key-list.js'
import { ClientPut, type Put } from '../core/protocol/write.js'
import { latestOf } from '../core/versions/merge.js'
import { codecOf } from '../core/versions/mode.js'
import type { Context, StoredObject } from '../core/versions/object.js'
import { contextOf } from '../core/versions/read.js'
import type { TransactionPorts } from './ports.js'

/** The contents of a key. Undefined stands for a key without a value. */
export interface Value {
  readonly encoding: number
  readonly bytes: Uint8Array
  /** When the value expires, or 0 for never. */
  readonly expires: Millis
}

const noBytes = Buffer.alloc(0)

/** Returns the value of an object, even if it has expired. */
export function valueIn(object: StoredObject | undefined): Value | undefined {
  const latest = object && latestOf(object)
  if (latest === undefined || latest.deleted) return undefined
  return { encoding: codecOf(latest.encoding), bytes: latest.value, expires: latest.expires }
}

export function isLive(value: Value | undefined, wall: Millis): value is Value {
  return value !== undefined && (value.expires === 0 || value.expires > wall)
}

/** Whether the object is a counter, map or set, even a deleted or expired one. */
export function isDataType(object: StoredObject | undefined): boolean {
  return object?.siblings[0]?.type !== undefined
}

/** A counter, map or set cannot be locked, because a put could not restore it. */
export function holdsDataType(object: StoredObject | undefined, wall: Millis): boolean {
  return isDataType(object) && isLive(valueIn(object), wall)
}

/** Compares dots, because a decider may store a version again with a new timestamp. */
export function isSameVersion(a: StoredObject | undefined, b: StoredObject | undefined): boolean {
  if (a === undefined || b === undefined) return a === b
  const [one, other] = [latestOf(a).dot, latestOf(b).dot]
  return one.actor === other.actor && one.counter === other.counter
}

export class ExactKeys {
  constructor(readonly ports: TransactionPorts) {}

  async read(key: Key, deadline: Millis): Promise<StoredObject | undefined> {
    const { ports } = this
    const { n, r, w } = ports.quorumsOf(bucketOf(key))
    const hash = ports.hash(key)
    const message = { type: 'get', key, hash, conflicts: 'last-write-wins', n, r, pr: 0, w } as const
    return (await ports.get(message, deadline)).object
  }

  /** Replaces exactly this version. Returns the new version's context, or undefined if the key changed. */
  replace(
    key: Key,
    old: StoredObject | undefined,
    value: Value | undefined,
    deadline: Millis,
  ): Promise<Context | undefined> {
    return this.write(key, value, 'unchanged', old && contextOf(old), deadline)
  }

  /** Writes a key that has no value. Returns undefined if it has one. */
  create(key: Key, bytes: Uint8Array, deadline: Millis): Promise<Context | undefined> {
    return this.write(key, { encoding: 0, bytes, expires: 0 }, 'absent', undefined, deadline)
  }

  async write(
    key: Key,
    value: Value | undefined,
    condition: Put['condition'],
    context: Context | undefined,
    deadline: Millis,
  ): Promise<Context | undefined> {
    const { ports } = this
    const { n, r, w, durability: level } = ports.quorumsOf(bucketOf(key))
    const hash = ports.hash(key)
    const { bytes = noBytes, encoding = 0, expires = 0 } = value ?? {}
    const change = value === undefined ? 'delete' : 'value'
    const put = new ClientPut(
      { key, hash },
      { change, expires, keepExpiry: false, condition, returnPrevious: false },
      { value: bytes, encoding, checksum: crc32(bytes, hash) },
      { context, coordinator: 0 },
      { exact: true, conflicts: 'last-write-wins', n, r, w, dw: w, pw: w, level, clockEntriesMax: 1 },
    )
    const response = await ports.put(put, deadline)
    return response.type === 'put-answered' ? response.context : undefined
  }

  /**
   * Lists the keys of an internal bucket that start with `start`, without the bucket's prefix. The list
   * includes every acknowledged write, and may include others.
   */
  async *list(bucket: string, start: string, timeoutMs: Millis): AsyncGenerator<string[]> {
    const { ports } = this
    const { n, r } = ports.quorumsOf(bucket)
    const list = { type: 'range', prefix: bucketPrefix(bucket), fields: [], isReverse: false, n, r } as const
    for (let from = start; ;) {
      const message = { ...list, from, to: start + end, limit: limits.listedKeysMax }
      const deadline = ports.now() + timeoutMs
      const { entries, isCut } = await this.retry(deadline, () => ports.range(message, deadline))
      const keys = textsIn(entries)
      if (keys.length > 0) yield keys
      if (!isCut || keys.length === 0) return
      from = `${keys.at(-1)}\0`
    }
  }

  /** Reads many keys, with a bounded number in flight, and yields to the event loop between groups. */
  async inGroups<R>(keys: readonly Key[], read: (key: Key) => Promise<R>): Promise<R[]> {
    const results: R[] = []
    for (let at = 0; at < keys.length; at += limits.walkRowsMax) {
      if (at > 0) await this.sleep(0)
      results.push(...(await Promise.all(keys.slice(at, at + limits.walkRowsMax).map(read))))
    }
    return results
  }

  /** Whether the key's bucket was cleared, so that no request reads or writes the key any more. */
  isCleared(key: Key): boolean {
    return !key.startsWith(this.ports.prefixOf(bucketOf(key)))
  }

  /** Repeats an idempotent step after temporary failures. At the deadline, it throws the last failure. */
  retry<R>(deadline: Millis, step: () => Promise<R>): Promise<R> {
    return retry(this.ports, { deadline }, step)
  }

  sleep(ms: Millis): Promise<void> {
    return sleep(this.ports, ms)
  }

  /** Throws `expired` once the deadline has passed. */
  checkTime(deadline: Millis, reason: string): void {
    if (this.ports.now() >= deadline) throw new RingspunError('expired', reason)
  }
}
