// The simulated world: real actors, hosts, buffers and recovery on one thread, with a clock, a network and disks that are drawn
// from a seed. Two runs of a seed are equal, event for event. The world also does the work of the machine: it starts and ends
// nodes for the supervisor.

import type { RareBranch } from '../../actors/actor.js'
import type { TransferState } from '../../actors/claimant/claimant.js'
import type { Deciders } from '../../actors/deciders.js'
import { seededRandom } from '../../base/random.js'
import type { Millis, NodeId } from '../../base/units.js'
import { singleAddress, supervisorThread } from '../../core/protocol/address.js'
import type { Envelope, SupervisorMessage } from '../../core/protocol/envelope.js'
import type { CopiesChanged } from '../../core/protocol/raise-copies.js'
import { travelMsOf } from '../../core/protocol/reap.js'
import { refusalOf } from '../../core/protocol/roles.js'
import { createRing, type Ring } from '../../core/ring/ring.js'
import { Dispatcher } from '../../runtime/dispatcher.js'
import type { DispatcherPorts, Posted } from '../../runtime/ports.js'
import { createDeciderTable, DeciderTable } from '../../runtime/shared/decider-table.js'
import { createGenerations, createHomes, Generations, Homes } from '../../runtime/shared/generations.js'
import { createServingTable, ServingTable } from '../../runtime/shared/serving-table.js'
import { SharedReads } from '../../runtime/shared/shared-reads.js'
import type { Store } from '../../storage/store.js'
import { SimClient, simBucket } from './client.js'
import { InterruptedDeciders, type Interruption } from './deciders.js'
import { SimMembership } from './membership.js'
import { type Delivery, Network, threadNetwork } from './network.js'
import { clientLife, type NodeDraws, SimNode, type SimNodeWorld, seededDraws, stampedBy } from './node.js'
import { livesOf, noticeMs, ThreadEnded, Threads, Timeline } from './timeline.js'
import { Transcript } from './transcript.js'
import type { WorldOptions } from './world-options.js'

/** The wall clock at the beginning of every world. */
export const beginning: Millis = 1_700_000_000_000
/** From `spawn` to the first step of the node. */
const spawnMs: Millis = 5
/** From a full disk to the supervisor's notice, and to the node's next life. */
const fullNoticeMs: Millis = 50
const fullMs: Millis = 2_000
/** Duration of writing ring.json. */
const keepMs: Millis = 2

export class World implements SimNodeWorld {
  readonly seed: number
  ring: Ring
  readonly copies: number
  readonly memoryBytes: number
  readonly draws: NodeDraws
  readonly antiEntropyEveryMs: Millis
  readonly reapAfterMs: Millis
  readonly gossipEveryMs: Millis
  readonly transcript: Transcript
  readonly rarely: ((branch: RareBranch) => boolean) | undefined
  readonly warms: boolean
  private readonly cores: number
  readonly network: Network
  readonly nodes = new Map<NodeId, SimNode>()
  readonly client: SimClient
  /** What clients may read in the memory of each node, and the reader. */
  readonly serving: ServingTable
  shared: SharedReads
  readonly deciders: DeciderTable
  private readonly interrupts: () => Interruption | undefined
  readonly generations = new Generations(createGenerations())
  /** Which buckets have a home: none, unless a test says so. */
  readonly homes = new Homes(createHomes())
  /** The generation in buckets.json. */
  private storedGeneration = 0
  readonly members: SimMembership
  /** Added to the wall clock, by faults and tests. */
  wallOffset: Millis = 0
  /** Seconds that the wall clock gains in a second of virtual time. */
  wallDrift = 0
  /** Called with every envelope that arrives. */
  watch: ((envelope: Envelope) => void) | undefined
  /** Called with the news of nodes and ring that the client's thread gets. */
  news: DispatcherPorts['news'] | undefined
  /** The n of all buckets, for anti-entropy; undefined when they never change. */
  copiesWanted: CopiesChanged | undefined
  readonly threads: Threads
  private readonly timeline: Timeline
  /** Nodes with full mailboxes, and until when. */
  private readonly jammed = new Map<NodeId, Millis>()
  /** Counts the lives of the process: a scheduled start of an earlier one is void. */
  private processLife = 0
  private readonly wrap: (node: NodeId, store: Store) => Store
  /** The host of the clients' thread. */
  host: Dispatcher

