// The nodes of a cluster, as the owning thread runs them. This class connects their threads (`Machine`) and
// the stored ring (`Membership`) to the supervisor and the claimant, which are actors and perform no I/O.

import { limits } from '../../base/limits.js'
import { sleep } from '../../base/retry.js'
import { collectSharedMemorySoon } from '../../base/system/shared-memory.js'
import type { NodeId } from '../../base/units.js'
import type { ClusterSettings } from '../../client/arguments/options.js'
import type { Buckets } from '../../client/catalog/buckets.js'
import type { ClientThread } from '../../client/cluster/client-thread.js'
import { missingFrom, upgrade } from '../../client/cluster/upgrade-steps.js'
import { fullText, loggedEvents } from '../../client/operator/logged-events.js'
import { threadTiming } from '../../client/watch/event-clock.js'
import type { MemberChange } from '../../core/membership/change.js'
import { encodeHistory } from '../../core/membership/history.js'
import { singleAddress, supervisorThread } from '../../core/protocol/address.js'
import type { Envelope, Protocol } from '../../core/protocol/envelope.js'
import type { Ring } from '../../core/ring/ring.js'
import type { BucketMode } from '../../runtime/background/bucket-modes.js'
import { hasClearedRecords } from '../../runtime/front/handover.js'
import { FrontMemory } from '../../runtime/front/memory.js'
import { ClearedKeys, Generations } from '../../runtime/shared/generations.js'
import { ServingTable } from '../../runtime/shared/serving-table.js'
import { setImmediate } from '../../runtime/threads/clock.js'
import { Machine } from '../../runtime/threads/machine.js'
import type { MachineEvents } from '../../runtime/threads/machine-options.js'
import type { Experiment } from '../../runtime/threads/node-task.js'
import { createSharedState, type SharedState, type Wire } from '../../runtime/threads/shared-state.js'
import { objectBytesMaxOf } from '../../storage/buffer/layout.js'
import type { DataDirectory } from '../../storage/data-directory.js'
import { NodeSettings } from '../catalog/node-settings.js'
import { DepartedHints } from '../operator/departed-hints.js'
import { Membership, type RingState } from '../operator/membership.js'
import { repairOptionsOf } from '../operator/repair-options.js'
import { untilAllUp } from './until-all-up.js'

/** The size of a message apart from its objects: addresses, the key and contexts. */
const messageOverheadBytes = 1024 * 1024
/** The shared memory of a node without objects. Objects take up to three times their size. */
const emptyNodeBytes = 4 * 1024 * 1024
const issueMsMax = 10_000
const askMsMax = 60_000
/** How often a node that has left is asked whether it has passed on its hints and leftovers. */
const leftoversEveryMs = 500
/** Each node starts ten comparisons a second (a few messages each): 256 partitions take about a minute. */
const antiEntropyEveryMs = 100

interface NodePorts {
  readonly directory: DataDirectory | undefined
  readonly experiment: Experiment | undefined
  /** The owning thread's client, whose dispatcher runs the supervisor and the claimant. */
  readonly client: () => ClientThread
  readonly started: (node: NodeId) => void
  readonly joined: (node: NodeId) => void
  /** Called when the number of nodes has changed, or is about to fall. */
  readonly resized: () => void
  readonly isClosing: () => boolean
  readonly replicasWritten: (bucket: string) => number
}

export class LocalNodes {
  readonly shared: SharedState
  readonly messageBytesMax: number
  readonly serving: ServingTable
  readonly machine: Machine
  readonly membership: Membership
  readonly nodeSettings: NodeSettings
  /** Undefined if there are no stores on disk. */
  readonly departedHints: DepartedHints | undefined
  /** The modes of buckets with objects, as reported by the nodes during startup. */
  private readonly modes: BucketMode[] = []

