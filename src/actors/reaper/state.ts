// State of a reaper: the dead objects that it is about to have deleted, each at one of three stages, and how far it has searched.
// All of it may be lost at any time: the next round finds the objects again.

import type { Key, Millis, NodeId, Partition, RequestId } from '../../base/units.js'
import type { Address } from '../../protocol/address.js'
import type { NodeView } from '../../protocol/nodes.js'
import type { Ring } from '../../ring/ring.js'
import type { Stamp } from '../../versions/object.js'
import { takesWrites } from '../active-preference.js'
import type { PageWalk } from '../page-walk.js'

/**
 * voting: all nodes are asked what they hold. agreed: all replicas hold just this object, all other nodes nothing. no-hints: after
 * that, no node kept a hint.
 */
export type Stage = 'voting' | 'agreed' | 'no-hints'

export interface Candidate {
  readonly partition: Partition
  readonly key: Key
  readonly hash: number
  /** Signature of the dead object (merkle/tree.ts). */
  readonly high: number
  readonly low: number
  readonly stamp: Stamp
  /** The n that the object was written with. */
  readonly copies: number
  stage: Stage
  /** When this stage began. */
  since: Millis
  /** Nodes that have not voted yet. */
  readonly waiting: Set<NodeId>
}

/** One `check-hints` to all nodes. */
interface HintCheck {
  readonly request: RequestId
  readonly askedAt: Millis
  /** Nodes that have not answered yet. */
  readonly waiting: Set<NodeId>
}

export interface ReaperState {
  readonly self: Address<'reaper'>
  ring: Ring | undefined
  nodes: readonly (NodeView | undefined)[]
  /** Number, generation and liveness of each node, as one text to compare. */
  lives: string
  /** When `lives` or the ring changed last. Votes and hint checks from before do not count. */
  changedAt: Millis
  lastRequest: RequestId
  /** By the request of their votes. */
  readonly candidates: Map<RequestId, Candidate>
  /** The keys of all candidates. */
  readonly keys: Set<Key>
  hintCheck: HintCheck | undefined
  /** The earliest time of the next hint check. */
  hintCheckDue: Millis
  /** The rest of this round of the search. */
  walk: PageWalk
  /** This round has found an object that is dead or expires. */
  hasFoundMortal: boolean
  /** `turn.mortalWrites` when this round began. */
  mortalsBefore: number
  roundDue: Millis
  /** Wall clock minus monotonic clock. It changes when the wall clock is set. */
  clockOffset: Millis | undefined
  /** Nothing is deleted before this time, because the wall clock was set. */
  pausedUntil: Millis
  isArmed: boolean
  /** Number of objects that this reaper has had deleted. */
  reaped: number
}

export function dropAllCandidates(state: ReaperState): void {
  state.candidates.clear()
  state.keys.clear()
  state.hintCheck = undefined
}

/**
 * All members and all other nodes that the supervisor knows. Undefined while one of them does not take writes, because it may hold
 * an older version, and while the ring changes.
 */
export function nodesToAsk(state: ReaperState): readonly NodeId[] | undefined {
  const { ring, nodes } = state
  if (ring === undefined || ring.change !== undefined) return undefined
  const all = new Set(ring.nodes)
  for (const view of nodes) {
    if (view !== undefined) all.add(view.node)
  }
  for (const node of all) if (!takesWrites(state, node)) return undefined
  return [...all]
}
