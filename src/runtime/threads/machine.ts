// Starts and stops node threads. The machine carries out the supervisor's decisions and reports what
// happened. It makes no decisions itself.
//
// Invariant: an incarnation is fenced in the status table before its thread is terminated, so other threads
// ignore anything that it still sends.

import { RingspunError } from '../../base/errors.js'
import type { Millis, NodeId } from '../../base/units.js'
import { supervisorThread } from '../../core/protocol/address.js'
import { ringToJson } from '../../core/ring/ring.js'
import type { Timestamp } from '../../core/versions/object.js'
import { createObjectBuffer, ownerOf } from '../../storage/buffer/layout.js'
import { removeDirectory } from '../../storage/directories.js'
import { setAside } from '../../storage/missing-store.js'
import { stampFloorOf } from '../../storage/recovery.js'
import { isCorruption } from '../../storage/store.js'
import { DeciderTable } from '../shared/decider-table.js'
import { ServingTable } from '../shared/serving-table.js'
import { StatusTable, type ThreadState } from '../shared/status-table.js'
import { now, setTimeout, wall } from './clock.js'
import type { OpenReport, RemoteControl } from './control.js'
import { Switchboard } from './exchange.js'
import { CorruptionReports, hasFullDisk, obstacleToNewStore } from './full-disk.js'
import {
  endThread,
  type Life,
  type MachineEvents,
  type MachineOptions,
  safeToEnd,
  startThread,
} from './machine-options.js'
import type { NodeTask } from './node-task.js'
import { NodeWatch } from './node-watch.js'
import type { Pulse } from './pulse.js'
import { addNode, type SharedState, wireBetween } from './shared-state.js'

/** The time limit for opening a store. RocksDB replays its log at about 2 microseconds per record. */
const openMsMax: Millis = 120_000
const drainMsMax: Millis = 60_000
/** How long a graceful shutdown waits for nodes that are restarting, and how often it polls them. */
const restartMsMax: Millis = 10_000
const checkEveryMs: Millis = 10
const restarting: readonly ThreadState[] = ['dead', 'starting']

export class Machine {
  readonly status: StatusTable
  readonly switchboard = new Switchboard(supervisorThread)
  private readonly shared: SharedState
  private readonly options: MachineOptions
  private readonly events: MachineEvents
  /** The current or most recent incarnation of each node. */
  private readonly lives = new Map<NodeId, Life>()
  /** Nodes that have started serving at least once in this process. */
  private readonly experienced = new Set<NodeId>()
  private readonly watch: NodeWatch
  /** Nodes whose next incarnation starts with an empty store and empty memory. */
  private readonly wiped = new Set<NodeId>()
  /** Nodes whose last incarnation found its store corrupt. */
  private readonly damaged = new Set<NodeId>()
  private readonly damages: CorruptionReports
  /** Nodes that joined the cluster in this process. */
  private readonly joined = new Set<NodeId>()
  /** Once true, only `drainAll` starts nodes. */
  private isClosing = false

  constructor(shared: SharedState, options: MachineOptions, events: MachineEvents) {
    this.shared = shared
    this.status = new StatusTable(shared.status, shared.counters)
    this.options = options
    this.events = events
    this.damages = new CorruptionReports(this.status, events.storeKept)
    this.watch = new NodeWatch(this.status, this.lives, events, this.damages)
  }

  /** The timer that the owning thread uses to check on the nodes. */
  get pulse(): Pulse {
    return this.watch.pulse
  }

  /**
   * Starts all nodes. Every store is opened first, so that each node learns what the others remember about
   * it.
   */
  async openAll(): Promise<void> {
    const { nodes } = this.options.ring()
    const reports = await Promise.all(nodes.map((node) => this.openNode(node)))
    // Usually all nodes share one disk. Nodes that still found enough space to start would soon run out and
    // fail.
    if (reports.some(({ onlyReads }) => onlyReads))
      await Promise.all(nodes.map((node) => this.control(node)?.call((each) => each.onlyRead(), openMsMax)))
    const floors = reports.map(({ meta, latestStamp }) => stampFloorOf(meta, undefined, latestStamp, wall()))
    const latestStamp = Math.max(...floors)
    new DeciderTable(this.shared.deciders).startAbove(latestStamp)
    const started = nodes.map((node, index) => {
      let sequence = 0
      for (const report of reports) sequence = Math.max(sequence, report.meta?.peers[node] ?? 0)
      if (!reports[index]?.needsMemory) return this.startNode(node, sequence, latestStamp)
      return this.startNode(node, sequence, latestStamp, this.renewMemory(node))
    })
    await Promise.all(started)
  }

