// Limits the concurrent writes of one `getOrSetMany`. While the nodes keep up, the batch writes a window at a
// time. If a node hangs or the tier is slow, the call returns, and the writes continue in the background.
//
// Invariant: at most `lanesMax` values of a batch are being stored at a time.

import type { Millis } from '../../../base/units.js'
import { within } from '../../../runtime/threads/within.js'

/** The longest time that calls wait for the loaded value to be stored. */
export const storeWaitMsMax: Millis = 200
/** Even if every write times out, this many lanes keep within the allowance of the batch's leases. */
export const lanesMax = 10_000

/** Stores a value, and never rejects. It may call `written` once only the tier is left to wait for. */
type StoreValue = (written: () => void) => Promise<void>

export class BatchStores {
  /** The last write of each lane. The writes of a lane run one at a time. */
  private readonly lanes: Promise<void>[] = []
  private added = 0
  private unwritten = 0
  /** It stays resolved after a timeout, until the nodes have caught up. */
  private wait: Promise<unknown> | undefined
  private onCaughtUp: (() => void) | undefined

  /** Resolves when `store` has ended. */
  add(store: StoreValue): Promise<void> {
    let isWritten = false
    const written = () => {
      if (isWritten) return
      isWritten = true
      if (--this.unwritten > 0) return
      this.wait = undefined
      this.onCaughtUp?.()
    }
    this.unwritten++
    const start = () => store(written).then(written)
    const lane = this.added++ % lanesMax
    const stored = this.lanes[lane]?.then(start) ?? start()
    this.lanes[lane] = stored
    return stored
  }

  /** Waits for the nodes to acknowledge all writes, but for at most `storeWaitMsMax` in one backlog. */
  async whenWritten(): Promise<void> {
    if (this.unwritten === 0) return
    this.wait ??= within(
      new Promise<void>((resolve) => {
        this.onCaughtUp = resolve
      }),
      { ms: storeWaitMsMax },
    )
    await this.wait
  }
}
