// Writes on this thread, several puts at a time with gets between them, and notes how long each takes.

import { createSharedMemory } from '../../base/system/shared-memory.js'
import type { Millis } from '../../base/units.js'
import type { Bucket, ContextToken } from '../../client/api.js'
import { now } from '../../runtime/threads/clock.js'
import type { PutSeen } from './predict.js'

/** A key is written again after all others, long after its last read. */
export const keys = 1024
/** Puts that are open at the same time. */
const atOnce = 4

export interface RunSeen {
  readonly puts: PutSeen[]
  /** Every second put: the other thread does not read it. What it reads is predicted from these. */
  readonly putsNotRead: PutSeen[]
  /** Durations of gets, by r - 1. */
  readonly gets: Millis[][]
  /** Requests that failed, for instance because a node did not answer in time. */
  failures: number
}

interface Surroundings {
  readonly bucket: Bucket<number>
  readonly contexts: ContextToken[]
  /** Receives the puts for another thread. */
  readonly acknowledged: AcknowledgedWrites
  /** When each replica has stored the latest put of a key. */
  readonly storedAt: (key: number) => readonly Millis[]
}

interface OpenPut {
  readonly begun: Millis
  readonly ended: Millis
  readonly isRead: boolean
}

export class PutRun {
  private readonly measured: RunSeen
  private readonly n: number
  private readonly around: Surroundings
  /** By key: when its latest put began and was acknowledged. */
  private readonly open = new Map<number, OpenPut>()
  private next = 0

  constructor(n: number, around: Surroundings) {
    this.n = n
    this.around = around
    this.measured = { puts: [], putsNotRead: [], gets: Array.from({ length: n }, () => []), failures: 0 }
  }

  async write(ms: Millis, nextVersion: () => number): Promise<void> {
    const until = now() + ms
    await Promise.all(Array.from({ length: atOnce }, () => this.writeInTurn(until, nextVersion)))
  }

  private async writeInTurn(until: Millis, nextVersion: () => number): Promise<void> {
    const { n, open, measured } = this
    const { bucket, contexts, acknowledged } = this.around
    while (now() < until) {
      const key = this.next++ % keys
      this.collect(key)
      const version = nextVersion()
      try {
        const begun = now()
        const { context } = await bucket.put(String(key), version, { context: contexts[key] })
        const ended = now()
        contexts[key] = context
        const isRead = version % 2 === 0
        if (isRead) acknowledged.note(key, version, ended)
        open.set(key, { begun, ended, isRead })
        const r = 1 + (key % n)
        const asked = now()
        await bucket.get(String((key * 31) % keys), { r })
        measured.gets[r - 1]?.push(now() - asked)
      } catch {
        measured.failures++
      }
    }
  }

  /** Takes up the latest put of a key, before the next. */
  private collect(key: number): void {
    const put = this.open.get(key)
    if (put === undefined) return
    this.open.delete(key)
    const stored = this.around.storedAt(key).map((at) => at - put.begun)
    // A replica that was not healthy gets the write later, as a hint.
    if (!stored.every((ms) => ms > 0)) return
    const seen = { stored, acknowledged: put.ended - put.begun }
    this.measured.puts.push(seen)
    if (!put.isRead) this.measured.putsNotRead.push(seen)
  }

  end(): RunSeen {
    for (const key of [...this.open.keys()]) this.collect(key)
    return this.measured
  }
}

// The writes that one thread had acknowledged, in that order, for another thread that reads the same keys some time later.
//
// Invariant: a write is complete here before it is counted.

const writesMax = 1 << 17
const headerBytes = 64
const countWord = 0
const readyWord = 1
const endedWord = 2

export class AcknowledgedWrites {
  readonly memory: SharedArrayBuffer
  private readonly header: Int32Array
  private readonly times: Float64Array
  private readonly keys: Int32Array
  private readonly versions: Int32Array

  /** `memory`: of the other thread's. */
  constructor(memory?: SharedArrayBuffer) {
    this.memory = memory ?? createSharedMemory('acknowledged writes', headerBytes + writesMax * 16)
    this.header = new Int32Array(this.memory, 0, headerBytes / 4)
    this.times = new Float64Array(this.memory, headerBytes, writesMax)
    this.keys = new Int32Array(this.memory, headerBytes + writesMax * 8, writesMax)
    this.versions = new Int32Array(this.memory, headerBytes + writesMax * 12, writesMax)
  }

  /** What comes after `writesMax` is left out. */
  note(key: number, version: number, at: Millis): void {
    const { count } = this
    if (count === writesMax) return
    this.times[count] = at
    this.keys[count] = key
    this.versions[count] = version
    Atomics.store(this.header, countWord, count + 1)
  }

  get count(): number {
    return Atomics.load(this.header, countWord)
  }

  timeOf(write: number): Millis {
    return this.times[write] as Millis
  }

  keyOf(write: number): number {
    return this.keys[write] as number
  }

  versionOf(write: number): number {
    return this.versions[write] as number
  }

  /** The reader is there. */
  get isReady(): boolean {
    return Atomics.load(this.header, readyWord) === 1
  }

  setReady(): void {
    Atomics.store(this.header, readyWord, 1)
  }

  /** No write follows. */
  get hasEnded(): boolean {
    return Atomics.load(this.header, endedWord) === 1
  }

  end(): void {
    Atomics.store(this.header, endedWord, 1)
  }
}
