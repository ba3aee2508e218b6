// A node of the simulated world: the real dispatcher, actors, object buffer and recovery code, on a simulated
// disk. As with real threads, the node's memory survives the death of the node, but not the death of the
// process.

import type { RareBranch } from '../../actors/actor.js'
import type { Deciders } from '../../actors/deciders.js'
import { isBytes } from '../../base/bytes.js'
import { type Random, seededRandom } from '../../base/random.js'
import type { Incarnation, Millis, NodeId } from '../../base/units.js'
import { createListMemory } from '../../core/indexing/list-view.js'
import { decodeHistory, emptyHistory, type History } from '../../core/membership/history.js'
import { singleAddress, supervisorThread } from '../../core/protocol/address.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { NodeExited } from '../../core/protocol/nodes.js'
import { transitMsOf } from '../../core/protocol/reap.js'
import type { ReplicaCountsChanged } from '../../core/protocol/replica-count.js'
import type { Ring } from '../../core/ring/ring.js'
import { endOf } from '../../core/versions/lifetime.js'
import type { Timestamp } from '../../core/versions/object.js'
import type { FrontMemory } from '../../runtime/front/memory.js'
import { NodeDispatcher } from '../../runtime/node-dispatcher.js'
import type { CacheDiskPorts, IncarnationInfo, NodePorts, NodeStorage, Posted } from '../../runtime/ports.js'
import type { RowCopy } from '../../runtime/repair/copy-rows.js'
import type { RepairLedger } from '../../runtime/repair/ledger.js'
import { adoptMemory, type Recovered, recover } from '../../runtime/restart/recover.js'
import type { Generations } from '../../runtime/shared/generations.js'
import type { Homes } from '../../runtime/shared/homes.js'
import { ServingEntries, type ServingTable } from '../../runtime/shared/serving-table.js'
import { createObjectBuffer } from '../../storage/buffer/layout.js'
import { ObjectBuffer } from '../../storage/buffer/object-buffer.js'
import { createMemoryStore, type MemoryStore } from '../../storage/memory-store.js'
import { decodeMeta, type Meta, membershipRow, metaRow, purgedUntilOf } from '../../storage/meta.js'
import type { Verdict } from '../../storage/recovery.js'
import { redoBounds } from '../../storage/redo-log/redo-record.js'
import type { RowRanges } from '../../storage/row-ranges.js'
import { isCorruption, isDiskFull, type Store } from '../../storage/store.js'
import { withBadBlocks } from './damage/bad-blocks.js'
import type { SimMembership } from './membership.js'

/** The sources of randomness for the nodes. */
export interface NodeDraws {
  /** Returns the incarnation number for a node's nth start. */
  incarnation(node: NodeId, start: number): Incarnation
  /** Returns the random stream for the actors of one incarnation. */
  random(node: NodeId): Random
}

/** `sameIncarnation` plants a bug: a restarted node keeps its previous incarnation number. */
export function seededDraws(seed: number, sameIncarnation: boolean): NodeDraws {
  return {
    incarnation: (node, start) => {
      if (sameIncarnation) return node
      const random = seededRandom(seed, node * 10_000 + start)
      return Math.floor(random() * 0x1f_ffff) * 0x1_0000_0000 + Math.floor(random() * 0xffff_ffff) + 1
    },
    random: (node) => seededRandom(seed, 500 + node),
  }
}

/**
 * The client's thread also creates versions. Their timestamps must be greater than any that the nodes wrote
 * before the process last restarted.
 */
export function clientIncarnation(
  draws: NodeDraws,
  start: number,
  nodes: ReadonlyMap<NodeId, SimNode>,
): IncarnationInfo {
  return {
    incarnation: draws.incarnation(supervisorThread, start),
    get stampFloor() {
      return latestTimestampOf(nodes)
    },
    catchUp: undefined,
  }
}

/** Returns the greatest timestamp that any node has written. */
export function latestTimestampOf(nodes: ReadonlyMap<NodeId, SimNode>): Timestamp {
  return Math.max(0, ...[...nodes.values()].map(({ stamped: latestTimestamp }) => latestTimestamp))
}

