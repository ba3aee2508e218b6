// Prevents a thread from being terminated during a native call. The RocksDB binding would crash the process,
// or commit a batch that was never written (docs/internals/correctness.md). A thread also holds the gate open
// while it opens a store or iterates over rows. Each incarnation has one word of shared memory:
//
//     open --> inside --> open        the node's thread, around each native call
//       |         |
//       v         v
//     shut    inside + shut --> shut  the machine, before it terminates the thread
//
// Invariant: once `shut` has resolved, the thread has no native call and no hold, and blocks before its next
// call. Outside native calls, a thread may be terminated at any instruction.

import { sleep } from '../../base/retry.js'
import { nodeProcess } from '../../base/system/node-process.js'
import { createSharedMemory } from '../../base/system/shared-memory.js'
import { blockUntilWoken } from '../../base/system/waking.js'
import type { NativeGuard } from '../../storage/native-guard.js'
import { now, threadClock } from './clock.js'

const inside = 1
const shut = 2
/** Added once for each hold, above the two flag bits. */
const held = 4
/**
 * A thread whose event loop is blocked for this long is terminated anyway. A thread that only waits for the
 * disk is not, however long that takes, because it must see a failed seek (storage/rocksdb/request-count.ts).
 */
const shutMsMax = 2_000

/** The gates of this thread's running child threads, all of which Node terminates when the process exits. */
const gatesToShut = new Set<NativeGate>()

export function createNativeGate(): SharedArrayBuffer {
  return createSharedMemory('native gate', 4)
}

export class NativeGate implements NativeGuard {
  private readonly word: Int32Array

  /** `idleMs` returns the total time for which the event loop of the node's thread has been idle. */
  constructor(
    shared: SharedArrayBuffer,
    private readonly idleMs: () => number = () => 0,
  ) {
    this.word = new Int32Array(shared, 0, 1)
  }

  /**
   * Called by the node's thread before a native call. Once the gate is shut, this blocks forever, unless the
   * thread still holds it.
   */
  enter(): void {
    let seen = 0
    for (;;) {
      const found = Atomics.compareExchange(this.word, 0, seen, seen | inside)
      if (found === seen) return
      if (found === shut) blockUntilWoken(this.word, 0, shut)
      seen = found === shut ? 0 : found
    }
  }

  /** Called by the node's thread after a native call. */
  leave(): void {
    Atomics.and(this.word, 0, ~inside)
  }

  hold(): boolean {
    const isShut = (Atomics.add(this.word, 0, held) & shut) !== 0
    if (isShut) this.release()
    return !isShut
  }

  release(): void {
    Atomics.sub(this.word, 0, held)
  }

  /** Arranges for the gate to be shut before this process exits. */
  shutAtExit(): void {
    if (gatesToShut.size === 0) nodeProcess.on('exit', shutAll)
    gatesToShut.add(this)
  }

  /** Shuts the gate, and resolves when the thread can be terminated safely. */
  async shut(): Promise<void> {
    if (gatesToShut.delete(this) && gatesToShut.size === 0) nodeProcess.off('exit', shutAll)
    const mustWait = this.startToShut()
    while (mustWait()) {
      await sleep(threadClock, 1)
    }
  }

  /** A synchronous `shut` for `process.on('exit')`, where promises cannot be awaited. */
  shutNow(): void {
    const mustWait = this.startToShut()
    while (mustWait()) {
      blockUntilWoken(this.word, 0, Atomics.load(this.word, 0), 1)
    }
  }

  /** Shuts the gate, and returns a function that says whether the thread must keep running. */
  private startToShut(): () => boolean {
    Atomics.or(this.word, 0, shut)
    let until = now() + shutMsMax
    let lastIdleMs = 0
    return () => {
      const word = Atomics.load(this.word, 0)
      const idleMs = word >= held ? this.idleMs() : 0
      if (idleMs > lastIdleMs) until = now() + shutMsMax
      lastIdleMs = idleMs
      return word !== shut && now() < until
    }
  }
}

function shutAll(): void {
  for (const gate of gatesToShut) gate.shutNow()
}
