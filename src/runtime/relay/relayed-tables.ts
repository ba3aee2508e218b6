// Copies of the small tables, for a client that cannot map the cluster's memory. A change is sent to the
// holder process, and comes back with the next response.

import type { Millis, NodeId } from '../../base/units.js'
import { type CacheField, CacheOptionsTable } from '../shared/cache-options.js'
import type { Counters } from '../shared/counters.js'
import { Generations } from '../shared/generations.js'
import { type How, Invalidations } from '../shared/invalidations.js'
import type { CountersPart, RelayToHolder } from './messages.js'

type Post = (message: RelayToHolder) => void

export class RelayedInvalidations extends Invalidations {
  constructor(
    memory: SharedArrayBuffer,
    private readonly process: string,
    private readonly post: Post,
  ) {
    super(memory)
  }

  override processOf(): string {
    return this.process
  }

  /** Only the holder process advances the counter. Entries numbered too high would survive invalidation. */
  override startAbove(): void {}

  /** Adopts the holder process's latest invalidation number. */
  adoptLast(number: number): void {
    super.startAbove(number)
  }

  override raise(slots: readonly number[], how: How, wall: Millis): number {
    this.post({ type: 'relay-invalidate', slots, how, wall, isKey: false })
    return this.last
  }

  override raiseKey(slot: number, wall: Millis): void {
    this.post({ type: 'relay-invalidate', slots: [slot], how: 'gone', wall, isKey: true })
  }
}

export class RelayedGenerations extends Generations {
  /** `catchUp` applies the changes that have not arrived through the socket yet. */
  constructor(
    memory: SharedArrayBuffer,
    private readonly catchUp: () => void,
  ) {
    super(memory)
  }

  override get changes(): number {
    this.catchUp()
    return super.changes
  }

  override of(bucket: string): number {
    this.catchUp()
    return super.of(bucket)
  }

  /** A generation may arrive twice, and the second time after a later one. */
  override set(bucket: string, generation: number): void {
    if (generation > super.of(bucket)) super.set(bucket, generation)
  }
}

export class RelayedCacheOptions extends CacheOptionsTable {
  constructor(
    memory: SharedArrayBuffer,
    private readonly post: Post,
  ) {
    super(memory)
  }

  override set(row: number, field: CacheField, value: number): void {
    super.set(row, field, value)
    this.post({ type: 'relay-cache-option', cache: this.hashOf(row), field, value })
  }
}

// Finds the changed parts of a thread's counters, for processes that have a copy of them. A thread has many
// counters, and most are 0.

const partLength = 64

/** Returns the parts of the counters that differ from `known`, and updates `known`. */
export function changedParts(thread: NodeId, row: Float64Array, known: Float64Array): CountersPart[] {
  const parts: CountersPart[] = []
  for (let at = 0; at < row.length; at += partLength) {
    const values = row.slice(at, at + partLength)
    if (bytesOf(values).equals(bytesOf(known.subarray(at, at + partLength)))) continue
    known.set(values, at)
    parts.push({ thread, at, values })
  }
  return parts
}

/** Counters are compared as bytes, because some of the doubles hold names. */
function bytesOf({ buffer, byteOffset, byteLength }: Float64Array): Buffer {
  return Buffer.from(buffer, byteOffset, byteLength)
}

export function takeParts(counters: Counters, parts: readonly CountersPart[]): void {
  for (const { thread, at, values } of parts) counters.rowOf(thread).set(values, at)
}
