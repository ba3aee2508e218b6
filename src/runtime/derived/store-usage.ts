// Counts the bytes in the store of a node without a directory. That store is in memory and never evicts, so
// the node limits what it accepts (actors/vnode/room.ts).
//
// A bucket with a `memory` budget may fill that budget, and the other buckets share a part of the unreserved
// memory. Only live objects count, so a delete, an expiry or a clear makes room at once. Dead objects stay
// until the reaper has purged them, and have a separate limit. All objects together must also fit into the
// memory of the process, and their index into the heap of the node's thread.
//
// Invariant: the counts cover exactly the objects that are neither volatile nor hints.

import type { Room, Shortage } from '../../actors/storage.js'
import { bucketOf } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis } from '../../base/units.js'
import { type Located, modeAt } from '../../core/versions/encoded-object.js'
import { endOf } from '../../core/versions/lifetime.js'
import type { BucketLimits } from '../../storage/buffer/bucket-limits.js'
import { entryUnits } from '../../storage/buffer/layout.js'
import { entryUnitsMin } from '../../storage/buffer/pools.js'
import { amplificationMax } from '../../storage/shared-rows/shared-store.js'
import type { Generations } from '../shared/generations.js'

/** Expiry times are rounded down to a multiple of this. */
const slotMs: Millis = 100
const never = Number.POSITIVE_INFINITY
/** Exceeds what the gateways can have in flight to one node. */
const headroomBytesMax = 32 * 1024 * 1024
/** The heap that the store's index needs for a row, in addition to its key. */
const indexRowBytes = 100
/** The store's index may take this share of the heap. */
const indexShareMax = 0.5

/** The memory of one node. */
export interface NodeSizes {
  readonly bufferBytes: number
  /** What the process can afford for the store, including its index. */
  readonly storeBytes: number
  readonly heapBytes: number
}

/** The objects in one generation of a bucket. */
interface Usage {
  readonly bucket: string
  bytes: number
  liveBytes: number
  /** The live bytes that expire, by slot. */
  readonly expiring: Map<number, number>
  isCleared: boolean
}

export interface UsagePorts {
  wall(): Millis
  readonly generations: Pick<Generations, 'changes' | 'isCleared'>
  /** Called when the node comes close to a limit that direct puts could exceed, and when it no longer is. */
  publish(isNearlyFull: boolean): void
}

type Budgets = Pick<BucketLimits, 'budgetOf' | 'storedBytesMax' | 'reservedBytes'>

export class StoreUsage implements Room {
  private readonly byPrefix = new Map<string, Usage>()
  private bytes = 0
  private liveBytes = 0
  private indexBytes = 0
  /** Objects that expire in this slot or earlier are dead. It never moves back, even if the clock does. */
  private slot: number
  private clears = 0
  private isNearlyFull: boolean | undefined
  private readonly deadBytesMax: number

  constructor(
    private readonly budgets: Budgets,
    private readonly sizes: NodeSizes,
    private readonly ports: UsagePorts,
  ) {
    this.slot = slotOf(ports.wall())
    this.deadBytesMax = Math.max(sizes.bufferBytes, limits.deadBytesMin)
    this.publish()
  }

  /** Undefined means that there is no object. */
  objectChanged(key: Key, before: Located | undefined, after: Uint8Array | undefined): void {
    if (after !== undefined) this.count(key, after, 0, after.length, 1)
    if (before !== undefined) this.count(key, before.bytes, before.start, before.end, -1)
  }

  private count(key: Key, bytes: Uint8Array, start: number, end: number, sign: 1 | -1): void {
    if (modeAt(bytes, start, end).volatile) return
    const prefix = key.slice(0, key.indexOf('\0') + 1)
    const usage = this.byPrefix.get(prefix) ?? this.addPrefix(prefix)
    const change = sign * chargeOf(key, end - start)
    const slot = slotOf(endOf(bytes, start, end, -never))
    usage.bytes += change
    this.bytes += change
    this.indexBytes += sign * indexBytesOf(key)
    if (slot > this.slot && !usage.isCleared) {
      this.addLive(usage, change)
      if (slot !== never) addTo(usage.expiring, slot, change)
    }
    if (usage.bytes === 0) this.byPrefix.delete(prefix)
    this.publish()
  }

  private addPrefix(prefix: string): Usage {
    const isCleared = this.ports.generations.isCleared(prefix as Key)
    const usage = { bucket: bucketOf(prefix as Key), bytes: 0, liveBytes: 0, expiring: new Map(), isCleared }
    this.byPrefix.set(prefix, usage)
    return usage
  }

