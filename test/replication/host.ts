// A minimal host with a real replicator. It can crash at any moment, and restarts from the contents of its
// disk.

import type { StoredObject } from '../../dist/core/versions/object.js'
import { withoutDataTypes } from '../../dist/owner/home/create-replicator.js'
import type { Home, HomedKey } from '../../dist/replication/home.js'
import { hostText, parseHostText } from '../../dist/replication/record.js'
import { Replicator } from '../../dist/replication/replicator.js'
import { Copies, type CopiesOptions, transitMsMax } from './copies.js'
import type { VirtualTime } from './virtual-time.js'

/** The true wall-clock time at the start of a scenario. */
export const epoch = 1_800_000_000_000

export interface HostOptions {
  readonly name: string
  readonly time: VirtualTime
  readonly random: () => number
  readonly connect: () => Home
  readonly seen: CopiesOptions['seen']
  readonly syncMsMax: number
  readonly forgetAfterMs: number
  readonly hostAwayMs: number
}

export class Host {
  readonly name: string
  /** The error of this host's wall clock, in milliseconds. */
  clockOffset = 0
  troubles = 0
  copies: Copies | undefined
  replicator: Replicator | undefined
  readonly disk = new Map<HomedKey, StoredObject>()
  file: string | undefined
  readonly logged: string[] = []
  private readonly options: HostOptions
  private stampFloor = 0
  private closing: Copies | undefined

  constructor(options: HostOptions) {
    this.options = options
    this.name = options.name
  }

  get isUp(): boolean {
    return this.copies !== undefined
  }

  /** A sign-off relies on the cluster accepting no write from `close` until the next start's checkpoint. */
  get refusesWrites(): boolean {
    return this.closing === this.copies || this.file?.includes('isDrained') === true
  }

  private readonly wall = () => epoch + this.options.time.now + this.clockOffset

  /** Starts the host. Rejects if `Replicator.start` does. */
  async begin(join = false): Promise<void> {
    const { time, random, seen, syncMsMax, connect, name, forgetAfterMs, hostAwayMs } = this.options
    const { wall, disk, stampFloor } = this
    const troubles = () => this.troubles
    const copies = new Copies({ time, random, wall, disk, stampFloor, syncMsMax, troubles, seen })
    const replicator = new Replicator({
      home: whileAlive(copies, connect()),
      local: withoutDataTypes(copies, (_level, text) => this.logged.push(text)),
      host: name,
      record: this.file === undefined ? undefined : parseHostText(this.file),
      keep: (record) => {
        if (random() < this.troubles) throw new Error('the disk is full')
        this.file = hostText(record)
      },
      clock: {
        now: () => time.now,
        wall,
        after: (ms, run) => time.after(ms, () => copies.isOver || run()),
      },
      random,
      log: (_level, text) => this.logged.push(text),
      ...{ transitMsMax, forgetAfterMs, hostAwayMs, join },
    })
    this.copies = copies
    this.replicator = replicator
    await replicator.start()
  }

  /** Simulates a crash, which loses everything that was not synced. */
  die(): void {
    if (this.copies === undefined) return
    this.copies.isOver = true
    this.stampFloor = Math.max(this.stampFloor, this.copies.stampFloor)
    this.copies = undefined
    this.replicator = undefined
  }

  async close(): Promise<void> {
    const { replicator, copies } = this
    this.closing = copies
    await replicator?.drain(5_000, true)
    await replicator?.close()
    if (this.copies !== copies) return
    copies?.syncNow()
    this.die()
  }
}

/** Wraps a home so that no calls or responses pass once the host has died. */
function whileAlive(life: { readonly isOver: boolean }, home: Home): Home {
  return new Proxy(home, {
    get(target, name) {
      const value: unknown = Reflect.get(target, name, target)
      if (typeof value !== 'function') return value
      return (...all: unknown[]) =>
        new Promise((resolve, reject) => {
          if (life.isOver) return
          const answer = value.apply(target, all) as Promise<unknown>
          answer.then(
            (result) => life.isOver || resolve(result),
            (error) => life.isOver || reject(error),
          )
        })
    },
  })
}