  /** Restarts a node. A failure is reported as an exit. */
  async spawn(node: NodeId): Promise<void> {
    if (this.isClosing) return
    const last = this.lives.get(node)
    try {
      await this.restart(node)
    } catch (error) {
      // The new thread's exit reports the failure. Terminate the thread if it is still running.
      this.kill(node, error as Error)
      // No new thread was started.
      if (last !== undefined && this.lives.get(node) === last && !this.isClosing)
        this.events.exited(node, last.generation, error as Error)
    }
  }

  private async restart(node: NodeId, isLast = false): Promise<void> {
    await this.openNode(node, isLast)
    await this.startNode(node, this.status.counter(node, 'sequence'))
  }

  private async openNode(node: NodeId, isLast = false): Promise<OpenReport> {
    await this.lives.get(node)?.exited
    if (this.isClosing && !isLast) throw new RingspunError('closed', 'the cluster is closing')
    const isWiped = this.wiped.has(node)
    if (isWiped) this.deleteData(node)
    this.wiped.delete(node)
    const hasOnlyRead = this.lives.get(node)?.onlyReads === true
    // The new incarnation recovers from the store alone, like the first one in a process.
    if (hasOnlyRead) this.renewMemory(node)
    const isEmpty = isWiped || hasOnlyRead || (this.damaged.delete(node) && this.replaceStore(node))
    const life = this.startLife(node, isEmpty)
    return life.control.call((control) => control.open(), openMsMax)
  }

  /**
   * Moves a corrupt store aside and gives the node an empty one, if the other nodes can fill it. The object
   * buffer is replaced too, because it depends on the rows of the old store.
   */
  private replaceStore(node: NodeId): boolean {
    const dir = this.options.nodeDirectory?.(node)
    if (dir === undefined) return false
    const obstacle = obstacleToNewStore(this.status, node, this.lives.keys())
    const aside = obstacle === undefined ? setAside(dir, this.options.store) : undefined
    if (aside === undefined) {
      const reason =
        'no other node has an intact store, or too many stores of this node are set aside already'
      this.damages.reportKept(node, obstacle ?? reason)
      return false
    }
    this.damages.forget(node)
    this.events.setAside(node, aside)
    this.renewMemory(node)
    return true
  }

  /** `latestStamp` is the highest timestamp that any node has written. */
  private async startNode(
    node: NodeId,
    sequenceSeen: number,
    latestStamp: Timestamp = this.status.greatest('stampFloor'),
    memory?: SharedArrayBuffer,
  ): Promise<void> {
    const life = this.lives.get(node) as Life
    const report = await life.control.call(
      (control) => control.start(sequenceSeen, latestStamp, memory),
      openMsMax,
    )
    if (life.isEnding) throw new RingspunError('node-failed', `node ${node} exited during startup`, { node })
    life.hasStarted = true
    life.onlyReads = report.onlyReads
    this.status.setState(node, 'up')
    this.events.ready(node, life.generation, report)
    this.watch.checkDisk(node)
  }

  private startLife(node: NodeId, isEmpty: boolean): Life {
    const generation = this.status.startLife(node)
    this.status.setState(node, 'starting')
    const { life, port, gate } = startThread(generation)
    this.switchboard.join(node, port.near)
    this.lives.set(node, life)
    const task = this.task(node, generation, port.far, gate, isEmpty)
    const done = life.pool.run(task, { transferList: [port.far] })
    done.then(
      () => this.taskEnded(node, life, undefined),
      (error: Error) => this.taskEnded(node, life, error),
    )
    return life
  }