  constructor(options: WorldOptions) {
    this.seed = options.seed
    this.timeline = options.timeline ?? new Timeline()
    this.copies = options.n ?? Math.min(3, options.nodes)
    this.memoryBytes = options.memoryBytes ?? 4 * 1024 * 1024
    this.draws = seededDraws(options.seed, options.sameIncarnation ?? false)
    this.antiEntropyEveryMs = options.antiEntropyEveryMs ?? 0
    this.reapAfterMs = options.reapAfterMs ?? 0
    this.gossipEveryMs = options.gossipEveryMs ?? 0
    this.rarely = options.rarely
    this.transcript = new Transcript(options.transcript ?? 'lines')
    this.threads = new Threads(this.timeline, (thread) => this.hostOf(thread))
    this.warms = options.warms ?? true
    this.cores = options.cores ?? 1
    this.wrap = options.wrapStore ?? ((_node, store) => store)
    const nodes = Array.from({ length: options.nodes }, (_, index) => index + 1)
    this.ring = createRing({
      epoch: 1,
      partitions: options.partitions ?? 16,
      copies: this.copies,
      nodes,
      hash: options.hash ?? 'halfsip',
      seed: [options.seed >>> 0, 0x5eed],
    })
    this.serving = new ServingTable(createServingTable(this.ring.partitions), this.ring.partitions)
    this.serving.setEpoch(this.ring.epoch)
    this.serving.assumeHints(nodes)
    this.deciders = new DeciderTable(createDeciderTable(this.ring.partitions))
    this.deciders.startAbove(0)
    this.interrupts = options.interrupts ?? (() => undefined)
    this.network = new Network(
      { ...threadNetwork, losesRings: this.gossipEveryMs > 0, ...options.network },
      options.seed,
      () => this.timeline.now,
      (delay, run) => this.schedule(delay, run),
      (delivery) => this.arrive(delivery),
    )
    this.client = new SimClient(
      this.ring,
      (envelope) => this.deliverHere(envelope),
      () => this.timeline.now,
    )
    this.members = new SimMembership(this, nodes)
    this.host = new Dispatcher(this.ports(), { supervisor: true })
    this.client.join(this.host, () => this.threads.wake(supervisorThread))
    this.shared = this.sharedReads()
    if (options.knowsRing ?? true) this.tellRing()
    for (const node of nodes) this.nodes.set(node, new SimNode(this, node))
  }

  private sharedReads(): SharedReads {
    return new SharedReads(this.host.gateway, {
      serving: this.serving,
      status: livesOf(this.nodes),
      memoryOf: (node) => this.nodes.get(node)?.memory,
      now: () => this.now(),
      isCut: (node) =>
        this.network.isCut(supervisorThread, node) || this.network.isCut(node, supervisorThread),
    })
  }

  /** Tells the client's thread the ring. */
  tellRing(): void {
    const self = singleAddress('host', supervisorThread)
    const message = { type: 'ring-changed', ring: this.ring } as const
    this.host.receive({ to: self, from: self, request: 0, deadline: 0, message })
  }

  private ports(): DispatcherPorts {
    return {
      thread: supervisorThread,
      now: () => this.timeline.now,
      wall: () => this.wall(),
      random: seededRandom(this.seed, 499),
      post: (envelope) => this.postFrom(supervisorThread, 1, envelope),
      outside: (envelope) => this.outside(envelope),
      wake: () => this.threads.wake(supervisorThread),
      fatal: () => {},
      note: (text, detail = '') => this.note(`the opener: ${text}${detail}`),
      antiEntropyEveryMs: 0,
      travelMsMax: travelMsOf(this.reapAfterMs),
      reapAfterMs: 0,
      ...(this.gossipEveryMs > 0 && this.members.gossip(supervisorThread)),
      ...(this.rarely && { rarely: this.rarely }),
      life: clientLife(this.draws, this.processLife + 1, this.nodes),
      storage: undefined,
      heard: () => {},
      peers: () => [],
      keepers: this.serving,
      deciders: this.decidersOf(undefined),
      primaryCopies: (key, hash, n) => this.shared.primaryCopies(key, hash, n),
      cores: this.cores,
      news: (message) => this.news?.(message),
    }
  }

