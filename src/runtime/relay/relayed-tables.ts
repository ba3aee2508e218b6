// Copies of the small tables, for a client that cannot map the cluster's memory. A change is sent to the
// holder process, and comes back with the next response.

import type { Millis } from '../../base/units.js'
import { type CacheField, CacheOptionsTable } from '../shared/cache-options.js'
import { Generations } from '../shared/generations.js'
import { foldedSlot, type How, Invalidations } from '../shared/invalidations.js'
import type { RelayToHolder } from './messages.js'

type Post = (message: RelayToHolder) => void

export class RelayedInvalidations extends Invalidations {
  constructor(
    memory: SharedArrayBuffer,
    private readonly process: string,
    private readonly post: Post,
    private readonly foldsNamespaces: boolean,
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

  /** A kept cache stores the row of the raised slot, so it must be the slot that the holder reports. */
  override slotToClear(slot: number): number {
    return this.foldsNamespaces ? foldedSlot(slot) : slot
  }

  override raise(slots: readonly number[], how: How, wall: Millis): number {
    this.post({ type: 'relay-invalidate', slots, how, wall, isKey: false })
    return this.last
  }

  override raiseKey(slot: number, wall: Millis, how: How = 'gone'): void {
    this.post({ type: 'relay-invalidate', slots: [slot], how, wall, isKey: true })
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
