// The reader thread. It reads the keys that another thread has written, at fixed delays after each
// acknowledgement, and counts the reads that miss the write.

import { sleep } from '../../base/retry.js'
import type { Millis } from '../../base/units.js'
import type { Bucket, ClusterHandle } from '../../client/api/api.js'
import { Cluster } from '../../processes/open.js'
import { now, setImmediate, threadClock } from '../../runtime/threads/clock.js'
import { AcknowledgedWrites } from './acknowledged-writes.js'

export interface StaleReadsTask {
  readonly handle: ClusterHandle
  readonly writes: SharedArrayBuffer
  readonly bucket: string
  readonly r: number
  readonly afterMs: readonly Millis[]
}

/** The results of the reads that were due `dueMs` after the acknowledgement. */
export interface ReadResults {
  readonly dueMs: Millis
  /** For each read, the version that it should find, and when it started after the acknowledgement. */
  readonly samples: { readonly version: number; readonly afterMs: Millis }[]
  /** The number of reads that missed the write. */
  stale: number
}

/**
 * The reader busy-polls for acknowledgements so that it can read immediately, and then sleeps so that it does
 * not take a core from the nodes. It skips the reads that fell due while it slept.
 */
const pollMs: Millis = 1
const sleepMs: Millis = 3
/** A read is skipped if it is late by more than both this limit and a tenth of its delay. */
const latenessMsMax: Millis = 0.05
/** The number of polls between two turns of the event loop, which receives responses and cluster updates. */
const pollsMax = 64

export async function countStaleReads(task: StaleReadsTask): Promise<readonly ReadResults[]> {
  const cluster = await Cluster.attach(task.handle)
  const writes = new AcknowledgedWrites(task.writes)
  const reader = new StaleReader(cluster.bucket<number>(task.bucket), writes, task)
  writes.setReady()
  for (let until = now() + pollMs; !reader.poll();) {
    if (now() < until) await new Promise((resolve) => setImmediate(resolve))
    else {
      await sleep(threadClock, sleepMs)
      until = now() + pollMs
    }
  }
  await reader.settled()
  await cluster.close()
  return reader.seen
}

class StaleReader {
  readonly seen: readonly ReadResults[]
  private readonly options: { readonly r: number }
  /** For each delay, the index of the first write that has not yet been read at that delay. */
  private readonly next: number[]
  private readonly open = new Set<Promise<void>>()

  constructor(
    private readonly bucket: Bucket<number>,
    private readonly writes: AcknowledgedWrites,
    { r, afterMs }: StaleReadsTask,
  ) {
    this.options = { r }
    this.seen = afterMs.map((dueMs) => ({ dueMs, samples: [], stale: 0 }))
    this.next = afterMs.map(() => 0)
  }

  /** Performs the reads that are due, for a few microseconds. Returns true when all writes have been read. */
  poll(): boolean {
    const { writes, next } = this
    for (let polls = 0; polls < pollsMax; polls++) {
      const isLast = writes.hasEnded
      const { count } = writes
      for (const [at, seen] of this.seen.entries()) this.readDue(seen, at, count)
      if (isLast && next.every((write) => write === count)) return true
    }
    return false
  }

  private readDue(seen: ReadResults, at: number, count: number): void {
    const { writes, next } = this
    const { dueMs } = seen
    while ((next[at] as number) < count) {
      const write = next[at] as number
      const afterMs = now() - writes.timeOf(write)
      if (afterMs < dueMs) return
      next[at] = write + 1
      if (afterMs - dueMs <= Math.max(latenessMsMax, dueMs / 10)) this.read(seen, write, afterMs)
    }
  }

  private read(seen: ReadResults, write: number, afterMs: Millis): void {
    const { bucket, options, writes, open } = this
    const key = String(writes.keyOf(write))
    const version = writes.versionOf(write)
    const note = (value: number | undefined) => {
      seen.samples.push({ version, afterMs })
      if (value === undefined || value < version) seen.stale++
    }
    const found = bucket.getSync(key, options)
    if (found !== undefined) return note(found.value)
    // A failed read does not count as stale.
    const completed = bucket.get(key, options).then(
      ({ value }) => note(value),
      () => {},
    )
    open.add(completed)
    void completed.then(() => open.delete(completed))
  }

  async settled(): Promise<void> {
    await Promise.all(this.open)
  }
}