  constructor(
    private readonly settings: ClusterSettings,
    private readonly catalog: Buckets,
    stored: RingState,
    private readonly ports: NodePorts,
  ) {
    this.shared = createSharedState(stored.ring, settings.memory)
    const generations = new Generations(this.shared.generations)
    catalog.generations.share(generations)
    // After a crash, a cache may start in a later generation than its readers use. The nodes then discard its
    // records, and those readers would find the values that the records had replaced.
    const { front } = this.shared
    if (front && hasClearedRecords(new FrontMemory(front), new ClearedKeys(generations)))
      ports.directory?.fencePredecessor()
    // The largest message is a response with the objects of n replicas, each as large as an object buffer
    // allows. Nodes may join, so any n is possible.
    this.messageBytesMax = objectBytesMaxOf(settings.memory) * limits.replicasMax + messageOverheadBytes
    this.serving = new ServingTable(this.shared.serving, this.shared.partitions)
    this.machine = this.createMachine()
    this.nodeSettings = new NodeSettings(this.machine, catalog, () => this.ring.nodes)
    this.membership = new Membership(stored, {
      machine: this.machine,
      directory: ports.directory,
      buckets: catalog,
      shrinks: ports.resized,
      beginChange: (owners) => this.beginChange(owners),
      issue: (changes) => this.issueChanges(changes),
      stored: (ring, before) => this.ringStored(ring, before),
      hasDepartedHints: (node) => this.departedHints?.mayExistOn(node) === true,
      remove: (node) => void this.removeNode(node),
      log: settings.log,
    })
    const directory = settings.diskless === undefined ? ports.directory : undefined
    const { status } = this.machine
    this.departedHints =
      directory &&
      new DepartedHints(stored, {
        directory,
        settings,
        buckets: catalog,
        core: () => ports.client().core,
        purgedUntil: () =>
          Math.max(status.greatest('purgedUntil'), this.machine.repairs?.ledger.record.purgedUntil ?? 0),
        isClosing: ports.isClosing,
      })
  }

  /** Resolves when all nodes are up, and the catalog has the buckets that they found. */
  async start(isNewRing: boolean, acceptsLoss: boolean): Promise<void> {
    // A later version may place partitions differently, so the placement is stored.
    if (isNewRing) this.catalog.queue.runNow(this.membership.write())
    await this.machine.openAll(acceptsLoss)
    await untilAllUp({
      nodes: () => this.ring.nodes.filter((node) => !this.machine.repairs?.isPostponed(node)),
      view: () => this.ports.client().dispatcher.view,
      status: this.machine.status,
      directory: this.ports.directory,
    })
    upgrade('objects', { buckets: this.catalog, reported: this.modes.splice(0) })
  }

  /**
   * Call this after the nodes have stopped. It is deferred, so that the caller can drop the cluster first.
   */
  releaseMemory(): void {
    const { memory, nodes, threads } = this.settings
    // Only without worker threads does a collection cost more than the cluster's start.
    const used = 3 * this.machine.status.greatest('bufferBytes')
    const listBytes = this.shared.lists.reduce((sum, lists) => sum + (lists?.byteLength ?? 0), 0)
    const resident = threads === 0 ? nodes * (emptyNodeBytes + used) + listBytes : undefined
    setImmediate(() => collectSharedMemorySoon(memory * nodes, resident)).unref()
  }

  private createMachine(): Machine {
    const { settings, shared, messageBytesMax } = this
    const { directory, experiment, client, started, joined } = this.ports
    const events: MachineEvents = {
      ready: (node, generation, report) => {
        const text = `node ${node} is up (start ${generation}): ${report.reason}`
        settings.log(report.amnesia ? 'error' : 'info', text)
        this.notify('supervisor', { type: 'node-ready', node, generation })
        started(node)
        this.nodeSettings.sendAll([node])
        this.modes.push(...report.modes)
      },
      exited: (node, generation, error) => {
        settings.log('warn', `node ${node} ended: ${error?.message ?? 'no reason given'}`)
        client().core.current.requests.nodeLost(node, generation)
        if (this.machine.repairs?.isPostponed(node)) this.notify('supervisor', { type: 'node-full', node })
        const reason = error?.message ?? 'ended'
        this.notify('supervisor', { type: 'node-exited', node, generation, reason, failure: true })
      },
      slow: (node, silentMs) => this.notify('supervisor', { type: 'node-slow', node, silentMs }),
      ...loggedEvents(settings.log, settings.dir),
      responsive: (node) => this.notify('supervisor', { type: 'node-responsive', node }),
      full: (node) => {
        settings.log('error', fullText(node))
        this.notify('supervisor', { type: 'node-full', node })
      },
    }
    const stores = settings.diskless === undefined ? directory : undefined
    const options = {
      ring: () => this.ring,
      replicaCount: () => this.catalog.replicasMax(),
      findsBuckets: () => missingFrom(this.catalog),
      nodeDirectory: stores && ((node: NodeId) => stores.nodeDirectory(node)),
      removeNodeDirectory:
        stores &&
        ((node: NodeId, renews: boolean) => stores.queue.run(stores.steps.removeNode(node, renews))),
      repair: stores && repairOptionsOf(stores, this.catalog, this.ports.replicasWritten),
      store: settings.store ?? 'rocksdb',
      newborn: stores === undefined || stores.created,
      messageBytesMax,
      memoryBytes: settings.memory,
      history: () => encodeHistory(this.membership.history),
      threads: settings.threads,
      gossipEveryMs: settings.gossipEveryMs,
      antiEntropyEveryMs,
      reapAfterMs: settings.reapAfterMs,
      experiment,
      connect: (wire: Wire) => client().transport.connect(wire),
      joined,
      fencePredecessor: () => directory?.fencePredecessor(),
    }
    return new Machine(shared, options, events)
  }

