// The failure detector, which finds nodes that do not respond to this thread. As in Dynamo 4.8.3, detection
// is local and driven by traffic. A node whose response is overdue is probed. If it ignores the probe too, it
// is suspected, and is probed periodically until it responds. No other thread is notified and the membership
// does not change, because a link may fail in one direction only.
//
// Probes are handled by the dispatcher rather than an actor, so a slow disk is not mistaken for an
// unresponsive node.

import type { Millis, NodeId } from '../../base/units.js'

/** The delay from a request to the probe. */
export const silenceMs: Millis = 100
/** The delay from the probe to suspicion. The supervisor reports a paused node as slow before that. */
export const probeMs: Millis = 400
/** The maximum interval between probes. The interval starts at `probeMs` and doubles from the third probe. */
export const probeMsMax: Millis = 2_000

/** The state is kept in arrays indexed by node ID, because `isAwaited` runs for every message. */
export class Suspicion {
  /** When the next probe is due, or 0 if no response from the node is outstanding. */
  private readonly due: Millis[] = [0]
  private readonly probes: number[] = [0]
  private readonly suspects = new Set<NodeId>()
  /** The suspects whose silence a pause may explain, until they have ignored another probe. */
  private readonly excused = new Set<NodeId>()

  isSuspected(node: NodeId): boolean {
    return this.suspects.has(node)
  }

  isExcused(node: NodeId): boolean {
    return this.excused.has(node)
  }

  /** The names of the suspected nodes, for log messages. */
  get names(): string {
    return [...this.suspects].map((node) => `node ${node}`).join(' and ')
  }

  /** Whether a response from the node is outstanding. */
  isAwaited(node: NodeId): boolean {
    return node < this.due.length && this.due[node] !== 0
  }

  /** Records that the node was sent a request to which it should respond immediately. */
  noteRequest(node: NodeId, now: Millis): void {
    while (this.due.length <= node) {
      this.due.push(0)
      this.probes.push(0)
    }
    if (this.due[node] === 0) this.due[node] = now + silenceMs
  }

  /** Records that the node has responded or no longer needs to. Returns true if it had been suspected. */
  clear(node: NodeId): boolean {
    if (!this.isAwaited(node)) return false
    this.due[node] = 0
    this.probes[node] = 0
    this.excused.delete(node)
    return this.suspects.delete(node)
  }

  /** If a node that has resumed still owes a response, only a new probe shows whether it is reachable. */
  noteResumed(node: NodeId, now: Millis): void {
    if (!this.isAwaited(node)) return
    this.due[node] = now
    this.probes[node] = 0
    this.suspects.add(node)
    this.excused.add(node)
  }

  nextDue(): Millis | undefined {
    let next = 0
    for (const due of this.due) if (due > 0 && (next === 0 || due < next)) next = due
    return next === 0 ? undefined : next
  }

  /** Probes the nodes that are due. Returns true if any of them has become suspected. */
  probeSilent(now: Millis, probe: (node: NodeId) => void): boolean {
    let isChanged = false
    for (let node = 0; node < this.due.length; node++) {
      const due = this.due[node] as Millis
      if (due === 0 || now < due) continue
      const probes = this.probes[node] as number
      if (probes > 0 && (!this.suspects.has(node) || this.excused.delete(node))) {
        this.suspects.add(node)
        isChanged = true
      }
      this.due[node] = now + Math.min(probeMsMax, probeMs * 2 ** Math.max(0, probes - 1))
      this.probes[node] = probes + 1
      probe(node)
    }
    return isChanged
  }
}