  /** As this thread sees them; undefined: that of the client, which never stands still. */
  decidersOf(node: SimNode | undefined): Deciders {
    const stall = (ms: Millis) => node && this.stall(node, ms)
    return new InterruptedDeciders(this.deciders, this.interrupts, stall)
  }

  now(): Millis {
    return this.timeline.now
  }

  wall(): Millis {
    return beginning + this.wallOffset + this.timeline.now * (1 + this.wallDrift)
  }

  schedule(delay: Millis, run: () => void): void {
    this.timeline.schedule(delay, run)
  }

  scheduleFor(node: NodeId, delay: Millis, run: () => void): void {
    this.schedule(delay, () => this.threads.betweenTurns(node, run))
  }

  /** Events so far. */
  get happened(): number {
    return this.timeline.happened
  }

  // -- time ---------------------------------------------------------------------------------------------

  /** Runs events until `done` returns true, or for `msMax` of virtual time. Returns the last result of `done`. */
  runUntil(done: () => boolean, msMax: Millis = 60_000): boolean {
    return this.timeline.runUntil(done, msMax)
  }

  /** Lets virtual time pass. */
  pass(ms: Millis): void {
    this.runUntil(() => false, ms)
  }

  // -- lives --------------------------------------------------------------------------------------------

  /** Starts every node that is down, and waits until all are up. */
  start(): this {
    for (const node of this.nodes.values()) if (!node.alive) this.spawn(node.node)
    this.runUntil(() => [...this.nodes.values()].every((node) => node.host !== undefined))
    this.pass(5)
    return this
  }

  /** True when every node is up and has caught up. */
  get whole(): boolean {
    return [...this.nodes.values()].every((node) => node.host !== undefined && !node.host.catchingUp)
  }

  spawn(node: NodeId): void {
    const life = this.nodes.get(node) as SimNode
    const generation = life.generation + 1
    const { processLife } = this
    this.schedule(spawnMs, () => {
      if (life.alive || processLife !== this.processLife) return
      life.begin(generation, () => {
        this.note(`node ${node} is up: ${life.verdict?.reason}`)
        this.tellSupervisor({ type: 'node-ready', node, generation })
      })
    })
  }

  died(node: SimNode, reason: string): void {
    const { generation } = node
    this.note(`node ${node.node} died: ${reason}`)
    node.die()
    this.threads.resume(node.node)
    this.tellSupervisor({ type: 'node-exited', node: node.node, generation, reason, failure: true })
  }

  /** A node with a full disk answers reads, and ends after a while to try again. */
  full(node: SimNode, reason: string): void {
    const { generation } = node
    const isSame = () => node.alive && node.generation === generation
    this.note(`node ${node.node} takes no writes: ${reason}`)
    this.schedule(fullNoticeMs, () => {
      if (isSame()) this.tellSupervisor({ type: 'node-full', node: node.node })
    })
    this.schedule(fullMs, () => {
      if (isSame()) this.died(node, reason)
    })
  }

  /** Ends the thread of a node; the supervisor starts it again. */
  kill(node: NodeId): void {
    this.died(this.nodes.get(node) as SimNode, 'killed')
  }

  /** The whole process dies and loses its memory. `start` begins it again. */
  crash(kind: 'process' | 'power', keep = 0): void {
    this.note(`the ${kind} fails`)
    this.processLife++
    this.homes.keepFrom(0)
    this.serving.assumeHints([...this.nodes.keys()])
    for (const node of this.nodes.values()) {
      const { generation } = node
      node.loseMemory(kind, keep)
      const gone = { type: 'node-exited', node: node.node, generation, reason: kind, failure: false } as const
      this.tellSupervisor(gone)
    }
    this.deciders.startAbove(stampedBy(this.nodes))
    this.pass(10)
  }