export interface SimNodeWorld {
  readonly nodes: ReadonlyMap<NodeId, SimNode>
  readonly draws: NodeDraws
  /** See damage/repairs.ts. */
  readonly repairs: {
    readonly ledger: RepairLedger
    readonly purgedUntil: Timestamp
    setAsideIfDamaged(node: SimNode, isNewborn: boolean, synced: number): boolean
    copyFor(node: NodeId): RowCopy | undefined
    watch(): void
  }
  readonly ring: Ring
  readonly replicasMax: () => number
  readonly memoryBytes: number
  readonly serving: ServingTable
  readonly front: FrontMemory | undefined
  readonly generations: Generations
  readonly homes: Homes
  readonly warms: boolean
  readonly members: Pick<SimMembership, 'gossip'>
  readonly gossipEveryMs: Millis
  readonly replicaCounts: ReplicaCountsChanged | undefined
  /** The pause between two comparisons of replicas, or 0 to disable them. */
  readonly antiEntropyEveryMs: Millis
  readonly isIdle: () => boolean
  readonly logShifts: NodePorts['logShifts']
  readonly stamps: Pick<NodePorts, 'latestStamp' | 'publishStamp'>
  readonly lateness?: NodePorts['lateness']
  readonly load?: NodePorts['load']
  readonly cacheDisk?: ((node: NodeId) => CacheDiskPorts) | undefined
  readonly reapAfterMs: Millis
  readonly rarely: ((branch: RareBranch) => boolean) | undefined
  now(): Millis
  wall(): Millis
  schedule(delay: Millis, run: () => void): void
  /** Schedules a disk callback, which the node receives only between turns. */
  scheduleFor(node: NodeId, delay: Millis, run: () => void): void
  decidersOf(node: SimNode): Deciders
  post(from: SimNode, envelope: Envelope): Posted
  wake(node: SimNode): void
  died(node: SimNode, reason: string): void
  full(node: SimNode, reason: string): void
  note(line: string): void
  /** The last batch that each node has reported, by node number. */
  sequences(): readonly number[]
  peersSaw(node: NodeId): number
  wrapStore(node: NodeId, store: Store): Store
}

/** The damage to a node's current store. */
interface StoreDamage {
  /** The ranges that cannot be read. */
  badRows: RowRanges
  /** True once the node has met one of them. */
  isKnown: boolean
  /** True if the store's files show that it has lost a batch. */
  isOutdated: boolean
}

const noStoreDamage = (): StoreDamage => ({ badRows: [], isKnown: false, isOutdated: false })

export class SimNode {
  /** The dispatcher of the node's thread. Undefined until the node has recovered, and while it is down. */
  dispatcher: NodeDispatcher | undefined
  /** The node's start count. */
  startCount = 0
  disk: MemoryStore
  damage = noStoreDamage()
  verdict: Verdict | undefined
  /** The storage of the current incarnation. */
  storage: NodeStorage | undefined
  meta: Meta | undefined
  /** While this is set, a full node does not restart, and a new process opens the store read-only. */
  staysFull = false
  /** The object buffer, which outlives the thread. */
  memory: SharedArrayBuffer | undefined
  listMemory: SharedArrayBuffer | undefined
  private highWater: number | undefined
  /** The high-water mark that survives a power failure. */
  private highWaterOnDisk: number | undefined
  /** The last synced batch of a store that was replaced by a copy. The other nodes remember it. */
  sequenceBeforeRestore = 0
  private newborn = true
  private starts = 0
  private history: History = emptyHistory
  private closed = true

  constructor(
    private readonly world: SimNodeWorld,
    readonly node: NodeId,
  ) {
    this.disk = createMemoryStore((task) => world.scheduleFor(node, diskMs, task))
  }

  get alive(): boolean {
    return !this.closed
  }

  /** The sequence number of the last synced batch. */
  get sequence(): number {
    return this.dispatcher?.engine.journal.syncedSequence ?? this.meta?.sequence ?? 0
  }

  /** The greatest timestamp of an object whose reaping this node knows of. */
  get purgedUntil(): Timestamp {
    const row = this.disk.peek(metaRow)
    return this.dispatcher?.engine.journal.purgedUntil ?? purgedUntilOf(row && decodeMeta(row))
  }

  private get store(): Store {
    return withBadBlocks(this.disk, () => this.damage.badRows)
  }

  /** The greatest timestamp that this node has written. */
  get stamped(): Timestamp {
    const row = this.disk.peek(metaRow)
    return this.dispatcher?.engine.journal.stampFloor ?? (row === undefined ? 0 : decodeMeta(row).stampFloor)
  }

