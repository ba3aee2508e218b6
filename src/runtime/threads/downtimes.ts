// Delays the restart of nodes that fault injection keeps down.
//
// Invariant: a downtime delays a restart, but never causes one. Only the supervisor decides to restart.

import type { Millis, NodeId } from '../../base/units.js'
import { backgroundClock } from './clock.js'

interface Downtime {
  readonly cancelTimer: () => void
  /** The restart that waits for the end of the downtime. */
  restart: (() => void) | undefined
}

export class Downtimes {
  private readonly current = new Map<NodeId, Downtime>()

  /** Keeps the node down for `ms` from now, which replaces the rest of an earlier downtime. */
  start(node: NodeId, ms: Millis): void {
    const earlier = this.current.get(node)
    earlier?.cancelTimer()
    const cancelTimer = backgroundClock.after(ms, () => this.end(node))
    this.current.set(node, { cancelTimer, restart: earlier?.restart })
  }

  /** Returns whether the node has to stay down. If so, `restart` is called when its downtime ends. */
  defer(node: NodeId, restart: () => void): boolean {
    const downtime = this.current.get(node)
    if (downtime !== undefined) downtime.restart = restart
    return downtime !== undefined
  }

  /** Ends a downtime without a restart, because the node has left the cluster. */
  cancel(node: NodeId): void {
    this.current.get(node)?.cancelTimer()
    this.current.delete(node)
  }

  endAll(): void {
    for (const node of [...this.current.keys()]) this.end(node)
  }

  private end(node: NodeId): void {
    const restart = this.current.get(node)?.restart
    this.cancel(node)
    restart?.()
  }
}
