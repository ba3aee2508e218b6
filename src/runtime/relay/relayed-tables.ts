// Copies of the cache tables, for a client that cannot map the cluster's memory. A change is sent to the
// holder process, and comes back with the next response.

import { onAbort } from '../../base/abort.js'
import type { Millis, NodeId } from '../../base/units.js'
import { type CacheField, CacheOptionsTable } from '../shared/cache-options.js'
import type { Counters } from '../shared/counters.js'
import { type How, Invalidations } from '../shared/invalidations.js'
import type { Lease, LeaseKey } from '../threads/leases.js'
import { type Ask, type CountersPart, idOf, type RelayToHolder } from './messages.js'

type Post = (message: RelayToHolder) => void

export class RelayedInvalidations extends Invalidations {
  private readonly post: Post
  private readonly process: string

  constructor(memory: SharedArrayBuffer, process: string, post: Post) {
    super(memory)
    this.process = process
    this.post = post
  }

  override processOf(): string {
    return this.process
  }

  /** Only the holder process advances the counter. Cache entries numbered too high survive invalidation. */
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

export class RelayedCacheOptions extends CacheOptionsTable {
  private readonly post: Post

  constructor(memory: SharedArrayBuffer, post: Post) {
    super(memory)
    this.post = post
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

// The leases of a cluster in another process (runtime/threads/leases.ts). The holder process takes and
// releases them on this client's behalf.
//
// Invariant: this client learns that a lease has ended before it receives the response to any later request.
// A call that starts after a `delete` therefore never joins a load from before it.

export class RelayedLeases {
  private readonly ask: (ask: Ask) => Promise<Lease | boolean | undefined>
  private readonly sendRelease: (lease: Lease) => void
  private readonly valid = new Set<number>()
  /** Callbacks that cancel this thread's pending waits. */
  private readonly waits = new Set<() => void>()

  /** `ask` returns undefined once the holder process is gone. Values are then loaded but not cached. */
  constructor(ask: (ask: Ask) => Promise<Lease | boolean | undefined>, release: (lease: Lease) => void) {
    this.ask = ask
    this.sendRelease = release
  }

  async take(key: LeaseKey, msMax: Millis): Promise<Lease | undefined> {
    return (await this.ask({ type: 'take', key, msMax })) as Lease | undefined
  }

  /** Called when the holder process's response to `take` arrives. */
  taken(lease: Lease): void {
    this.valid.add(idOf(lease))
  }

  ended(id: number): void {
    this.valid.delete(id)
  }

  isValid(lease: Lease): boolean {
    return this.valid.has(idOf(lease))
  }

  async isAwaited(lease: Lease): Promise<boolean> {
    return (await this.ask({ type: 'is-awaited', lease })) === true
  }

  async beginStoring(lease: Lease, msMax: Millis): Promise<boolean> {
    return (await this.ask({ type: 'begin-storing', lease, msMax })) === true
  }

  release(lease: Lease): void {
    this.valid.delete(idOf(lease))
    this.sendRelease(lease)
  }

  /** Resolves when the load has finished, or as soon as `signal` is aborted. */
  async wait(lease: Lease, signal?: AbortSignal): Promise<void> {
    if (signal?.aborted) return
    await new Promise<void>((resolve) => {
      const end = () => {
        this.waits.delete(end)
        unsubscribe()
        resolve()
      }
      this.waits.add(end)
      const unsubscribe = onAbort(signal, end)
      void this.ask({ type: 'wait', lease }).then(end)
    })
  }

  async forbidStoring(key: LeaseKey): Promise<void> {
    await this.ask({ type: 'forbid-storing', key })
  }

  /** Cancels all of this thread's waits. */
  close(): void {
    for (const end of [...this.waits]) end()
  }
}
