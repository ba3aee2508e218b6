// Compacts the object buffer of a node with few writes, one segment at a time. Puts compact only when they
// need space, so after many deletes a few objects would keep all their segments resident.

import type { Millis } from '../../base/units.js'
import type { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import { compactSparseSegment } from '../../storage/buffer/reclaim.js'

const stepEveryMs: Millis = 10
const checkEveryMs: Millis = 1_000

export class BufferCompaction {
  private due: Millis = 0
  private isRunning = false

  constructor(private readonly memory: ObjectBuffer) {}

  /** A mere check does not wake the node. */
  nextDue(): Millis | undefined {
    return this.isRunning ? this.due : undefined
  }

  pump(now: Millis): void {
    if (now < this.due) return
    this.isRunning = this.memory.arena.isThrifty && compactSparseSegment(this.memory)
    this.due = now + (this.isRunning ? stepEveryMs : checkEveryMs)
  }
}
