// A minimal host's data: one replica of each key in memory, and the part that has reached the disk. A crash
// loses the rest. It stands in for a whole cluster behind the replicator's `LocalCopies` interface.

import { randomBelow } from '../../dist/base/random.js'
import { merge } from '../../dist/core/versions/merge.js'
import { conflictsOf, withMode, withPlace } from '../../dist/core/versions/mode.js'
import type { Conflicts, Dot, Sibling, StoredObject, Timestamp } from '../../dist/core/versions/object.js'
import { contextOf } from '../../dist/core/versions/read.js'
import { clockTimestamp, timestampSeconds } from '../../dist/core/versions/timestamp.js'
import { nextWriteTimestamp, write } from '../../dist/core/versions/write.js'
import type { HomedKey, LocalCopies, WriteSubscription } from '../../dist/replication/home.js'
import { deathOf } from '../../dist/replication/lifetime.js'
import type { VirtualTime } from './virtual-time.js'

/** These hosts use short times, since a scenario lasts only a minute or two. */
export const transitMsMax = 3_000
const entriesMax = 40
const copies = 3

export interface Written {
  readonly key: HomedKey
  readonly dot: Dot
  readonly stamp: Timestamp
  readonly isDelete: boolean
  /** The dots that this write replaced. */
  readonly replaced: readonly string[]
}

export interface CopiesOptions {
  readonly time: VirtualTime
  readonly random: () => number
  readonly wall: () => number
  /** The data that the previous incarnation left on disk. */
  readonly disk: Map<HomedKey, StoredObject>
  /** The previous incarnation's last timestamp. This incarnation issues only later ones. */
  readonly stampFloor: Timestamp
  /** The longest time until a write reaches the disk. */
  readonly syncMsMax: number
  /** Returns the probability that an event is lost or a call fails. */
  readonly troubles: () => number
  readonly seen: (dots: readonly Dot[], isDurable: boolean) => void
}

/** One of several writers in a host, each with its own clock. */
interface Writer {
  readonly actor: number
  counter: number
  lastStamp: Timestamp
}

export const nameOf = ({ actor, counter }: Dot) => `${actor}.${counter}`

export class Copies implements LocalCopies {
  isOver = false
  keptFrom: Timestamp = Number.POSITIVE_INFINITY
  readonly memory: Map<HomedKey, StoredObject>
  private readonly options: CopiesOptions
  private readonly writers: Writer[]
  private readonly dirty = new Set<HomedKey>()
  private readonly changedAt = new Map<HomedKey, number>()
  private waiting: (() => void)[] = []
  private follower:
    | { wrote: (key: HomedKey, stamp: Timestamp) => void; missed: (until?: Promise<void>) => void }
    | undefined
  /** While true, no write is reported. */
  isSilent = false
  /** The longest delay before a write is reported. */
  tellMsMax = 100

  constructor(options: CopiesOptions) {
    const { disk, random, stampFloor, wall } = options
    this.options = options
    this.memory = new Map(disk)
    const lastStamp = Math.max(stampFloor, clockTimestamp(wall()))
    this.writers = [0, 1].map(() => ({ actor: 1 + randomBelow(random, 2 ** 40), counter: 0, lastStamp }))
    this.sync()
    this.reap()
  }

  get stampFloor(): Timestamp {
    return Math.max(...this.writers.map(({ lastStamp }) => lastStamp))
  }

  private soon(msMax: number): Promise<void> {
    return new Promise((resolve) => {
      this.options.time.after(this.options.random() * msMax, () => {
        if (!this.isOver) resolve()
      })
    })
  }

  private writerOf(key: HomedKey): Writer {
    return this.writers[key.charCodeAt(key.length - 1) % 2] as Writer
  }

  private sync(): void {
    this.options.time.after(this.options.random() * this.options.syncMsMax, () => {
      if (this.isOver) return
      this.syncNow()
      this.sync()
    })
  }

  syncNow(): void {
    const { disk, seen } = this.options
    for (const key of this.dirty) {
      const object = this.memory.get(key)
      if (object === undefined) disk.delete(key)
      else disk.set(key, object)
      seen(object?.siblings.map(({ dot }) => dot) ?? [], true)
    }
    this.dirty.clear()
    const { waiting } = this
    this.waiting = []
    for (const done of waiting) done()
  }