  /**
   * The whole process dies, with clients and supervisor, and begins again. `keep`: how much of the data that was not fsynced
   * had reached the disk, 0 to 1. `awayMs`: until it begins again.
   */
  crashAndRestart(kind: 'process' | 'power', keep: number, awayMs: Millis = 0): void {
    this.note(`the ${kind} fails`)
    this.processLife++
    this.homes.keepFrom(0)
    this.serving.assumeHints([...this.nodes.keys()])
    for (const node of this.nodes.values()) node.loseMemory(kind, keep)
    this.deciders.startAbove(stampedBy(this.nodes))
    this.shareGeneration()
    this.threads.clear()
    this.jammed.clear()
    this.client.forget()
    this.ring = this.members.readRing()
    this.host = new Dispatcher(this.ports(), { supervisor: true })
    this.client.join(this.host, () => this.threads.wake(supervisorThread))
    this.shared = this.sharedReads()
    this.tellRing()
    this.threads.wake(supervisorThread)
    const { processLife } = this
    const begin = () => {
      if (processLife === this.processLife) for (const node of this.nodes.values()) this.spawn(node.node)
    }
    if (awayMs === 0) begin()
    else this.schedule(awayMs, begin)
  }

  /** Stops the thread of a node for `ms`; the supervisor notices after a while. */
  pause(node: NodeId, ms: Millis): void {
    const life = this.nodes.get(node)
    const generation = life?.generation
    this.threads.pause(node, ms, (event) => {
      if (life?.alive !== true || life.generation !== generation) return
      this.tellSupervisor({ type: event, node, silentMs: noticeMs })
    })
  }

  /** The thread stands still in the middle of its turn, while all others go on. It may end meanwhile. */
  private stall(node: SimNode, ms: Millis): void {
    const { generation } = node
    const others = () => {
      this.pause(node.node, ms)
      this.pass(ms)
    }
    this.threads.holdTurn(node.node, others)
    if (!node.alive || node.generation !== generation) throw new ThreadEnded()
  }

  /** The node's mailboxes are full for `ms`. */
  jam(node: NodeId, ms: Millis): void {
    this.jammed.set(node, this.now() + ms)
  }

  tellSupervisor(message: SupervisorMessage): void {
    const to = singleAddress('supervisor', supervisorThread)
    const from = singleAddress('machine', supervisorThread)
    this.deliverHere({ to, from, request: 0, deadline: 0, message })
  }

  // -- envelopes ----------------------------------------------------------------------------------------

  post(from: SimNode, envelope: Envelope): Posted {
    return this.postFrom(from.node, from.generation, envelope)
  }

  private postFrom(from: NodeId, fromGeneration: number, envelope: Envelope): Posted {
    const to = envelope.to.node
    const node = this.nodes.get(to)
    if (to !== supervisorThread && (node === undefined || !node.alive)) return 'dead'
    // As on threads, a message that cannot be refused waits for room.
    const isJammed = this.jammed.size > 0 && (this.jammed.get(to) ?? 0) > this.now()
    if (isJammed && refusalOf(envelope.message, 'overloaded') !== undefined) return 'full'
    this.network.send({ envelope, from, fromGeneration, toGeneration: node?.generation ?? 1 })
    return 'sent'
  }

  /** The fence: drops messages from a dead life, and those for another life of the addressee. */
  private arrive(delivery: Delivery): void {
    const { envelope, from, fromGeneration, toGeneration } = delivery
    const sender = this.nodes.get(from)
    if (sender !== undefined && (!sender.alive || sender.generation !== fromGeneration)) return
    const receiver = this.nodes.get(envelope.to.node)
    if (receiver !== undefined && (receiver.generation !== toGeneration || receiver.host === undefined))
      return
    this.transcript.envelope(this.now(), envelope)
    this.watch?.(envelope)
    if (receiver === undefined) this.deliverHere(envelope)
    else {
      receiver.host?.receive(envelope)
      this.wake(receiver)
    }
  }

