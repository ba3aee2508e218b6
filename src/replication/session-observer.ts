// The interface through which the decider of exact buckets (owner/home/exact/) follows the session with the
// home, and adds its own state to the heartbeats and the checkpoint.

import type { Millis } from '../base/units.js'
import type { HomeNews, Revision } from './home.js'

export interface HandshakeResult {
  readonly revision: Revision
  /** The time of the heartbeat on the home's clock. */
  readonly at: Millis
  readonly isRolledBack: boolean
  /**
   * True if this host once reported a later position to the home than its checkpoint now has, which means
   * that the data directory was restored from a backup.
   */
  readonly isOldDirectory: boolean
  /** True if the heartbeat has replaced one from another directory with this host's name. */
  readonly hasPredecessor: boolean
}

/** A condition under which calls that depend on the home wait or fail. */
export interface HomePause {
  /** The cause. The guide to several hosts lists the calls that each cause affects. */
  readonly reason:
    | 'unreachable'
    | 'full'
    | 'catching-up'
    | 'lost-entries'
    | 'refill'
    | 'seeding'
    | 'lost-leases'
    | 'clock-skew'
    | 'bucket-mismatch'
  /** The affected bucket, if there is only one. */
  readonly bucket?: string
  /** A description, which names any host that this one is waiting for. */
  readonly message: string
}

export interface SessionObserver {
  /** The state to send with a heartbeat, or undefined if there is nothing to announce. */
  readonly announcement: object | undefined
  /** The state to store in the checkpoint. */
  readonly checkpoint: object | undefined
  /** Lists the pauses that are in effect. */
  pauses(): HomePause[]
  /** Lists the exact buckets that have a home. */
  exactBuckets(): string[]
  /** Called when the directory joins its first home, or a different one. */
  homeChanged(): void
  /**
   * Called before a handshake replaces an unexpected heartbeat, such as one from another directory. Returns
   * true if its sender had found the home incomplete.
   */
  replacing(heartbeat: string, revision: Revision): boolean
  /** Called after a handshake, before the session acts on it. */
  handshaken(result: HandshakeResult): void
  /** Called for everything that the session's watch delivers, in order. */
  delivered(news: HomeNews): void
  /** Called when a heartbeat is due. The observer sends it, so that it cannot overlap the observer's own. */
  heartbeatDue(): void
}