  private addLive(usage: Usage, change: number): void {
    usage.liveBytes += change
    this.liveBytes += change
  }

  private publish(): void {
    const max = this.budgets.storedBytesMax
    const hasManyLive = this.liveBytes > max - Math.min(max / 2, headroomBytesMax)
    const isNearlyFull = hasManyLive || this.hasManyDead(1 / 2) || this.fillsProcess(1 / 2)
    if (isNearlyFull !== this.isNearlyFull) this.ports.publish(isNearlyFull)
    this.isNearlyFull = isNearlyFull
  }

  private hasManyDead(share: number): boolean {
    return this.bytes - this.liveBytes > this.deadBytesMax * share
  }

  private fillsProcess(share: number, moreBytes = 0): boolean {
    const { indexBytes, sizes } = this
    if (indexBytes > sizes.heapBytes * indexShareMax * share) return true
    return amplificationMax * (this.bytes + moreBytes) + indexBytes > sizes.storeBytes * share
  }

  /** True if the reaper should not wait for `reapAfterMs`. */
  get needsReaping(): boolean {
    this.advance()
    return this.hasManyDead(1 / 16) || this.fillsProcess(1 / 8)
  }

  shortageFor(writes: readonly (readonly [key: Key, bytes: number])[]): Shortage | undefined {
    this.advance()
    const wanted = new Map<string | undefined, number>()
    for (const [key, bytes] of writes) {
      const bucket = bucketOf(key)
      if (this.hasManyDead(1)) return { lacksRoom: bucket, cause: 'dead', bytesPerNode: this.deadBytesMax }
      const budget = this.budgets.budgetOf(bucket)
      const owner = budget === 0 ? undefined : bucket
      const limit = budget || this.budgets.storedBytesMax
      const sum = addTo(wanted, owner, bytes)
      if (this.liveBytes + sum > limit && this.liveBytesOf(owner) + sum > limit)
        return { lacksRoom: bucket, cause: budget === 0 ? 'shared' : 'budget', bytesPerNode: limit }
      if (this.fillsProcess(1, sum)) return { lacksRoom: bucket, cause: 'process', bytesPerNode: this.bytes }
    }
    return undefined
  }

  sizeOf(key: Key, objectBytes: number): number {
    return chargeOf(key, objectBytes)
  }

  /** Returns the live bytes of a bucket with a budget, or for undefined, of all buckets without one. */
  private liveBytesOf(owner: string | undefined): number {
    if (this.budgets.reservedBytes === 0) return this.liveBytes
    let sum = 0
    for (const { bucket, liveBytes } of this.byPrefix.values())
      if (owner === undefined ? this.budgets.budgetOf(bucket) === 0 : bucket === owner) sum += liveBytes
    return sum
  }

  /** Applies the clears and expiries since the last call. */
  private advance(): void {
    const { generations } = this.ports
    const { changes } = generations
    const slot = Math.max(this.slot, slotOf(this.ports.wall()))
    if (slot === this.slot && changes === this.clears) return
    for (const [prefix, usage] of this.byPrefix) {
      if (changes !== this.clears && generations.isCleared(prefix as Key)) {
        usage.isCleared = true
        usage.expiring.clear()
        this.addLive(usage, -usage.liveBytes)
      } else this.expire(usage, slot)
    }
    this.slot = slot
    this.clears = changes
    this.publish()
  }

  private expire(usage: Usage, until: number): void {
    const { expiring } = usage
    const take = (slot: number) => {
      this.addLive(usage, -(expiring.get(slot) ?? 0))
      expiring.delete(slot)
    }
    if (until - this.slot < expiring.size) for (let slot = this.slot + 1; slot <= until; slot++) take(slot)
    else for (const slot of expiring.keys()) if (slot <= until) take(slot)
  }
}

function slotOf(time: Millis): number {
  return Math.floor(time / slotMs)
}

/** An object counts as much as it does toward a budget in the object buffer. */
function chargeOf(key: Key, objectBytes: number): number {
  return 8 * Math.max(entryUnits(key.length, objectBytes), entryUnitsMin)
}

/** Every object can come to have two rows, because a delete adds one to the expiry index. */
function indexBytesOf(key: Key): number {
  return 2 * (key.length + indexRowBytes)
}

/** Returns the new sum. A sum of 0 has no entry. */
function addTo<K>(sums: Map<K, number>, key: K, change: number): number {
  const sum = (sums.get(key) ?? 0) + change
  if (sum === 0) sums.delete(key)
  else sums.set(key, sum)
  return sum
}
