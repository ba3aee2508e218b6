// The ring and the node states as one thread knows them. The view broadcasts each change to the thread's
// actors, marks the nodes that the thread suspects, and records in which order nodes were last unhealthy.

import { assert } from '../base/assert.js'
import type { NodeId } from '../base/units.js'
import { singleAddress } from '../core/protocol/address.js'
import type { Broadcast, Envelope } from '../core/protocol/envelope.js'
import type { NodesChanged } from '../core/protocol/nodes.js'
import type { Ring } from '../core/ring/ring.js'
import type { Router } from './router.js'

export class ClusterView {
  ring: Ring | undefined
  /** The node states that the supervisor last announced. */
  announced: NodesChanged | undefined
  /** The epoch of the first ring if a change was then in progress, and otherwise 0. */
  bornInChange = 0
  private readonly lastFaults = new Map<NodeId, number>()
  private faults = 0

  constructor(
    private readonly thread: NodeId,
    private readonly router: Router,
    private readonly broadcast: (news: Envelope<Broadcast>) => void,
  ) {}

  get knownRing(): Ring {
    assert(this.ring !== undefined, 'work starts only when the ring is known')
    return this.ring
  }

  get ringEpoch(): number {
    return this.ring?.epoch ?? 0
  }

  /** The node states as this thread's actors see them. */
  get seen(): NodesChanged | undefined {
    return this.announced && this.withSuspicions(this.announced)
  }

  isOutdated(news: Broadcast): boolean {
    return news.type === 'ring-changed'
      ? this.ring !== undefined && news.ring.epoch <= this.ring.epoch
      : this.announced !== undefined && news.version < this.announced.version
  }

  /** Adopts and broadcasts a change, which must not be outdated. */
  apply(news: Envelope<Broadcast>): void {
    const { message } = news
    if (message.type === 'ring-changed') {
      if (this.ring === undefined && message.ring.change !== undefined) this.bornInChange = message.ring.epoch
      this.ring = message.ring
      return this.broadcast(news)
    }
    for (const view of message.nodes) {
      // A new incarnation will not respond to old requests, and a node that is down is not probed.
      const known = this.announced?.nodes.find(({ node }) => node === view.node)
      const isSame = known?.generation === view.generation
      if (!isSame || (view.state !== 'up' && view.state !== 'slow')) this.router.suspicion.clear(view.node)
      else if (known.state === 'slow' && view.state === 'up')
        this.router.suspicion.noteResumed(view.node, this.router.clock.now)
    }
    this.announced = message
    this.broadcast({ ...news, message: this.withSuspicions(message) })
  }

  /** Probes unresponsive nodes, and notifies the actors when a suspicion starts or ends. */
  checkSuspicions(): void {
    const message = this.router.probeSilent() ? this.seen : undefined
    if (message === undefined) return
    const self = singleAddress('host', this.thread)
    this.broadcast({ to: self, from: self, request: 0, deadline: 0, message })
  }

  /** Returns the supervisor's node states, with this thread's suspicions and the faults that it has seen. */
  private withSuspicions(message: NodesChanged): NodesChanged {
    const { suspicion } = this.router
    this.faults++
    const nodes = message.nodes.map((view) => {
      let { state } = view
      if (state === 'up' && suspicion.isSuspected(view.node))
        state = suspicion.isExcused(view.node) ? 'slow' : 'suspected'
      if (state !== 'up' && state !== 'starting') this.lastFaults.set(view.node, this.faults)
      const lastFault = this.lastFaults.get(view.node)
      return lastFault === undefined ? view : { ...view, state, lastFault }
    })
    return { ...message, nodes }
  }
}