  private task(
    node: NodeId,
    generation: number,
    port: NodeTask['port'],
    gate: SharedArrayBuffer,
    isEmpty: boolean,
  ): NodeTask {
    const { options } = this
    return {
      node,
      generation,
      shared: this.shared,
      port,
      ring: ringToJson(options.ring()),
      copies: options.copies(),
      dir: options.nodeDirectory?.(node),
      store: options.store,
      gate,
      // The node cannot be missing any write that it acknowledged: the cluster was created (or the node
      // joined) in this process, no incarnation of the node has served yet, and its store was not replaced
      // because of corruption.
      newborn:
        (options.newborn || this.joined.has(node)) &&
        !this.experienced.has(node) &&
        (!isEmpty || this.joined.has(node)),
      hasPredecessor: generation > 1 && !isEmpty,
      isLeft: generation === 1 && ownerOf(this.shared.memories[node] as SharedArrayBuffer).node !== 0,
      messageBytesMax: options.messageBytesMax,
      history: options.history(),
      gossipEveryMs: options.gossipEveryMs,
      antiEntropyEveryMs: options.antiEntropyEveryMs,
      reapAfterMs: options.reapAfterMs,
      experiment: options.experiment,
      findsModes: options.findsModes(),
    }
  }

  /** Handles the end of an incarnation's task, whether the task finished or its thread died. */
  private async taskEnded(node: NodeId, life: Life, error: Error | undefined): Promise<void> {
    if (life.isEnding) return
    // The response to the final drain may still be in flight.
    if (this.isClosing && error === undefined) return
    life.isEnding = true
    if (life.onlyReads) this.endReaders(error)
    this.fence(node, life)
    // The reason for terminating a thread is more informative than its exit error.
    const reason = life.killed?.reason ?? error
    const why = reason === undefined ? '' : `: ${reason.message}`
    life.control.end(new RingspunError('node-failed', `node ${node} has ended${why}`, { node }, reason))
    await endThread(life)
    await life.exited
    this.watch.forget(node)
    if (reason !== undefined && isCorruption(reason)) this.damaged.add(node)
    this.events.exited(node, life.generation, reason)
  }

  /**
   * Called when there is space again for the nodes that started read-only on a full disk. If any of them may
   * be missing writes, they all restart together, because a node does not fetch missing writes from peers
   * whose disk is full.
   */
  private endReaders(reason: Error | undefined): void {
    const readers = [...this.lives.keys()].filter((node) => this.lives.get(node)?.onlyReads)
    if (readers.every((node) => this.status.isComplete(node))) return
    for (const node of readers) this.kill(node, reason)
  }

  private fence(node: NodeId, life: Life): void {
    if (life.hasStarted && !this.status.isAlive(node, life.generation)) return
    if (life.hasStarted) this.experienced.add(node)
    this.status.fence(node, life.generation)
    this.status.setState(node, this.isClosing ? 'draining' : 'dead')
  }

  /** Terminates a node's thread immediately, as a crash would. */
  kill(node: NodeId, reason?: Error): void {
    const life = this.lives.get(node)
    if (life === undefined || life.isEnding || life.killed !== undefined) return
    life.killed = { reason }
    this.fence(node, life)
    void safeToEnd(life).then(() => life.worker?.terminate())
  }

  /** Kills a node. Its next incarnation starts empty and fetches all data from the other replicas. */
  async wipe(node: NodeId): Promise<void> {
    const life = this.lives.get(node)
    this.wiped.add(node)
    this.kill(node)
    await life?.exited
  }

  /** Connects all running nodes to a new thread. */
  introduce(thread: NodeId): Promise<void>[] {
    return [...this.lives].map(async ([node, life]) => {
      const wire = wireBetween(this.shared, node, thread)
      if (wire === undefined || life.isEnding) return
      try {
        await life.control.call((control) => control.connect(wire), openMsMax)
      } catch {
        // The node has died. Its next incarnation starts with all mailboxes connected.
      }
    })
  }

  /** Starts a node that is joining the cluster, after connecting all other threads to it. */
  async add(node: NodeId): Promise<void> {
    addNode(this.shared, node, this.options.memoryBytes)
    const own = wireBetween(this.shared, supervisorThread, node)
    if (own !== undefined) this.options.connect(own)
    await Promise.all(this.introduce(node))
    this.options.joined(node)
    this.joined.add(node)
    this.deleteData(node)
    await this.openNode(node)
    await this.startNode(node, 0)
  }

  /** True for a node that was started, whether or not it is running. */
  has(node: NodeId): boolean {
    return this.lives.has(node)
  }

