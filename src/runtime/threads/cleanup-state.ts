// The shared memory through which the machine and its nodes coordinate the reclaiming of disk space.
//
// Invariant: one node of a cluster compacts at a time, because a manual compaction occupies a thread of
// libuv's pool, and needs free disk space.

import { createSharedMemory } from '../../base/system/shared-memory.js'
import type { NodeId } from '../../base/units.js'

const lockWord = 0
const cancelledWord = 1
const commandWord = 2
const words = 3

export class CleanupState {
  private readonly words: Int32Array

  constructor(readonly memory = createSharedMemory('cleanup state', 4 * words)) {
    this.words = new Int32Array(memory, 0, words)
  }

  tryLock(node: NodeId): boolean {
    return Atomics.compareExchange(this.words, lockWord, 0, node) === 0
  }

  /** Does nothing unless the node holds the lock. The machine calls it too, when the node has exited. */
  unlock(node: NodeId): void {
    Atomics.compareExchange(this.words, lockWord, node, 0)
  }

  /** Skips or ends the cleanup at shutdown, for example because another process waits for the directory. */
  cancel(): void {
    Atomics.store(this.words, cancelledWord, 1)
  }

  get isCancelled(): boolean {
    return Atomics.load(this.words, cancelledWord) === 1
  }

  /** Records that a command has opened the cluster. It leaves the garbage of earlier runs alone. */
  markCommand(): void {
    Atomics.store(this.words, commandWord, 1)
  }

  /** Records that an application has used the cluster, even if a command opened it. */
  markApplication(): void {
    Atomics.store(this.words, commandWord, 0)
  }

  get isCommand(): boolean {
    return Atomics.load(this.words, commandWord) === 1
  }
}
