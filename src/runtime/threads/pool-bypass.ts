// Repeats the fsync of a metadata file on a temporary I/O thread if the application occupies libuv's pool. A
// bucket's first write waits for such fsyncs. A slow disk alone starts no thread.
//
// Invariant: the thread is started, used and stopped by one task at a time.

import type { Millis } from '../../base/units.js'
import type { SyncBypass } from '../../storage/disk-steps.js'
import { syncFile } from '../../storage/file-io.js'
import { clearTimeout, setImmediate, setTimeout } from './clock.js'
import { IoThread } from './io-threads.js'
import { probePool } from './libuv-pool.js'
import { threadFlags } from './thread-flags.js'
import { within } from './within.js'

/**
 * The pool is busy if a trivial job takes this long, which is about the time that a thread needs to start.
 */
const busyMs: Millis = 20
/** The same limit while the thread is running. */
const stillBusyMs: Millis = 1
const idleMsMax: Millis = 250

export class PoolBypass implements SyncBypass {
  private thread: IoThread | undefined
  private lastTask: Promise<unknown> = Promise.resolve()
  private idleTimer: NodeJS.Timeout | undefined

  async syncIfBusy(file: number): Promise<boolean> {
    let isBusy = true
    const probed = new Promise<void>((resolve) => probePool(resolve)).then(() => {
      isBusy = false
    })
    await within(probed, { ms: this.thread === undefined ? busyMs : stillBusyMs })
    if (!isBusy) return false
    // If this thread was blocked, the timer has fired before the result of the probe could be read.
    await new Promise((resolve) => setImmediate(resolve))
    return this.enqueue(async () => {
      clearTimeout(this.idleTimer)
      try {
        if (isBusy) this.thread ??= await this.spawn()
        if (!isBusy || this.thread === undefined) return false
        await syncFile(this.thread, file, 'fsync')
        return true
      } finally {
        if (this.thread !== undefined) this.idleTimer = setTimeout(() => void this.stop(), idleMsMax)
      }
    })
  }

  /** Stops the thread, if one is running. A later fsync may start another. */
  stop(): Promise<void> {
    return this.enqueue(async () => {
      clearTimeout(this.idleTimer)
      await this.thread?.terminate()
    })
  }

  private enqueue<R>(task: () => Promise<R>): Promise<R> {
    const result = this.lastTask.then(task)
    this.lastTask = result.catch(() => {})
    return result
  }

  /** Resolves to undefined if no thread can be started, which leaves the fsync to the pool. */
  private spawn(): Promise<IoThread | undefined> {
    return new Promise<IoThread | undefined>((resolve) => {
      const onExit = () => {
        this.thread = undefined
        resolve(undefined)
      }
      new IoThread(resolve, onExit, threadFlags())
    }).catch(() => undefined)
  }
}