  /** Reaps dead objects once all replicas in flight must have arrived, as a real cluster does. */
  private reap(): void {
    const { time, wall } = this.options
    time.after(1_000, () => {
      if (this.isOver) return
      for (const [key, object] of this.memory) {
        const isNew = time.now - (this.changedAt.get(key) ?? 0) < 2 * transitMsMax
        const isKept = object.siblings.some(({ stamp }) => stamp >= this.keptFrom)
        if (isNew || isKept || deathOf(object) > wall()) continue
        this.memory.delete(key)
        this.dirty.add(key)
      }
      this.reap()
    })
  }

  private change(key: HomedKey, object: StoredObject): void {
    const { time, random, troubles } = this.options
    this.memory.set(key, object)
    this.dirty.add(key)
    this.changedAt.set(key, time.now)
    const stamp = Math.max(...object.siblings.map((sibling) => sibling.stamp))
    const writer = this.writerOf(key)
    writer.lastStamp = Math.max(writer.lastStamp, stamp)
    const isMissed = random() < troubles()
    time.after(random() * this.tellMsMax + (isMissed ? 500 : 0), () => {
      if (this.isOver || this.isSilent) return
      if (isMissed) this.missed()
      else this.follower?.wrote(key, stamp)
    })
  }

  missed(until?: Promise<void>): void {
    this.follower?.missed(until)
  }

  put(
    key: HomedKey,
    value: string | undefined,
    isBlind: boolean,
    conflicts: Conflicts,
    expires = 0,
  ): Written {
    const { wall } = this.options
    const held = this.memory.get(key)
    const context = isBlind || held === undefined ? undefined : contextOf(held)
    const writer = this.writerOf(key)
    const stamp = nextWriteTimestamp(held, context, writer.lastStamp, wall())
    const dot = { actor: writer.actor, counter: ++writer.counter }
    const sibling: Sibling = {
      dot,
      stamp,
      expires,
      deleted: value === undefined,
      encoding: withMode(0, conflicts, false, copies),
      value: Buffer.from(value ?? ''),
    }
    const object = write(held, context, sibling, conflicts, timestampSeconds(stamp), entriesMax)
    const left = new Set(object.siblings.map((each) => nameOf(each.dot)))
    const replaced = (held?.siblings ?? []).map((each) => nameOf(each.dot)).filter((name) => !left.has(name))
    this.change(key, object)
    return { key, dot, stamp, isDelete: value === undefined, replaced }
  }

  follow(
    wrote: (key: HomedKey, stamp: Timestamp) => void,
    missed: (until?: Promise<void>) => void,
  ): WriteSubscription {
    this.follower = { wrote, missed }
    return {
      flush: () => new Promise((resolve) => this.options.time.after(this.tellMsMax + 500, resolve)),
      close: () => {
        this.follower = undefined
      },
    }
  }

  async read(key: HomedKey): Promise<StoredObject | undefined> {
    await this.soon(5)
    this.mayFail()
    return this.memory.get(key)
  }

  private mayFail(): void {
    if (this.options.random() < this.options.troubles()) throw new Error('too few replicas are up')
  }

  async merge(key: HomedKey, object: StoredObject): Promise<StoredObject> {
    await this.soon(20)
    this.mayFail()
    const incoming = withPlace(object, false, copies)
    const held = this.memory.get(key)
    const merged = merge(held, incoming, conflictsOf(incoming, held))
    this.options.seen(
      merged.siblings.map(({ dot }) => dot),
      false,
    )
    if (merged !== held) this.change(key, merged)
    if (this.dirty.has(key)) await new Promise<void>((resolve) => this.waiting.push(resolve))
    return merged
  }

  async *walk(since: Timestamp): AsyncIterable<HomedKey> {
    for (const [key, { siblings }] of [...this.memory]) {
      await this.soon(2)
      this.mayFail()
      if (siblings.some(({ stamp }) => stamp >= since)) yield key
    }
  }

  keepFrom(stamp: Timestamp): void {
    this.keptFrom = stamp
  }

  /** Requests are late for three seconds out of every ten. */
  areRequestsLate(): boolean {
    return this.options.time.now % 10_000 < 3_000
  }
}
