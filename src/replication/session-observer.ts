// The interface through which the decider of exact buckets (client/home/exact/) follows the session with the
// home, and adds its own state to the heartbeats and the checkpoint. Earlier releases ignore that state.

import type { Millis } from '../base/units.js'
import type { HomeNews, Revision } from './home.js'

export interface SessionObserver {
  /** The state to send with a heartbeat, or undefined if there is nothing to announce. */
  readonly announcement: object | undefined
  /** The state to store in the checkpoint. */
  readonly checkpoint: object | undefined
  /** Called after a handshake whose heartbeat had this revision and time, before the session acts on it. */
  handshaken(revision: Revision, at: Millis, isRolledBack: boolean): void
  /** Called for everything that the session's watch delivers, in order. */
  delivered(news: HomeNews): void
  /** Called when a heartbeat is due. The observer sends it, so that it cannot overlap the observer's own. */
  heartbeatDue(): void
}
