// The simulated world. It runs the real actors, dispatchers, buffers and recovery code on one thread, with a
// clock, a network and disks that are driven by a seed. Two runs of a seed are identical, event for event.
// The world also plays the role of the `machine`: it starts and stops nodes for the supervisor.

import type { RareBranch } from '../../actors/actor.js'
import type { TransferState } from '../../actors/claimant/claimant.js'
import type { Deciders } from '../../actors/deciders.js'
import { seededRandom } from '../../base/random.js'
import type { Millis, NodeId } from '../../base/units.js'
import { singleAddress, supervisorThread } from '../../core/protocol/address.js'
import type { Envelope, SupervisorMessage } from '../../core/protocol/envelope.js'
import { transitMsOf } from '../../core/protocol/reap.js'
import type { ReplicaCountsChanged } from '../../core/protocol/replica-count.js'
import { refusalOf } from '../../core/protocol/roles.js'
import { createRing, type Ring, widenedOrMoved } from '../../core/ring/ring.js'
import { splitBatch } from '../../runtime/batches/split-batch.js'
import { ClientDispatcher } from '../../runtime/client-dispatcher.js'
import type { Dispatcher } from '../../runtime/dispatcher.js'
import type { FrontMemory } from '../../runtime/front/memory.js'
import type { ClientPorts, Posted } from '../../runtime/ports.js'
import { createDeciderTable, DeciderTable } from '../../runtime/shared/decider-table.js'
import { createGenerations, Generations } from '../../runtime/shared/generations.js'
import { createHomes, Homes } from '../../runtime/shared/homes.js'
import { createServingTable, ServingTable } from '../../runtime/shared/serving-table.js'
import { readPublishedStats } from '../../runtime/shared/shared-counts.js'
import type { SharedReads } from '../../runtime/shared/shared-reads.js'
import type { Store } from '../../storage/store.js'
import { SimClient, simBucket } from './client.js'
import { createSmallFront, sharedReadsOf } from './client-reads.js'
import { SimRepairs } from './damage/repairs.js'
import { InterruptedDeciders, type Interruption } from './deciders.js'
import { createStampPorts, logShiftsOf } from './incarnations.js'
import { SimMembership } from './membership.js'
import { type Delivery, Network, threadNetwork } from './network.js'
import {
  clientIncarnation,
  latestTimestampOf,
  type NodeDraws,
  SimNode,
  type SimNodeWorld,
  seededDraws,
} from './node.js'
import type { Observer } from './observer.js'
import { noticeMs, ThreadEnded, Threads } from './threads.js'
import { Timeline } from './timeline.js'
import { Transcript } from './transcript.js'
import type { WorldOptions } from './world-options.js'

/** The wall clock time at which every world starts. */
export const wallClockStart: Millis = 1_700_000_000_000
/** The time from `spawn` to the node's first step. */
const spawnMs: Millis = 5
/** The time from a full disk until the supervisor is notified, and (`fullMs`) until the node restarts. */
const fullNoticeMs: Millis = 50
const fullMs: Millis = 2_000
/** The time that it takes to write ring.json. */
const fileWriteMs: Millis = 2

export class World implements SimNodeWorld {
  readonly seed: number
  ring: Ring
  readonly replicaCount: number
  readonly memoryBytes: number
  readonly draws: NodeDraws
  readonly antiEntropyEveryMs: Millis
  readonly isIdle: () => boolean
  readonly lateness: WorldOptions['lateness']
  readonly load: WorldOptions['load']
  readonly cacheDisk: WorldOptions['cacheDisk']
  readonly reapAfterMs: Millis
  readonly gossipEveryMs: Millis
  readonly transcript: Transcript
  readonly rarely: ((branch: RareBranch) => boolean) | undefined
  readonly warms: boolean
  private readonly cores: number
  readonly network: Network
  readonly nodes = new Map<NodeId, SimNode>()
  readonly repairs: SimRepairs = new SimRepairs(this)
  readonly client: SimClient
  /** The table of what clients may read from each node's memory. `shared` is the reader that uses it. */
  readonly serving: ServingTable
  front: FrontMemory | undefined
  readonly logShifts = logShiftsOf(this.nodes)
  readonly stamps = createStampPorts()
  shared: SharedReads
  private readonly deciderMemory: SharedArrayBuffer
  readonly deciders: DeciderTable
  /** See `WorldOptions.interrupts`. */
  interrupts: () => Interruption | undefined
  readonly generations = new Generations(createGenerations())
  /** The buckets that have a home. There are none unless a test adds them. */
  readonly homes = new Homes(createHomes())
  /** The generation that is stored in buckets.json. */
  private storedGeneration = 0
  readonly members: SimMembership
  /** An offset that faults and tests add to the wall clock. */
  wallOffset: Millis = 0
  /** The seconds that the wall clock gains per second of virtual time. */
  wallDrift = 0
  readonly observers: Observer[] = []
  /** A test's callback for every envelope that arrives from another thread. */
  watch: ((envelope: Envelope) => void) | undefined
  /** Called with the node and ring updates that the client's thread receives. */
  news: ClientPorts['news'] | undefined
  /** The n of all buckets, for anti-entropy. It is undefined if n has never changed. */
  replicaCounts: ReplicaCountsChanged | undefined
  /** Returns the largest n of any bucket. */
  replicasMax = (): number => this.replicaCount
  readonly threads: Threads
  private readonly timeline: Timeline
  /** The nodes whose mailboxes are full, with the time until which they stay full. */
  private readonly jammed = new Map<NodeId, Millis>()
  /** Counts the restarts of the process. A node start that was scheduled before a restart is ignored. */
  private processRestarts = 0
  readonly wrapStore: (node: NodeId, store: Store) => Store
  /** The dispatcher of the clients' thread. */
  dispatcher: ClientDispatcher

