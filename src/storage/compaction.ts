// Decides when a store returns the space of deleted rows to the file system. Both engines do that as a side
// effect of later writes, so this is needed only if the data has shrunk and few writes follow, or if the
// store is about to close (docs/internals/reaping.md). A kept cache that has reached a limit asks for it too.
//
// Invariants: a compaction changes no object, so it may fail or be interrupted at any point. No timer runs
// unless the data has shrunk.

import { clearTimeout, setTimeout } from '../base/system/real-time.js'
import type { Millis } from '../base/units.js'
import { isObjectRow, rowBytes } from './row-keys.js'
import { type CommitLevel, type Store, untilDone, type Write } from './store.js'

/** Less garbage than this is never worth a compaction. */
export const garbageBytesMin = 1024 * 1024
const checkAfterMs: Millis = 1_000
/** A mass deletion is still in progress if it has grown by this factor since the last check. */
const inProgressFactor = 1.125
const retryMs: Millis = 10_000
const pollMs: Millis = 10

/** The engine's part of a compaction. */
export interface Compactor {
  /** An estimate of the space that deleted rows occupy. It survives restarts. */
  garbageBytes(): number
  /** `shrunkBytes` is the size of the deleted objects, less the objects that were written afterwards. */
  isDue(shrunkBytes: number, isClosing: boolean): Promise<boolean>
  /** Whether a compaction is worth its cost for this much garbage, however much is being written. */
  isWorthwhile(garbageBytes: number): Promise<boolean>
  /** Resolves to false if the disk has too little free space, or if the work was cut short. */
  compact(run: CompactionRun): Promise<boolean>
}

export interface CompactionRun {
  readonly isClosing: boolean
  /** True if the space is needed now, and `isWorthwhile` has agreed. */
  readonly isRequested?: boolean
  /** Whether there is time for a step that takes this long and cannot be cancelled. */
  mayContinue(stepMs?: Millis): boolean
  /** Commits a batch in order with the node's own batches. */
  commit(writes: readonly Write[], level: CommitLevel): Promise<void>
  pause(): Promise<void>
}

export interface CompactionPermit {
  /** False while the store is corrupt, under repair or unwritable. */
  isHealthy(): boolean
  /** Takes the lock that lets one store of a cluster compact at a time. */
  tryLock(): boolean
  unlock(): void
}

type Cause = 'background' | 'request' | 'close'

const pause = () => new Promise<void>((resolve) => setTimeout(resolve, pollMs))

export class Compaction {
  private permit: CompactionPermit | undefined
  private shrunkBytes = 0
  /** The garbage that `reclaim` has been told of since it last compacted. */
  private reportedBytes = 0
  private timer: NodeJS.Timeout | undefined
  private running: Promise<boolean> | undefined
  private isInBackground = false

  constructor(
    private readonly compactor: Compactor,
    private readonly store: Pick<Store, 'commit'> & { trimLog(): void },
  ) {}

  /** Allows background compactions. If `resumes` is true, the garbage of earlier runs can trigger one. */
  start(permit: CompactionPermit, resumes: boolean): void {
    this.permit = permit
    this.isInBackground = true
    if (resumes) this.shrunkBytes = this.compactor.garbageBytes()
    this.arm(checkAfterMs)
  }

  noteWritten(writes: readonly Write[]): void {
    let shrunk = 0
    for (const { row, value, replacedBytes = 0 } of writes) {
      if (!isObjectRow(row)) continue
      shrunk += replacedBytes - (value === undefined ? 0 : rowBytes(row, value.length))
    }
    this.shrunkBytes = Math.max(0, this.shrunkBytes + shrunk)
    if (shrunk > 0) this.arm(checkAfterMs)
  }

  private arm(delay: Millis): void {
    const { shrunkBytes } = this
    if (!this.isInBackground || this.timer !== undefined || shrunkBytes < garbageBytesMin) return
    this.timer = setTimeout(() => {
      this.timer = undefined
      if (this.running !== undefined || this.shrunkBytes > shrunkBytes * inProgressFactor)
        this.arm(checkAfterMs)
      else if (this.shrunkBytes >= garbageBytesMin) void this.run('background')
    }, delay)
  }

  /**
   * Returns the space of deleted or replaced rows without waiting for writes to pause. Garbage that is not
   * worth a compaction yet counts toward the next call. Resolves to false if the caller should try again.
   */
  async reclaim(garbageBytes: number): Promise<boolean> {
    while (this.running !== undefined) await this.running
    if (!this.isInBackground) return false
    this.reportedBytes += garbageBytes
    const isDone = await this.run('request')
    if (!isDone) this.reportedBytes -= garbageBytes
    return isDone
  }

  /** Compacts the store after its last batch, if that is due and fits in the time that is left. */
  async finish(timeLeft: () => Millis): Promise<void> {
    await this.stop()
    if (timeLeft() > 0) await this.run('close', timeLeft)
  }

  /** Ends background compactions. The store must stay open until this has resolved. */
  async stop(): Promise<void> {
    this.isInBackground = false
    clearTimeout(this.timer)
    await this.running
  }

  private run(
    cause: Cause,
    timeLeft: () => Millis = () => (this.isInBackground ? Number.POSITIVE_INFINITY : 0),
  ): Promise<boolean> {
    const ended = (isDone: boolean) => {
      this.running = undefined
      if (!isDone) this.arm(retryMs)
      return isDone
    }
    // After an error, the store fails its next commit with the same reason, and the node handles that.
    this.running = this.compactIfDue(cause, timeLeft).then(ended, () => ended(true))
    return this.running
  }

  /** Resolves to false if a compaction is still due. */
  private async compactIfDue(cause: Cause, timeLeft: () => Millis): Promise<boolean> {
    const { permit, compactor, store, shrunkBytes } = this
    if (permit === undefined) return true
    const [isClosing, isRequested] = [cause === 'close', cause === 'request']
    const isDue = isRequested
      ? compactor.isWorthwhile(this.reportedBytes)
      : compactor.isDue(shrunkBytes, isClosing)
    if (!(await isDue)) return true
    const mayContinue = (stepMs = 0) => timeLeft() > stepMs && permit.isHealthy()
    for (; ; await pause()) {
      if (!mayContinue()) return false
      if (permit.tryLock()) break
    }
    const commit: CompactionRun['commit'] = (writes, level) =>
      untilDone((done) => store.commit(writes, level, done))
    try {
      if (!(await compactor.compact({ isClosing, isRequested, mayContinue, commit, pause }))) return false
    } finally {
      permit.unlock()
    }
    this.shrunkBytes = Math.max(0, this.shrunkBytes - shrunkBytes)
    if (isRequested) this.reportedBytes = 0
    store.trimLog()
    return true
  }
}
