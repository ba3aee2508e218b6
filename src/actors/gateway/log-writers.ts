// Which replicas of a direct put write to their log before they answer: dw of them, chosen by the gateway (Dynamo 6.1 asks one
// of n). The same nodes serve many puts in a row. A busy log gathers the puts that arrive during an fsync, and the next fsync
// covers them all. Spread over the logs of all nodes the same puts need more batches, fsyncs and wake-ups
// (docs/internals/hot-path.md has the figures).
//
// Then the shift of the next node begins, so that logs grow alike. A shift ends early when the node has logged nothing for a while,
// so that new puts do not wait for a log that is stuck.

import type { Millis, NodeId } from '../../base/units.js'
import { threadsMax } from '../../core/protocol/address.js'
import type { Ring } from '../../core/ring/ring.js'

const putsPerShift = 1024
const silentMsMax = 10

export interface LogRotation {
  /** The node whose shift it is, 0 before the first put, and how many more puts it serves. */
  node: NodeId
  left: number
  /** When it last confirmed a put, or when its shift began. */
  answeredAt: Millis
}

export function startLogRotation(): LogRotation {
  return { node: 0, left: 0, answeredAt: 0 }
}

/** The dw primaries that log the next put, a bit for each slot. */
export function chooseLogWriters(
  writers: LogRotation,
  { nodes }: Ring,
  list: readonly NodeId[],
  n: number,
  dw: number,
  now: Millis,
): number {
  // None, or all.
  if (dw === 0 || dw === n) return (1 << dw) - 1
  if (--writers.left < 0 || now - writers.answeredAt > silentMsMax) {
    // A node that has left the ring has index -1: the first node follows it.
    writers.node = nodes[(nodes.indexOf(writers.node) + 1) % nodes.length] as NodeId
    writers.left = putsPerShift - 1
    writers.answeredAt = now
  }
  let chosen = 0
  for (let found = 0; found < dw; found++) {
    let best = -1
    for (let slot = 0; slot < n; slot++) {
      if (((chosen >>> slot) & 1) === 1) continue
      if (best < 0 || isNearer(list[slot] as NodeId, list[best] as NodeId, writers.node)) best = slot
    }
    chosen |= 1 << best
  }
  return chosen
}

export function logWriterAnswered(writers: LogRotation, node: NodeId, now: Millis): void {
  if (writers.node === node) writers.answeredAt = now
}

/** True when `node` comes before `other`, counting up from `from` and around. */
function isNearer(node: NodeId, other: NodeId, from: NodeId): boolean {
  return (node - from + threadsMax) % threadsMax < (other - from + threadsMax) % threadsMax
}