  constructor(options: WorldOptions) {
    this.seed = options.seed
    this.timeline = options.timeline ?? new Timeline()
    this.replicaCount = options.n ?? Math.min(3, options.nodes)
    this.memoryBytes = options.memoryBytes ?? 4 * 1024 * 1024
    this.draws = seededDraws(options.seed, options.sameIncarnation ?? false)
    this.antiEntropyEveryMs = options.antiEntropyEveryMs ?? 0
    this.isIdle = options.isIdle ?? (() => false)
    this.lateness = options.lateness
    this.load = options.load
    this.cacheDisk = options.cacheDisk
    this.reapAfterMs = options.reapAfterMs ?? 0
    this.gossipEveryMs = options.gossipEveryMs ?? 0
    this.rarely = options.rarely
    this.transcript = new Transcript(options.transcript ?? 'lines')
    this.threads = new Threads(this.timeline, (thread) => this.dispatcherOf(thread), options.operationMs)
    this.warms = options.warms ?? true
    this.cores = options.cores ?? 1
    this.wrapStore = options.wrapStore ?? ((_node, store) => store)
    const nodes = Array.from({ length: options.nodes }, (_, index) => index + 1)
    this.ring = createRing({
      epoch: 1,
      partitions: options.partitions ?? 16,
      copies: this.replicaCount,
      nodes,
      hash: options.hash ?? 'halfsip',
      seed: [options.seed >>> 0, 0x5eed],
    })
    this.serving = new ServingTable(createServingTable(this.ring.partitions), this.ring.partitions)
    this.serving.setEpoch(this.ring.epoch)
    this.serving.assumeHints(nodes)
    this.deciderMemory = createDeciderTable(this.ring.partitions)
    this.deciders = new DeciderTable(this.deciderMemory)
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
      (envelope) => {
        this.notifySent(envelope)
        this.deliverHere(envelope)
      },
      () => this.timeline.now,
      (delay, run) => this.schedule(delay, run),
    )
    this.members = new SimMembership(this, nodes)
    this.dispatcher = new ClientDispatcher(this.ports(), { supervisor: true })
    this.client.join(this.dispatcher, () => this.threads.wake(supervisorThread))
    this.shared = this.sharedReads(options.hasFront)
    if (options.knowsRing ?? true) this.announceRing()
    for (const node of nodes) this.nodes.set(node, new SimNode(this, node))
  }

  /** Called at each start of the process. */
  private sharedReads(hasFront = this.front !== undefined): SharedReads {
    if (hasFront) this.front = createSmallFront(this.ring.partitions)
    return sharedReadsOf(this, this.dispatcher.gateway, (node) => this.threads.wake(node))
  }

  /** Sends the ring to the client's thread. */
  announceRing(): void {
    const self = singleAddress('host', supervisorThread)
    const message = { type: 'ring-changed', ring: this.ring } as const
    this.dispatcher.receive({ to: self, from: self, request: 0, deadline: 0, message })
  }

  private ports(): ClientPorts {
    return {
      thread: supervisorThread,
      now: () => this.timeline.now,
      wall: () => this.wall(),
      random: seededRandom(this.seed, 499),
      post: (envelope) => this.postFrom(supervisorThread, 1, envelope),
      outside: (envelope) => this.outside(envelope),
      note: (text, detail = '') => this.note(`the opener: ${text}${detail}`),
      transitMsMax: transitMsOf(this.reapAfterMs),
      ...(this.gossipEveryMs > 0 && this.members.gossip(supervisorThread)),
      ...(this.rarely && { rarely: this.rarely }),
      incarnationInfo: clientIncarnation(this.draws, this.processRestarts + 1, this.nodes),
      keepers: this.serving,
      logShifts: this.logShifts,
      latestStamp: this.stamps.latestStamp,
      deciders: this.decidersOf(undefined),
      primaryCopies: (key, hash, n) => {
        const objects = this.shared.primaryCopies(key, hash, n)
        if (objects !== undefined) for (const each of this.observers) each.primariesRead?.(key, hash, objects)
        return objects
      },
      publishedStats: (wanted, wall) => readPublishedStats(this.shared, wanted, wall),
      cores: this.cores,
      news: (message) => this.news?.(message),
    }
  }

  /** Returns a node thread's view of the decider table. Undefined means the client, which never stalls. */
  decidersOf(node: SimNode | undefined): Deciders {
    const stall = (ms: Millis) => node && this.stall(node, ms)
    return new InterruptedDeciders(this.deciderMemory, () => this.interrupts(), stall)
  }

  now(): Millis {
    return this.timeline.now
  }

  wall(): Millis {
    return wallClockStart + this.wallOffset + this.timeline.now * (1 + this.wallDrift)
  }

  schedule(delay: Millis, run: () => void): void {
    this.timeline.schedule(delay, run)
  }

  scheduleFor(node: NodeId, delay: Millis, run: () => void): void {
    this.schedule(delay, () => this.threads.betweenTurns(node, run))
  }

  /** The fields that the outcome of every kind of run has. */
  get summary(): { lines: readonly string[]; digest: string; virtualMs: Millis; events: number } {
    const { lines, digest } = this.transcript
    return { lines, digest, virtualMs: this.now(), events: this.timeline.happened }
  }

  // -- time ---------------------------------------------------------------------------------------------

  /**
   * Runs events until `done` returns true, or until `msMax` of virtual time has passed. Returns the last
   * result of `done`.
   */
  runUntil(done: () => boolean, msMax: Millis = 60_000): boolean {
    return this.timeline.runUntil(done, msMax)
  }

  /** Advances virtual time. */
  pass(ms: Millis): void {
    this.runUntil(() => false, ms)
  }

  // -- starting and stopping nodes ----------------------------------------------------------------------

  /** Starts every node that is down, and waits until all are up. */
  start(): this {
    for (const node of this.nodes.values()) if (!node.alive) this.spawn(node.node)
    this.runUntil(() => [...this.nodes.values()].every((node) => node.dispatcher !== undefined))
    this.pass(5)
    return this
  }

  /** True when every node is up and has caught up. */
  get whole(): boolean {
    return [...this.nodes.values()].every(
      (node) => node.dispatcher !== undefined && !node.dispatcher.catchingUp,
    )
  }

  spawn(node: NodeId): void {
    const simNode = this.nodes.get(node) as SimNode
    const startCount = simNode.startCount + 1
    const { processRestarts } = this
    this.schedule(spawnMs, () => {
      if (simNode.alive || processRestarts !== this.processRestarts) return
      simNode.begin(startCount, () => {
        this.note(`node ${node} is up: ${simNode.verdict?.reason}`)
        for (const each of this.observers) each.started?.(simNode)
        this.notifySupervisor({ type: 'node-ready', node, generation: startCount })
      })
    })
  }

  died(node: SimNode, reason: string): void {
    const exited = node.exitNotice(reason, { failure: true })
    this.note(`node ${node.node} died: ${reason}`)
    node.die()
    this.threads.resume(node.node)
    this.notifySupervisor(exited)
  }

  /** A node with a full disk keeps serving reads, and exits after a while so that it can try again. */
  full(node: SimNode, reason: string): void {
    const { startCount } = node
    const isSame = () => node.alive && node.startCount === startCount
    this.note(`node ${node.node} takes no writes: ${reason}`)
    this.schedule(fullNoticeMs, () => {
      if (isSame()) this.notifySupervisor({ type: 'node-full', node: node.node })
    })
    const retry = () => {
      if (isSame() && node.staysFull) this.schedule(fullMs, retry)
      else if (isSame()) this.died(node, reason)
    }
    this.schedule(fullMs, retry)
  }

  /** Kills a node's thread. The supervisor restarts it. */
  kill(node: NodeId): void {
    this.died(this.nodes.get(node) as SimNode, 'killed')
  }

  /** Kills the whole process, which loses its memory. `start` restarts it. */
  crash(kind: 'process' | 'power', keep = 0): void {
    this.note(`the ${kind} fails`)
    this.processRestarts++
    this.homes.keepFrom(0)
    this.serving.assumeHints([...this.nodes.keys()])
    for (const node of this.nodes.values()) {
      const exited = node.exitNotice(kind, { failure: false })
      node.loseMemory(kind, keep)
      this.notifySupervisor(exited)
    }
    this.deciders.startAbove(latestTimestampOf(this.nodes))
    this.pass(10)
  }

  /**
   * Kills the whole process, including its clients and supervisor, and restarts it after `awayMs`. `keep` is
   * the fraction, from 0 to 1, of the data that had reached the disk without being fsynced.
   */
  crashAndRestart(kind: 'process' | 'power', keep: number, awayMs: Millis = 0): void {
    this.note(`the ${kind} fails`)
    this.processRestarts++
    this.homes.keepFrom(0)
    this.serving.assumeHints([...this.nodes.keys()])
    for (const node of this.nodes.values()) node.loseMemory(kind, keep)
    this.deciders.startAbove(latestTimestampOf(this.nodes))
    this.shareGeneration()
    this.threads.clear()
    this.jammed.clear()
    this.client.forget()
    this.ring = this.members.readRing()
    this.dispatcher = new ClientDispatcher(this.ports(), { supervisor: true })
    this.client.join(this.dispatcher, () => this.threads.wake(supervisorThread))
    this.shared = this.sharedReads()
    this.announceRing()
    this.threads.wake(supervisorThread)
    const { processRestarts } = this
    const begin = () => {
      if (processRestarts === this.processRestarts)
        for (const node of this.nodes.values()) this.spawn(node.node)
    }
    if (awayMs === 0) begin()
    else this.schedule(awayMs, begin)
  }

  /** Pauses a node's thread for `ms`. The supervisor notices after a while. */
  pause(node: NodeId, ms: Millis): void {
    const simNode = this.nodes.get(node)
    const startCount = simNode?.startCount
    this.threads.pause(node, ms, (event) => {
      if (simNode?.alive !== true || simNode.startCount !== startCount) return
      this.notifySupervisor({ type: event, node, silentMs: noticeMs })
    })
  }

  /** Stalls the thread in the middle of its turn while all others continue. It may die in the meantime. */
  private stall(node: SimNode, ms: Millis): void {
    const { startCount } = node
    const others = () => {
      this.pause(node.node, ms)
      this.pass(ms)
    }
    this.threads.holdTurn(node.node, others)
    if (!node.alive || node.startCount !== startCount) throw new ThreadEnded()
  }

  /** Changes the wall clock's drift without making it jump. */
  setDrift(drift: number): void {
    this.wallOffset += this.now() * (this.wallDrift - drift)
    this.wallDrift = drift
  }

  /** Makes the node's mailboxes full for `ms`. */
  jam(node: NodeId, ms: Millis): void {
    this.jammed.set(node, this.now() + ms)
  }

  notifySupervisor(message: SupervisorMessage): void {
    this.notify('supervisor', message)
  }

  /** Sends a message from the machine to an actor of the clients' thread. */
  private notify(actor: 'supervisor' | 'claimant', message: Envelope['message']): void {
    const to = singleAddress(actor, supervisorThread)
    const from = singleAddress('machine', supervisorThread)
    this.deliverHere({ to, from, request: 0, deadline: 0, message })
  }

  // -- envelopes ----------------------------------------------------------------------------------------

  post(from: SimNode, envelope: Envelope): Posted {
    return this.postFrom(from.node, from.startCount, envelope)
  }

  private notifySent(envelope: Envelope): void {
    if (this.observers.length === 0) return
    splitBatch(envelope, (part) => {
      for (const each of this.observers) each.sent?.(part)
    })
  }

  private postFrom(from: NodeId, fromStartCount: number, envelope: Envelope): Posted {
    this.notifySent(envelope)
    const to = envelope.to.node
    const node = this.nodes.get(to)
    if (to !== supervisorThread && (node === undefined || !node.alive)) return 'dead'
    // As with real threads, a message that cannot be refused waits for space instead.
    const isJammed = this.jammed.size > 0 && (this.jammed.get(to) ?? 0) > this.now()
    if (isJammed && refusalOf(envelope.message, 'overloaded') !== undefined) return 'full'
    this.network.send({ envelope, from, fromStartCount, toStartCount: node?.startCount ?? 1 })
    return 'sent'
  }

  /**
   * Delivers a message, subject to the fence: messages from a dead incarnation, or for a different
   * incarnation of the recipient, are dropped.
   */
  private arrive(delivery: Delivery): void {
    const { envelope, from, fromStartCount, toStartCount } = delivery
    const sender = this.nodes.get(from)
    if (sender !== undefined && (!sender.alive || sender.startCount !== fromStartCount)) return
    const receiver = this.nodes.get(envelope.to.node)
    if (receiver !== undefined && (receiver.startCount !== toStartCount || receiver.dispatcher === undefined))
      return
    splitBatch(envelope, (part) => {
      this.transcript.envelope(this.now(), part)
      this.watch?.(part)
      if (part.to.kind !== 'client') for (const each of this.observers) each.arrived?.(part)
    })
    if (receiver === undefined) this.deliverHere(envelope)
    else {
      receiver.dispatcher?.receive(envelope)
      this.wake(receiver)
    }
  }

  /** Delivers an envelope to the clients' thread, bypassing the network. */
  deliverHere(envelope: Envelope): void {
    this.dispatcher.receive(envelope)
    this.threads.wake(supervisorThread)
  }

  private outside(envelope: Envelope): void {
    const { message } = envelope
    if (envelope.to.kind === 'client') {
      this.transcript.envelope(this.now(), envelope)
      for (const each of this.observers) each.arrived?.(envelope)
      this.client.respond(envelope)
    } else if (message.type === 'spawn') this.spawn(message.node)
    else if (message.type === 'persist-ring') {
      this.ring = widenedOrMoved(this.ring, message.ring, this.replicasMax())
      this.members.keepRing(this.ring)
      const { epoch, change } = this.ring
      this.serving.setEpoch(epoch)
      if (change === undefined) this.schedule(fileWriteMs, () => this.members.act())
      // Writing ring.json takes a moment.
      this.schedule(fileWriteMs, () =>
        this.notify('claimant', { type: 'ring-persisted', epoch, copies: change?.copies ?? 0 }),
      )
    }
  }

  /** Clears the simulation's bucket as the owning thread does: first on disk, then in shared memory. */
  clear(): void {
    const { processRestarts } = this
    this.schedule(fileWriteMs, () => {
      if (processRestarts !== this.processRestarts) return
      this.storedGeneration++
      this.schedule(fileWriteMs, () => {
        if (processRestarts === this.processRestarts) this.shareGeneration()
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
  setReplicaCount(n: number): void {
    this.replicaCounts = { type: 'copies-changed', defaultN: this.replicaCount, nByBucket: [['test', n]] }
    for (const node of this.nodes.values()) node.sendReplicaCounts()
  }

  // -- membership ---------------------------------------------------------------------------------------

  /** Starts a new, empty node. */
  begin(node: NodeId): void {
    this.nodes.set(node, new SimNode(this, node))
    this.spawn(node)
  }

  /** Starts a new, empty node and waits until it is up. It owns nothing until the ring changes. */
  add(node: NodeId): void {
    this.begin(node)
    this.runUntil(() => this.nodes.get(node)?.dispatcher !== undefined)
    this.pass(5)
  }

  /** Starts a ring change to these owners. */
  change(owners: Uint16Array): void {
    this.notify('claimant', { type: 'change-owners', owners: Array.from(owners), copies: this.replicasMax() })
  }

  /** The transfers of the current ring change. */
  get transfers(): readonly TransferState[] {
    return this.dispatcher.transfers
  }

  wake(node: SimNode): void {
    this.threads.wake(node.node)
  }

  private dispatcherOf(thread: NodeId): Dispatcher | undefined {
    return thread === supervisorThread ? this.dispatcher : this.nodes.get(thread)?.dispatcher
  }

  // -- services for nodes -------------------------------------------------------------------------------

  sequences(): readonly number[] {
    const known: number[] = []
    for (const node of this.nodes.values()) known[node.node] = node.sequence
    return known
  }

  peersSaw(asked: NodeId): number {
    let seen = this.nodes.get(asked)?.sequenceBeforeRestore ?? 0
    for (const node of this.nodes.values()) {
      if (node.node !== asked) seen = Math.max(seen, node.meta?.peers[asked] ?? 0)
    }
    return seen
  }

  note(line: string): void {
    this.transcript.note(this.now(), line)
  }
}
