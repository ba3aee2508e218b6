// Measures how long each node has gone without a heartbeat while the watching thread was running. If a check
// comes late, the whole process may have been paused, and the nodes had no chance to send a heartbeat.
//
// Invariant: every check adds to the silence of a hung node, so even a busy watching thread detects it.

import type { Millis, NodeId } from '../../base/units.js'

/** A check is late if it comes this long after it was due. */
const lateMs: Millis = 100
/** The time before a late check counts as this much: half of the silence that makes a node slow. */
const lateIntervalMs: Millis = 150

export class SilenceMeter {
  private readonly nodes = new Map<NodeId, { lastBeat: Millis; silentMs: Millis }>()
  private checkedAt: Millis = 0
  private dueAt: Millis = 0
  /** The part of the time between the last two checks that counts. */
  private intervalMs: Millis = 0

  /** Starts a check of all nodes. The next one is due after `everyMs`. */
  startCheck(at: Millis, everyMs: Millis): void {
    this.intervalMs = at > this.dueAt + lateMs ? lateIntervalMs : at - this.checkedAt
    this.checkedAt = at
    this.dueAt = at + everyMs
  }

  /** Returns the node's silence. Call it once for each node and check. */
  measure(node: NodeId, lastBeat: Millis): Millis {
    const known = this.nodes.get(node)
    const earlierMs = known?.lastBeat === lastBeat ? known.silentMs : 0
    const silentMs = Math.min(this.checkedAt - lastBeat, earlierMs + this.intervalMs)
    this.nodes.set(node, { lastBeat, silentMs })
    return silentMs
  }
}
