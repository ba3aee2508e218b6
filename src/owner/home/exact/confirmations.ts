// Confirms the host's view of the home with a heartbeat, which all waiting calls share.
//
// The home accepts a heartbeat only in place of the host's previous one, which proves that it has not been
// rolled back. A deposed leader can answer a get, but it cannot commit a heartbeat. Once the watch has
// delivered that heartbeat, the host has therefore received every write that was acknowledged before it.
//
// There is one exception: a watch skips an entry that has been replaced, and the replacement may come after
// the heartbeat. A confirmation thus counts as `current` only if no revision was skipped while it ran.

import type { Millis } from '../../../base/units.js'
import type { Revision } from '../../../replication/home.js'
import type { AllParts } from '../../../replication/replicator.js'
import { heartbeatEveryMs } from '../../../replication/session.js'

/**
 * - failed: the home did not accept the heartbeat.
 * - lagging, skipped: the home has not been rolled back, but the watch is late or has skipped a revision.
 * - current: in addition, the host has received every write that was acknowledged before the call.
 */
export type Confirmation = 'failed' | 'lagging' | 'skipped' | 'current'

const deliveryMsMax: Millis = 250
const recentMs: Millis = 2 * heartbeatEveryMs
const never = Number.NEGATIVE_INFINITY

export class Confirmations {
  /** The revision of the last accepted heartbeat. */
  revision: Revision = 0
  /** How long the home takes to accept a heartbeat. It rises at once, and falls slowly. */
  roundTripMs: Millis = 0
  private sentAt: Millis = never
  private running: Promise<unknown> = Promise.resolve()
  private next: Promise<Confirmation> | undefined
  private position: Revision = 0
  private skips = 0
  private awaited: { readonly revision: Revision; readonly end: () => void } | undefined

  constructor(private readonly parts: Pick<AllParts, 'clock' | 'session'>) {}

  /** Whether the home has accepted a heartbeat lately, and nothing has failed since. */
  get isRecent(): boolean {
    return this.parts.clock.now() - this.sentAt < recentMs
  }

  /** Makes the next write wait for a heartbeat. */
  doubt(): void {
    this.sentAt = never
  }

  /** Called for a new session, which must not wait for a heartbeat of the previous one. */
  restart(): void {
    this.doubt()
    this.position = 0
    this.skips++
    this.running = Promise.resolve()
    this.next = undefined
  }

  delivered(revision: Revision): void {
    if (revision !== this.position + 1) this.skips++
    this.position = revision
    if (this.awaited !== undefined && revision >= this.awaited.revision) this.awaited.end()
  }

  /** Resolves with the result of a heartbeat that is sent after this call. Never rejects. */
  confirm(): Promise<Confirmation> {
    if (this.next !== undefined) return this.next
    const next: Promise<Confirmation> = this.running.then(() => {
      if (this.next !== next) return 'failed'
      this.next = undefined
      return this.send()
    })
    this.next = next
    this.running = next
    return next
  }

  private async send(): Promise<Confirmation> {
    const { clock, session } = this.parts
    const { skips } = this
    const sentAt = clock.now()
    const revision = session.isSteady ? await session.beat() : undefined
    if (revision === undefined) {
      this.doubt()
      return 'failed'
    }
    this.sentAt = sentAt
    this.revision = revision
    this.roundTripMs = Math.max(clock.now() - sentAt, 0.8 * this.roundTripMs)
    if (this.position < revision && session.phase === 'caught-up') await this.untilDelivered(revision)
    if (this.position < revision) return 'lagging'
    return skips === this.skips ? 'current' : 'skipped'
  }

  private untilDelivered(revision: Revision): Promise<void> {
    return new Promise((resolve) => {
      const end = () => {
        cancelTimer()
        if (this.awaited?.end === end) this.awaited = undefined
        resolve()
      }
      const cancelTimer = this.parts.clock.after(deliveryMsMax, end)
      this.awaited = { revision, end }
    })
  }
}