  /** Starts a new incarnation: reads the store, recovers, and starts the dispatcher. */
  begin(startCount: number, ready: () => void): void {
    this.startCount = startCount
    this.closed = false
    const start = ++this.starts
    const { node, world } = this
    this.disk.read([metaRow, membershipRow], (_error, [row, history]) => {
      if (this.closed || start !== this.starts) return
      this.history = isBytes(history) ? decodeHistory(history) : emptyHistory
      this.meta = isBytes(row) ? decodeMeta(row) : undefined
      const { repairs } = world
      const synced = Math.max(this.highWaterOnDisk ?? 0, world.peersSaw(node))
      if (repairs.setAsideIfDamaged(this, this.newborn, synced)) this.emptyStore()
      const { record } = repairs.ledger
      const repair = repairs.copyFor(node)
      const isLeft = this.memory !== undefined
      this.memory ??= createObjectBuffer(world.memoryBytes)
      this.listMemory ??= createListMemory(world.memoryBytes)
      const memory = new ObjectBuffer(this.memory, { wall: () => world.wall(), endOf })
      const sources = {
        store: this.store,
        isMemoryAlone: false,
        memory,
        listMemory: this.listMemory,
        adopted: isLeft ? adoptMemory(memory) : undefined,
        ring: world.ring,
        replicaCount: world.replicasMax(),
        newborn: this.newborn,
        meta: this.meta,
        highWater: this.highWater,
        peersSaw: world.peersSaw(node),
        repair,
        purgedUntil: repairs.purgedUntil,
        latestStamp: Math.max(latestTimestampOf(world.nodes), record.stampFloor),
        wall: world.wall(),
        incarnation: world.draws.incarnation(node, start),
        corruption: undefined,
        full: this.staysFull && !isLeft ? new Error('ENOSPC: no space left on device') : undefined,
        begun: (_incarnation: Incarnation, sequence: number) => {
          this.noteHighWater(sequence, true)
          this.newborn = false
        },
      }
      recover(sources, (outcome) => {
        if (this.closed || start !== this.starts) return
        if (!('incarnationInfo' in outcome)) {
          // Any other error means that the disk has crashed, and this incarnation has died with it.
          if (!isCorruption(outcome.error)) return
          this.damage.isKnown = true
          return world.died(this, outcome.error.message)
        }
        repairs.ledger.noteStarted(node, record, repair?.discardedCopies ?? 0)
        this.run(outcome, memory, { logged: !isLeft && repair === undefined, full: sources.full })
        ready()
        if (sources.full !== undefined) world.full(this, sources.full.message)
      })
    })
  }

  private run(
    { verdict, incarnationInfo: begun, ...found }: Recovered,
    memory: ObjectBuffer,
    disk: Pick<NodeStorage, 'logged' | 'full'>,
  ): void {
    this.verdict = verdict
    const { world } = this
    const start = this.starts
    const current = () => !this.closed && start === this.starts
    const ports: NodePorts = {
      thread: this.node,
      now: () => world.now(),
      wall: () => world.wall(),
      random: world.draws.random(this.node),
      post: (envelope) => (current() ? world.post(this, envelope) : 'dead'),
      outside: () => {},
      wake: () => {
        if (current()) world.wake(this)
      },
      note: (text, detail = '') => world.note(`node ${this.node}: ${text}${detail}`),
      fatal: (error) => {
        if (!current()) return
        if (isDiskFull(error)) world.full(this, error.message)
        else world.died(this, error.message)
      },
      corruptionFound: () => {
        // The faults that tests inject with `wrapStore` would survive a repair.
        if (!current() || this.damage.badRows.length === 0) return
        this.damage.isKnown = true
        world.repairs.watch()
      },
      viewReceived: () => {},
      warms: world.warms,
      keepers: world.serving,
      logShifts: world.logShifts,
      ...world.stamps,
      deciders: world.decidersOf(this),
      generations: world.generations,
      homes: world.homes,
      front: world.front,
      serving: new ServingEntries(world.serving, this.node, this.startCount),
      antiEntropyEveryMs: world.antiEntropyEveryMs,
      isIdle: world.isIdle,
      ...(world.gossipEveryMs > 0 && world.members.gossip(this.node, this.history)),
      transitMsMax: transitMsOf(world.reapAfterMs),
      reapAfterMs: world.reapAfterMs,
      ...(world.rarely && { rarely: world.rarely }),
      ...(world.lateness && { lateness: world.lateness }),
      ...(world.load && { load: world.load }),
      ...(world.cacheDisk && { cacheDisk: world.cacheDisk(this.node) }),
      incarnationInfo: begun,
      storage: {
        memory,
        store: world.wrapStore(this.node, this.store),
        highWater: {
          note: (_incarnation, noted, isOnDisk) => this.noteHighWater(noted, isOnDisk),
        },
        ...disk,
        ...found,
      },
      peers: () => world.sequences(),
    }
    this.storage = ports.storage
    this.dispatcher = new NodeDispatcher(ports)
    this.dispatcher.vnodes.setLosses(world.repairs.ledger.record.losses)
    const self = singleAddress('host', this.node)
    const message = { type: 'ring-changed', ring: world.ring } as const
    this.dispatcher.receive({ to: self, from: self, request: 0, deadline: 0, message })
    this.sendReplicaCounts()
    world.wake(this)
  }

