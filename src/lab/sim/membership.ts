// The claimant's thread in the simulated world. Its counterpart on real threads is
// owner/operator/membership.ts. It learns of membership changes through gossip, starts new nodes, and
// requests ring changes, one at a time.

import { gossipDefaults } from '../../actors/gossip/gossip.js'
import type { Millis, NodeId } from '../../base/units.js'
import { nextOwners } from '../../core/membership/fold.js'
import { appendChange, emptyHistory, type History, mergeHistories } from '../../core/membership/history.js'
import { supervisorThread } from '../../core/protocol/address.js'
import { rebalance } from '../../core/ring/planning/rebalance.js'
import { type Ring, ringFromJson, ringToJson } from '../../core/ring/ring.js'
import type { ClientPorts } from '../../runtime/ports.js'

interface MembersWorld {
  readonly ring: Ring
  readonly replicaCount: number
  readonly gossipEveryMs: Millis
  readonly nodes: ReadonlyMap<NodeId, unknown>
  wall(): Millis
  begin(node: NodeId): void
  change(owners: Uint16Array): void
  schedule(delay: Millis, run: () => void): void
}

/** The time from starting a node to its first request. */
const beginMs: Millis = 20

export class SimMembership {
  history: History
  /** The contents of ring.json in the cluster's directory. */
  ringFile = ''
  private settled: History
  private readonly founding: History
  private readonly seeds: readonly NodeId[]

  constructor(
    private readonly world: MembersWorld,
    nodes: readonly NodeId[],
  ) {
    this.keepRing(world.ring)
    this.seeds = nodes.slice(0, 3)
    const joins = nodes.map((node) => ({ kind: 'join', node, weight: 1, host: '', zone: '' }) as const)
    this.founding = appendChange(emptyHistory, nodes[0] as NodeId, world.wall(), joins)
    this.history = this.founding
    this.settled = this.founding
  }

  /** Returns the options for a thread's gossip actor. */
  gossip(thread: NodeId, kept: History = emptyHistory): Pick<ClientPorts, 'gossip' | 'membershipReceived'> {
    const everyMs = this.world.gossipEveryMs
    const history = mergeHistories(this.founding, kept)
    if (thread !== supervisorThread) {
      return {
        gossip: { ...gossipDefaults, everyMs, history, seeds: this.seeds, observers: [supervisorThread] },
      }
    }
    const gossip = { ...gossipDefaults, everyMs, history, seeds: [], fanout: 0 }
    return { gossip, membershipReceived: (history) => this.received(history) }
  }

  /** Writes ring.json. */
  keepRing(ring: Ring): void {
    this.ringFile = JSON.stringify(ringToJson(ring))
  }

  /** Reads ring.json, as a new process does. */
  readRing(): Ring {
    return ringFromJson(JSON.parse(this.ringFile))
  }

  private received(history: History): void {
    this.history = mergeHistories(this.history, history)
    this.world.schedule(0, () => this.act())
  }

  /** Starts the next ring change that the history requires, unless one is in progress. */
  act(): void {
    const { world, history, settled } = this
    if (world.gossipEveryMs === 0 || world.ring.change !== undefined || history === settled) return
    const owners = nextOwners({ history: settled, ring: world.ring }, history, rebalance, world.replicaCount)
    if (owners === undefined) {
      this.settled = history
      return
    }
    const fresh = [...new Set(owners)].filter((node) => !world.nodes.has(node))
    if (fresh.length > 0) {
      for (const node of fresh) world.begin(node)
      return world.schedule(beginMs, () => this.act())
    }
    this.settled = history
    world.change(owners)
  }
}
