// Trades CPU time for memory while a node has few writes. Its object buffer then compacts sooner, and V8 is
// prompted to collect. Left alone, V8 keeps up to 64 MB of dead message buffers in each thread.

import { promptCollection } from '../../base/system/shared-memory.js'
import type { Millis } from '../../base/units.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import { now } from './clock.js'

/** With more writes per second than this, the CPU time matters more. */
const writesPerSecondMax = 1_000
const growthBytesMax = 8 * 1024 * 1024
const collectEveryMsMin: Millis = 10_000

// The nodes of one thread share its heap.
let collectedAt = now()
let leastBytes = Number.POSITIVE_INFINITY

export class MemoryThrift {
  private writes = 0

  /** `mayCollect` is false in the application's own thread, whose heap may be large. */
  constructor(
    private readonly memory: ObjectBuffer,
    private readonly mayCollect: boolean,
  ) {}

  /** Call it once a second, with the node's total of writes and the size of the heap with its buffers. */
  adjust(writes: number, heapBytes: number): void {
    const added = writes - this.writes
    this.writes = writes
    this.memory.arena.isThrifty = added < writesPerSecondMax
    leastBytes = Math.min(leastBytes, heapBytes)
    if (!this.mayCollect || added === 0 || added >= writesPerSecondMax) return
    if (heapBytes < leastBytes + growthBytesMax || now() < collectedAt + collectEveryMsMin) return
    collectedAt = now()
    leastBytes = heapBytes
    promptCollection()
  }
}
