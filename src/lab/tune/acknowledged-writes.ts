// A log in shared memory of one thread's acknowledged writes, in order, for another thread that reads the
// same keys after a delay.
//
// Invariant: an entry is completely written before the count includes it.

import { createSharedMemory } from '../../base/system/shared-memory.js'
import type { Millis } from '../../base/units.js'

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

  /** The reader thread passes the `memory` of the writer's instance. */
  constructor(memory?: SharedArrayBuffer) {
    this.memory = memory ?? createSharedMemory('acknowledged writes', headerBytes + writesMax * 16)
    this.header = new Int32Array(this.memory, 0, headerBytes / 4)
    this.times = new Float64Array(this.memory, headerBytes, writesMax)
    this.keys = new Int32Array(this.memory, headerBytes + writesMax * 8, writesMax)
    this.versions = new Int32Array(this.memory, headerBytes + writesMax * 12, writesMax)
  }

  /** Appends a write. Writes beyond `writesMax` are dropped. */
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

  /** Whether the reader has started. */
  get isReady(): boolean {
    return Atomics.load(this.header, readyWord) === 1
  }

  setReady(): void {
    Atomics.store(this.header, readyWord, 1)
  }

  /** Whether the writer has finished. */
  get hasEnded(): boolean {
    return Atomics.load(this.header, endedWord) === 1
  }

  end(): void {
    Atomics.store(this.header, endedWord, 1)
  }
}
