// A cluster of only gossip actors. It has a virtual clock, a network that delays and loses messages and cuts
// links, and stub dispatchers that persist histories. All randomness comes from one seed, and every envelope
// between nodes is encoded and decoded.

import type { Turn } from '../../dist/actors/actor.js'
import {
  type GossipOptions,
  type GossipState,
  gossipActor,
  gossipDefaults,
} from '../../dist/actors/gossip/gossip.js'
import { Writer } from '../../dist/base/bytes.js'
import { Heap } from '../../dist/base/heap.js'
import { type Random, seededRandom } from '../../dist/base/random.js'
import type { MemberChange } from '../../dist/core/membership/change.js'
import { emptyHistory, type History, membersOf } from '../../dist/core/membership/history.js'
import { type Address, singleAddress } from '../../dist/core/protocol/address.js'
import { decodeEnvelope, encodeEnvelope } from '../../dist/core/protocol/codec.js'
import type { Envelope, GossipMessage, Message } from '../../dist/core/protocol/envelope.js'

export interface GossipClusterOptions {
  readonly seed: number
  readonly nodes: readonly number[]
  /** The history that a node has persisted when it starts. By default, it is empty. */
  readonly history?: (node: number) => History
  readonly gossip?: Partial<GossipOptions>
  /** The probability that an envelope between nodes is lost. */
  readonly loss?: number
  /** How far the wall clock of a node is ahead. */
  readonly aheadMs?: (node: number) => number
}

interface Event {
  readonly at: number
  readonly order: number
  readonly run: () => void
}

interface Node {
  readonly actor: ReturnType<typeof gossipActor>
  readonly turn: Turn
  state: GossipState
}

/** Mean virtual time between two rounds of a node. */
export const everyMs = gossipDefaults.everyMs

export class GossipCluster {
  now = 0
  /** False for a link that is cut. */
  reaches: (from: number, to: number) => boolean = () => true
  /** The histories that the nodes have persisted, in order. */
  readonly news: { readonly node: number; readonly at: number; readonly history: History }[] = []
  readonly answers = new Map<number, Message>()
  /** All envelopes that have arrived at another node. */
  readonly arrived: Envelope[] = []
  readonly bytes = { gossip: 0, 'gossip-history': 0 }
  private readonly options: GossipClusterOptions
  private readonly nodes = new Map<number, Node>()
  private readonly events = new Heap<Event>((a, b) => a.at < b.at || (a.at === b.at && a.order < b.order))
  private readonly network: Random
  private readonly writer = new Writer()
  private order = 0
  private requests = 0

  constructor(options: GossipClusterOptions) {
    this.options = options
    this.network = seededRandom(options.seed, 1)
    for (const node of options.nodes) this.begin(node, options.history?.(node))
  }

  /** Starts an incarnation of the node, with its persisted history. */
  begin(node: number, history: History = emptyHistory): void {
    const actor = gossipActor({ ...gossipDefaults, seeds: [1], ...this.options.gossip, history })
    const turn = this.turn(node)
    this.nodes.set(node, { actor, turn, state: actor.start(singleAddress('gossip', node), turn) })
  }

  private turn(node: number): Turn {
    const self = singleAddress('gossip', node)
    const random = seededRandom(this.options.seed, 10 + node)
    const cluster = this
    return {
      get now() {
        return cluster.now
      },
      get wall() {
        return 1_700_000_000_000 + cluster.now + (cluster.options.aheadMs?.(node) ?? 0)
      },
      random,
      send: (to: Address, message: Message, request = 0) =>
        cluster.send({ to, from: self, request, deadline: 0, message }),
      after: (delay: number, to: Address, message: Message) =>
        cluster.schedule(delay, () => cluster.deliver({ to, from: self, request: 0, deadline: 0, message })),
    } as unknown as Turn
  }

  private schedule(delay: number, run: () => void): void {
    this.events.push({ at: this.now + delay, order: this.order++, run })
  }

  private send(envelope: Envelope): void {
    const { to, from, message } = envelope
    if (to.kind === 'client') this.answers.set(envelope.request, message)
    else if (message.type === 'persist-membership') {
      this.news.push({ node: to.node, at: this.now, history: message.history })
      const kept = { type: 'membership-persisted', version: message.version } as const
      this.schedule(5, () => this.deliver({ to: from, from: to, request: 0, deadline: 0, message: kept }))
    } else this.carry(envelope)
  }

  private carry(envelope: Envelope): void {
    const { to, from, message } = envelope
    this.writer.reset()
    encodeEnvelope(this.writer, envelope)
    const bytes = this.writer.copy()
    if (message.type === 'gossip' || message.type === 'gossip-history')
      this.bytes[message.type] += bytes.length
    const delay = 1 + this.network() * 40
    const isLost = this.network() < (this.options.loss ?? 0)
    if (isLost || !this.reaches(from.node, to.node)) return
    this.schedule(delay, () => {
      const arriving = decodeEnvelope(bytes, 0, bytes.length)
      this.arrived.push(arriving)
      this.deliver(arriving)
    })
  }

  deliver(envelope: Envelope): void {
    const node = this.nodes.get(envelope.to.node)
    node?.actor.receive(node.state, envelope as Envelope<GossipMessage>, node.turn)
  }

  /** Requests a change from a node. Returns the key of the response in `answers`. */
  change(node: number, ...changes: MemberChange[]): number {
    const request = ++this.requests
    const [to, from] = [singleAddress('gossip', node), singleAddress('client', node)]
    this.deliver({ to, from, request, deadline: 0, message: { type: 'change-membership', changes } })
    return request
  }

  /** Runs until `done` is true, for at most `msMax`. Returns the last result of `done`. */
  run(done: () => boolean, msMax: number): boolean {
    const end = this.now + msMax
    while (!done()) {
      const event = this.events.peek()
      if (event === undefined || event.at > end) {
        this.now = end
        return done()
      }
      this.events.pop()
      this.now = event.at
      event.run()
    }
    return true
  }

  pass(ms: number): void {
    this.run(() => false, ms)
  }

  history(node: number): History {
    return (this.nodes.get(node) as Node).state.history
  }

  membersSeenBy(node: number): readonly number[] {
    return membersOf(this.history(node)).map((member) => member.node)
  }

  /** True when these nodes, by default all, have the same history. */
  isOne(nodes: Iterable<number> = this.nodes.keys()): boolean {
    const digests = new Set<string>()
    for (const node of nodes) digests.add((this.nodes.get(node) as Node).state.digest)
    return digests.size === 1
  }
}