  private notify<K extends 'supervisor' | 'claimant'>(actor: K, message: Protocol[K]): void {
    const to = singleAddress(actor, supervisorThread)
    const from = singleAddress('machine', supervisorThread)
    this.ports.client().receive({ to, from, request: 0, deadline: 0, message })
  }

  /** Handles the messages that this thread's actors send to the machine and to this class. */
  receive({ message }: Envelope): void {
    if (message.type === 'spawn') void this.machine.spawn(message.node)
    else if (message.type === 'mark-failed') {
      this.machine.markFailed(message.node)
      this.settings.log(
        'error',
        `node ${message.node} has failed too often in a row; it is restarted only every ${limits.retryMs / 1000} seconds`,
      )
    } else if (message.type === 'persist-ring') {
      this.serving.setEpoch(message.ring.epoch)
      this.membership.keep(message.ring)
    }
  }

  private ringStored(ring: Ring, before: Ring): void {
    if (ring.nodes.length !== before.nodes.length) this.nodeSettings.sendMemoryLimits()
    this.notify('claimant', { type: 'ring-persisted', epoch: ring.epoch, copies: ring.change?.copies ?? 0 })
    if (ring.change === undefined) this.ports.resized()
  }

  private get ring(): Ring {
    return this.membership.ring
  }

  private beginChange(owners: Uint16Array): void {
    // Gossip can start a change while the cluster is opening.
    this.ports.directory?.fencePredecessor()
    const replicaCount = this.catalog.replicasMax()
    this.notify('claimant', { type: 'change-owners', owners: Array.from(owners), copies: replicaCount })
  }

  /** Issues a membership change. Any node can do that, and gossip informs the others. */
  private issueChanges(changes: readonly MemberChange[]): Promise<unknown> {
    const { nodes } = this.ring
    const node = nodes.find((each) => this.machine.status.state(each) === 'up') ?? (nodes[0] as NodeId)
    const to = singleAddress('gossip', node)
    const { requests } = this.ports.client().core.current
    return requests.sendTo(to, { type: 'change-membership', changes }, issueMsMax, undefined)
  }

  /** A node that is restarting is awaited. One that has failed for good cannot pass anything on. */
  private async mayHoldOnlyCopy(node: NodeId): Promise<boolean> {
    const state = this.machine.status.state(node)
    if (this.ports.isClosing() || state === 'failed' || state === 'draining') return false
    if (state === 'dead' || state === 'starting') return true
    const asked = this.machine.control(node)?.call((control) => control.mayHoldOnlyCopy(), askMsMax)
    return (await asked?.catch(() => true)) === true
  }

  /** Stops a node that has left the cluster, once it has passed on its hints and leftovers. */
  private async removeNode(node: NodeId): Promise<void> {
    while (await this.mayHoldOnlyCopy(node)) await sleep(threadTiming, leftoversEveryMs)
    const generation = this.machine.status.startCount(node)
    const reason = 'left the cluster'
    this.notify('supervisor', { type: 'node-exited', node, generation, reason, failure: false })
    await this.machine.remove(node).catch((error: Error) => {
      this.settings.log('warn', `the data of node ${node} could not be deleted: ${error.message}`)
    })
    this.notify('supervisor', { type: 'node-removed', node })
    this.settings.log('info', `node ${node} has left the cluster`)
  }
}