  /** Sends the current n of all buckets to the anti-entropy actor. */
  sendReplicaCounts(): void {
    const message = this.world.replicaCounts
    const to = singleAddress('anti-entropy', this.node)
    if (message === undefined) return
    this.dispatcher?.receive({ to, from: to, request: 0, deadline: 0, message })
    this.world.wake(this)
  }

  /** Returns the message that reports the exit of the current incarnation to the supervisor. */
  exitNotice(reason: string, { failure }: Pick<NodeExited, 'failure'>): NodeExited {
    return { type: 'node-exited', node: this.node, generation: this.startCount, reason, failure }
  }

  /** Kills the thread. Its memory is kept for the next incarnation, unless it started read-only. */
  die(): void {
    if (this.closed) return
    if (this.dispatcher !== undefined && this.storage !== undefined)
      this.storage.memory.isNodeComplete = !this.dispatcher.catchingUp
    if (this.dispatcher !== undefined && this.storage?.full !== undefined) this.memory = undefined
    this.closed = true
    this.dispatcher = undefined
    // Pending commits may or may not take effect, and the next incarnation gets no callback for them.
    this.disk = this.disk.crash('process')
  }

  /**
   * Simulates a process crash or a power failure. Memory is lost. The disk keeps the data that it had
   * promised to keep, and the fraction `keep` of the rest.
   */
  loseMemory(kind: 'process' | 'power', keep = 0): void {
    this.closed = true
    this.dispatcher = undefined
    this.memory = undefined
    this.disk = this.disk.crash(kind, keep)
    if (kind === 'power') this.highWater = this.highWaterOnDisk
  }

  private noteHighWater(sequence: number | undefined, isOnDisk: boolean): void {
    this.highWater = sequence
    if (isOnDisk) this.highWaterOnDisk = sequence
  }

  /** Kills the process and corrupts one row of the redo log, at the relative position `at` (0 <= at < 1). */
  corruptLog(at: number): void {
    this.loseMemory('process')
    this.disk.walk(redoBounds.after, redoBounds.before, Number.MAX_SAFE_INTEGER, (_error, rows) => {
      const chosen = rows[Math.floor(at * rows.length)]
      if (chosen === undefined) return
      const value = new Uint8Array(chosen.value)
      const byte = Math.floor(at * value.length)
      value[byte] = (value[byte] as number) ^ 0x10
      this.disk.commit([{ row: chosen.row, value }], 'disk', () => {})
    })
  }

  /**
   * Replaces the store with an older copy. With `withHighWater`, the whole directory is replaced, so the
   * high-water mark is lost too.
   */
  restore(backup: MemoryStore, withHighWater: boolean): void {
    this.sequenceBeforeRestore = this.highWaterOnDisk ?? 0
    this.loseMemory('power')
    this.disk = backup
    if (withHighWater) this.noteHighWater(undefined, true)
  }

  /** Empties the node's directory. */
  wipe(): void {
    this.loseMemory('power')
    this.noteHighWater(undefined, true)
    this.emptyStore()
  }

  private emptyStore(): void {
    this.disk = createMemoryStore((task) => this.world.scheduleFor(this.node, diskMs, task))
    this.damage = noStoreDamage()
    this.meta = undefined
  }
}

/** The duration of a batch or a read. */
const diskMs: Millis = 0.2
