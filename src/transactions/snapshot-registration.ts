// One entry in the snapshot table, which the readers of a thread share where they can (see snapshots.ts).
//
// Invariant: a reader joins a registration only before it takes effect, or while its bucket has stayed quiet.
// The snapshot therefore includes everything that was committed before the reader's call.

import { RingspunError } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import { type OpenSnapshot, scopeOf } from './activity.js'
import type { ExactKeys } from './exact-keys.js'
import { currentView, isQuiet, type View } from './view.js'

/** A reader that makes no progress for this long loses its snapshot, in case it has been abandoned. */
const idleMsMax: Millis = 600_000
/**
 * Transactions save images for every open snapshot of their buckets. A registration therefore waits until the
 * thread's previous one is closed or has reached this age, and collects more readers in the meantime.
 */
const spacingMs: Millis = 100

export class Registration {
  readonly registered: Promise<void>
  /** The views of the buckets from just before the registration. */
  private readonly views = new Map<string, View>()
  private entry: OpenSnapshot | undefined
  private readers = 0
  private sealedAt: Millis | undefined
  private usedAt: Millis
  private isClosed = false
  private stopTimer = () => {}
  private wakeNext = () => {}

  constructor(
    private readonly keys: ExactKeys,

    /** Undefined stands for all buckets. */
    private readonly bucket: string | undefined,
    previous: Registration | undefined,
    waitMsMax: Millis,
  ) {
    this.usedAt = keys.ports.now()
    this.registered = this.register(previous?.closedOrOld(waitMsMax))
  }

  /** Whether a reader that has just refreshed the tables can join. */
  admits(): boolean {
    const { bucket, isClosed, sealedAt } = this
    return !isClosed && (sealedAt === undefined || (bucket !== undefined && isQuiet(this.viewOf(bucket))))
  }

  private async register(ticket: Promise<void> | undefined): Promise<void> {
    const { ports } = this.keys
    const { activity } = ports
    const { bucket } = this
    await ticket
    this.sealedAt = ports.now()
    // A later view could be quiet again after a transaction that has already found the snapshot.
    for (const name of bucket === undefined ? activity.tables.names() : [bucket])
      this.views.set(name, currentView(activity, name))
    this.entry = await activity.register({ id: ports.newId(), scope: scopeOf(bucket) })
    this.closeWhenIdle()
  }

  private closedOrOld(waitMsMax: Millis): Promise<void> | undefined {
    const { ports } = this.keys
    const waitMs = Math.min(waitMsMax, (this.sealedAt ?? 0) + spacingMs - ports.now())
    if (this.isClosed || waitMs <= 0) return undefined
    return new Promise((resolve) => {
      const cancel = ports.after(waitMs, resolve)
      this.wakeNext = () => {
        cancel()
        resolve()
      }
    })
  }

  /** While this view is quiet, the bucket's current objects are those of the snapshot. */
  viewOf(bucket: string): View {
    return this.views.get(bucket) ?? currentView(this.keys.ports.activity, bucket, 0)
  }

  /** Returns the IDs of the images. Throws if the snapshot is lost, because they may then be incomplete. */
  async ids(deadline: Millis): Promise<readonly string[]> {
    const { keys } = this
    await keys.retry(deadline, async () => this.isClosed || keys.ports.activity.checkResumed())
    const ids = this.entry?.ids ?? []
    if (ids.length === 0 || this.isClosed) throw lostSnapshot('it was paused for too long')
    return ids
  }

  join(): void {
    this.readers++
    this.keepAlive()
  }

  keepAlive(): void {
    this.usedAt = this.keys.ports.now()
  }

  private closeWhenIdle(): void {
    const { ports } = this.keys
    const leftMs = this.usedAt + idleMsMax - ports.now()
    if (leftMs < 1) this.close()
    else this.stopTimer = ports.after(leftMs, () => this.closeWhenIdle())
  }

  /** Call this only after `registered` has settled. */
  leave(): void {
    if (--this.readers === 0) this.close()
  }

  private close(): void {
    this.isClosed = true
    this.stopTimer()
    this.wakeNext()
    if (this.entry !== undefined) this.keys.ports.activity.unregister(this.entry)
  }
}

export function lostSnapshot(reason: string): RingspunError {
  return new RingspunError('expired', `the read has lost its snapshot, because ${reason}: start it again`)
}
