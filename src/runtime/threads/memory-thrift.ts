// Trades CPU time for memory while a node has few writes. Its object buffer then compacts sooner, and V8 is
// prompted to collect. Left alone, V8 keeps up to 64 MB of dead message buffers in each thread.

import { shiftMs } from '../../actors/gateway/log-writers.js'
import { promptCollection } from '../../base/system/shared-memory.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import { phaseOf } from '../stagger.js'
import { now, setTimeout } from './clock.js'

/** With more writes per second than this, the CPU time matters more. */
const writesPerSecondMax = 1_000
const growthBytesMax = 8 * 1024 * 1024
const collectEveryMsMin: Millis = 10_000
/** A node with this many fsyncs per second is on shift as a log writer, so every put would feel its pause. */
const onShiftSyncsMin = 50
/** All nodes decide at about the same moment, so their collections are spread over this time. */
const spreadMs: Millis = 800

// The nodes of one thread share its heap.
let collectedAt = now()
let leastBytes = Number.POSITIVE_INFINITY

export class MemoryThrift {
  private writes = 0
  private syncs = 0
  /** When this node was last seen off shift. */
  private offShiftAt = now()

  /** `mayCollect` is false in the application's own thread, whose heap may be large. */
  constructor(
    private readonly memory: ObjectBuffer,
    private readonly mayCollect: boolean,
    private readonly node: NodeId,
  ) {}

  /** Call it once a second, with the node's totals and the size of the heap with its buffers. */
  adjust(writes: number, syncs: number, heapBytes: number): void {
    const added = writes - this.writes
    this.writes = writes
    const isOnShift = syncs - this.syncs >= onShiftSyncsMin
    this.syncs = syncs
    if (!isOnShift) this.offShiftAt = now()
    this.memory.arena.isThrifty = added < writesPerSecondMax
    leastBytes = Math.min(leastBytes, heapBytes)
    if (!this.mayCollect || added === 0 || added >= writesPerSecondMax) return
    if (heapBytes < leastBytes + growthBytesMax || now() < collectedAt + collectEveryMsMin) return
    // Not all writes rotate among the nodes, so a shift may never end.
    if (isOnShift && now() < this.offShiftAt + 2 * shiftMs) return
    collectedAt = now()
    leastBytes = heapBytes
    setTimeout(() => promptCollection(), spreadMs * phaseOf(this.node)).unref()
  }
}