  /** An envelope arrives at the clients' thread, whatever the network does. */
  deliverHere(envelope: Envelope): void {
    this.host.receive(envelope)
    this.threads.wake(supervisorThread)
  }

  private outside(envelope: Envelope): void {
    const { message } = envelope
    if (envelope.to.kind === 'client') {
      this.transcript.envelope(this.now(), envelope)
      this.client.answer(envelope)
    } else if (message.type === 'spawn') this.spawn(message.node)
    else if (message.type === 'persist-ring') {
      this.ring = message.ring
      this.members.keepRing(message.ring)
      this.serving.setEpoch(message.ring.epoch)
      if (message.ring.change === undefined) this.schedule(keepMs, () => this.members.act())
      const to = singleAddress('claimant', supervisorThread)
      const from = singleAddress('machine', supervisorThread)
      const kept = { type: 'ring-persisted', epoch: message.ring.epoch } as const
      // Writing ring.json takes a moment.
      this.schedule(keepMs, () => this.deliverHere({ to, from, request: 0, deadline: 0, message: kept }))
    }
  }

  /** Clears the bucket of all keys, as the opener does: first on disk, then in shared memory. */
  clear(): void {
    const { processLife } = this
    this.schedule(keepMs, () => {
      if (processLife !== this.processLife) return
      this.storedGeneration++
      this.schedule(keepMs, () => {
        if (processLife === this.processLife) this.shareGeneration()
      })
    })
  }

  private shareGeneration(): void {
    if (this.generations.of(simBucket) === this.storedGeneration) return
    this.generations.set(simBucket, this.storedGeneration)
    this.note(`generation ${this.storedGeneration}`)
    for (const node of this.nodes.values()) this.wake(node)
  }

  /** Changes the n of the test bucket. */
  wantCopies(n: number): void {
    this.copiesWanted = { type: 'copies-changed', defaultN: this.copies, nByBucket: [['test', n]] }
    for (const node of this.nodes.values()) node.wantCopies()
  }

  // -- members ------------------------------------------------------------------------------------------

  /** Starts a new, empty node. */
  begin(node: NodeId): void {
    this.nodes.set(node, new SimNode(this, node))
    this.spawn(node)
  }

  /** The same, and waits until it is up. It owns nothing until the ring changes. */
  add(node: NodeId): void {
    this.begin(node)
    this.runUntil(() => this.nodes.get(node)?.host !== undefined)
    this.pass(5)
  }

  /** Starts a ring change to these owners. */
  change(owners: Uint16Array): void {
    const to = singleAddress('claimant', supervisorThread)
    const from = singleAddress('machine', supervisorThread)
    const message = { type: 'change-owners', owners: Array.from(owners), copies: this.copies } as const
    this.deliverHere({ to, from, request: 0, deadline: 0, message })
  }

  /** The transfers of the present ring change. */
  get transfers(): readonly TransferState[] {
    return this.host.transfers
  }

  wake(node: SimNode): void {
    this.threads.wake(node.node)
  }

  private hostOf(thread: NodeId): Dispatcher | undefined {
    return thread === supervisorThread ? this.host : this.nodes.get(thread)?.host
  }

  // -- what nodes ask -----------------------------------------------------------------------------------

  sequences(): readonly number[] {
    const known: number[] = []
    for (const node of this.nodes.values()) known[node.node] = node.sequence
    return known
  }

  peersSaw(asked: NodeId): number {
    let seen = 0
    for (const node of this.nodes.values()) {
      if (node.node !== asked) seen = Math.max(seen, node.meta?.peers[asked] ?? 0)
    }
    return seen
  }

  wrapStore(node: NodeId, store: Store): Store {
    return this.wrap(node, store)
  }

  note(line: string): void {
    this.transcript.note(this.now(), line)
  }
}
