// Detects nodes that do not answer this thread. Dynamo 4.8.3: failure detection is local and driven by traffic. A node that
// owes an answer for a while is probed; if it does not answer the probe either, it is suspected, and probed now and then until
// it answers. No other thread is told and membership does not change: a link may fail in one direction only.
//
// The host answers probes, not an actor, so a slow disk does not look like silence.

import type { Millis, NodeId } from '../../base/units.js'

/** From a request to the probe, and from the probe to suspicion. */
export const silenceMs: Millis = 250
/** The first pause between two probes is `silenceMs`; each is twice the last, up to this. */
export const probeMsMax: Millis = 2_000

/** Arrays by node number: `isAwaited` runs for every message. */
export class Suspicion {
  /** When the next probe is due, 0 for a node that owes no answer. */
  private readonly due: Millis[] = [0]
  private readonly probes: number[] = [0]
  private readonly suspects = new Set<NodeId>()

  isSuspected(node: NodeId): boolean {
    return this.suspects.has(node)
  }

  /** Of the suspected nodes, as text. */
  get names(): string {
    return [...this.suspects].map((node) => `node ${node}`).join(' and ')
  }

  /** True while the node owes an answer. */
  isAwaited(node: NodeId): boolean {
    return node < this.due.length && this.due[node] !== 0
  }

  /** The node was sent a request that it answers at once. */
  noteRequest(node: NodeId, now: Millis): void {
    while (this.due.length <= node) {
      this.due.push(0)
      this.probes.push(0)
    }
    if (this.due[node] === 0) this.due[node] = now + silenceMs
  }

  /** The node has answered, or need not any more. Returns true when it was suspected until now. */
  clear(node: NodeId): boolean {
    if (!this.isAwaited(node)) return false
    this.due[node] = 0
    this.probes[node] = 0
    return this.suspects.delete(node)
  }

  nextDue(): Millis | undefined {
    let next = 0
    for (const due of this.due) if (due > 0 && (next === 0 || due < next)) next = due
    return next === 0 ? undefined : next
  }

  /** Probes the nodes that are due. Returns true when one is newly suspected. */
  probeSilent(now: Millis, probe: (node: NodeId) => void): boolean {
    let isChanged = false
    for (let node = 0; node < this.due.length; node++) {
      const due = this.due[node] as Millis
      if (due === 0 || now < due) continue
      const probes = this.probes[node] as number
      if (probes > 0 && !this.suspects.has(node)) {
        this.suspects.add(node)
        isChanged = true
      }
      this.due[node] = now + Math.min(probeMsMax, silenceMs * 2 ** probes)
      this.probes[node] = probes + 1
      probe(node)
    }
    return isChanged
  }
}
