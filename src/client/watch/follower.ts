// Keeps the nodes informed of this client's watches and subscriptions (core/protocol/watch.ts). It sends them
// when they change and when a node restarts, and resends them until each node has acknowledged them.
//
// Invariant: `whenConfirmed` resolves once every running node is reporting everything that the client
// follows. Events in flight are lost when a node dies, so `missed` is called then, and again when the node's
// next incarnation starts reporting.

import { abilities } from '../../base/previous-release.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { NodeState, NodesChanged, NodeView } from '../../core/protocol/nodes.js'
import type { Follow, SubscriberCount } from '../../core/protocol/watch.js'
import type { Timing } from './event-clock.js'

const repeatAfterMs: Millis = 1_000

interface FollowedNode {
  readonly generation: number
  /** The number of the last `follow` message that the node has acknowledged. */
  acknowledged: number
  sentAt: Millis
  /** True if an earlier incarnation of the node has reported to this client. */
  readonly hasRestarted: boolean
}

interface Subscriptions {
  watched(): Follow['watched']
  subscribers(): readonly SubscriberCount[]
}

const running: readonly NodeState[] = ['up', 'slow', 'suspected', 'full']

/** True if a node crashed and may restart. A node that stops gracefully has already reported everything. */
function hasCrashed({ state, generation }: NodeView): boolean {
  return state === 'down' || state === 'failed' || (state === 'starting' && generation > 1)
}

export class Follower {
  private readonly followed = new Map<NodeId, FollowedNode>()
  /** The nodes that have died since the client started following. */
  private readonly ended = new Set<NodeId>()
  /** Undefined until this thread has received the node states. */
  private nodes: readonly NodeView[] | undefined
  private number = 0
  private isActive = false
  private endRepeating = () => {}
  private waiting: { readonly number: number; readonly resolve: () => void }[] = []

  constructor(
    private readonly subscriptions: Subscriptions,
    private readonly send: (node: NodeId, message: Follow) => void,
    private readonly missed: () => void,
    private readonly timing: Timing,
  ) {}

  /** The running nodes, in ascending order. */
  get runningNodes(): readonly NodeId[] {
    const nodes = this.nodes ?? []
    return nodes.flatMap(({ node, state }) => (running.includes(state) ? node : [])).sort((a, b) => a - b)
  }

  nodesChanged({ nodes }: NodesChanged): void {
    this.nodes = nodes
    if (!this.isActive) return
    for (const node of this.followed.keys())
      if (!nodes.some((view) => view.node === node)) this.followed.delete(node)
    let hasMissed = false
    for (const view of nodes) {
      const known = this.followed.get(view.node)
      const isRunning = running.includes(view.state)
      if (known !== undefined && (!isRunning || known.generation !== view.generation)) {
        this.followed.delete(view.node)
        if (view.state !== 'draining') {
          this.ended.add(view.node)
          hasMissed = true
        }
      }
      this.observe(view)
    }
    if (hasMissed) this.missed()
    this.resolveWaiting()
  }

  private observe(view: NodeView): void {
    const { node, state, generation } = view
    if (hasCrashed(view)) this.ended.add(node)
    if (running.includes(state) && !this.followed.has(node)) this.startFollowing(node, generation)
  }

  private startFollowing(node: NodeId, generation: number): void {
    const hasRestarted = this.ended.delete(node)
    this.followed.set(node, { generation, acknowledged: 0, sentAt: this.timing.now(), hasRestarted })
    this.send(node, this.message(true, this.subscriptions.subscribers()))
  }

  private message(isWhole: boolean, subscribers: readonly SubscriberCount[]): Follow {
    return {
      type: 'follow',
      number: this.number,
      isWhole,
      watched: this.subscriptions.watched(),
      subscribers,
      ...abilities.follow,
    }
  }

  /** Called after the client's watches or subscriptions change. `subscribers` are the counts that differ. */
  changed(subscribers: readonly SubscriberCount[]): void {
    this.number++
    const isNeeded = this.subscriptions.watched().length + this.subscriptions.subscribers().length > 0
    if (isNeeded && !this.isActive) {
      this.isActive = true
      this.endRepeating = this.timing.every(repeatAfterMs, () => this.repeat())
      for (const view of this.nodes ?? []) this.observe(view)
      return
    }
    const message = this.message(false, subscribers)
    for (const [node, followed] of this.followed) {
      followed.sentAt = this.timing.now()
      this.send(node, message)
    }
    if (!isNeeded) this.stop()
  }

  private repeat(): void {
    const at = this.timing.now()
    for (const [node, followed] of this.followed) {
      if (followed.acknowledged >= this.number || at - followed.sentAt < repeatAfterMs) continue
      followed.sentAt = at
      this.send(node, this.message(true, this.subscriptions.subscribers()))
    }
  }

  /** Handles a node's acknowledgement. */
  following(node: NodeId, number: number): void {
    const followed = this.followed.get(node)
    if (followed === undefined) return
    const isFirst = followed.acknowledged === 0
    followed.acknowledged = Math.max(followed.acknowledged, number)
    if (isFirst && followed.hasRestarted) this.missed()
    this.resolveWaiting()
  }

  /** Resolves when all running nodes have acknowledged the client's current watches and subscriptions. */
  whenConfirmed(): Promise<void> {
    const { number } = this
    return new Promise((resolve) => {
      this.waiting.push({ number, resolve })
      this.resolveWaiting()
    })
  }

  private resolveWaiting(): void {
    if (this.waiting.length === 0 || (this.isActive && this.followed.size === 0)) return
    let least = this.number
    for (const { acknowledged } of this.followed.values()) least = Math.min(least, acknowledged)
    const open = this.waiting
    this.waiting = open.filter(({ number }) => number > least)
    for (const { number, resolve } of open) if (number <= least) resolve()
  }

  /** Stops following, and discards the state of all nodes. */
  stop(): void {
    this.isActive = false
    this.endRepeating()
    this.followed.clear()
    this.ended.clear()
    this.resolveWaiting()
  }
}