  /** Drains a node that has left the cluster, stops it, and deletes its data. */
  async remove(node: NodeId): Promise<void> {
    // `drainAll` stops it along with the others, and it leaves when the cluster is next opened.
    if (this.isClosing) return
    const life = this.lives.get(node)
    this.lives.delete(node)
    this.watch.forget(node)
    if (life !== undefined && !life.isEnding) {
      life.isEnding = true
      if (life.hasStarted) await life.control.call((control) => control.drain(), drainMsMax).catch(() => {})
      this.fence(node, life)
      life.control.end(new RingspunError('closed', `node ${node} has left the cluster`))
      await endThread(life)
      await life.exited
    }
    this.experienced.delete(node)
    this.joined.delete(node)
    this.status.setState(node, 'none')
    // Its hints have been delivered, or are lost with its data.
    new ServingTable(this.shared.serving, this.shared.partitions).clearHints(node)
    const dir = this.options.nodeDirectory?.(node)
    if (dir !== undefined) removeDirectory(dir)
  }

  /** Gives the node an empty object buffer for its next incarnation. */
  private renewMemory(node: NodeId): SharedArrayBuffer {
    const memory = createObjectBuffer(this.options.memoryBytes)
    this.shared.memories[node] = memory
    return memory
  }

  private deleteData(node: NodeId): void {
    const dir = this.options.nodeDirectory?.(node)
    if (dir !== undefined) removeDirectory(dir)
    this.renewMemory(node)
  }

  /** Marks the node as failed. The supervisor still tries to restart it occasionally. */
  markFailed(node: NodeId): void {
    this.status.setState(node, 'failed')
  }

  control(node: NodeId): RemoteControl | undefined {
    return this.lives.get(node)?.control
  }

  /** True while a node is about to restart. Its memory may hold writes that are not logged yet. */
  private get isRestarting(): boolean {
    if (this.options.nodeDirectory === undefined) return false
    return [...this.lives.keys()].some((node) => restarting.includes(this.status.state(node)))
  }

  /**
   * Shuts down all nodes gracefully: each flushes, fsyncs and closes its store. Returns the errors of the
   * nodes that failed.
   */
  async drainAll(): Promise<Error[]> {
    const until = now() + restartMsMax
    while (this.isRestarting && now() < until)
      await new Promise((resolve) => setTimeout(resolve, checkEveryMs))
    this.isClosing = true
    this.watch.stop()
    const errors: Error[] = []
    await Promise.all(
      [...this.lives.keys()].map(async (node) => {
        try {
          const life = await this.lifeToDrain(node)
          if (life?.hasStarted) await life.control.call((control) => control.drain(), drainMsMax)
        } catch (error) {
          errors.push(error as Error)
        }
        const life = this.lives.get(node)
        if (life === undefined || life.isEnding) return life?.exited
        life.isEnding = true
        this.status.fence(node, life.generation)
        life.control.end(new RingspunError('closed', 'the cluster is closed'))
        await endThread(life)
        await life.exited
      }),
    )
    return errors
  }

  /**
   * Returns the incarnation to drain. If the node is down, or its disk was full when it last wrote, its
   * memory may hold unflushed objects that would be lost with the process. In that case, the node is
   * restarted one last time.
   */
  private async lifeToDrain(node: NodeId): Promise<Life | undefined> {
    const life = this.lives.get(node)
    if (life !== undefined && !life.isEnding && !life.onlyReads && hasFullDisk(this.status, node)) {
      this.kill(node)
      await life.exited
    }
    if (life === undefined || (life.killed === undefined && !life.isEnding)) return life
    await life.exited
    if (this.options.nodeDirectory === undefined || this.status.counter(node, 'dirtyBytes') === 0)
      return undefined
    await this.restart(node, true)
    return this.lives.get(node)
  }

  /** Terminates all threads immediately, as a crash would. */
  async destroyAll(): Promise<void> {
    this.isClosing = true
    this.watch.stop()
    for (const [node, life] of this.lives) {
      if (!life.isEnding) this.fence(node, life)
      life.isEnding = true
      life.control.end(new RingspunError('closed', 'the cluster is closed'))
    }
    await Promise.all([...this.lives.values()].map(endThread))
  }
}
