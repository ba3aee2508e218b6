// An open cluster in its owning thread. It holds the shared memory, the node threads, the membership and the
// bucket properties. This thread's dispatcher runs the supervisor, the claimant, and the gateway for this
// thread's requests.

import { gossipDefaults } from '../../actors/gossip/gossip.js'
import { RingspunError } from '../../base/errors.js'
import { cacheBucketPrefix } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import { collectSharedMemorySoon } from '../../base/system/shared-memory.js'
import type { NodeId } from '../../base/units.js'
import type { MemberChange } from '../../core/membership/change.js'
import { encodeHistory } from '../../core/membership/history.js'
import { singleAddress, supervisorThread } from '../../core/protocol/address.js'
import type { ClaimantMessage, Envelope, SupervisorMessage } from '../../core/protocol/envelope.js'
import { transitMsOf } from '../../core/protocol/reap.js'
import type { Ring } from '../../core/ring/ring.js'
import { type BucketMode, latestModes } from '../../runtime/background/bucket-modes.js'
import type { ClientDispatcher } from '../../runtime/client-dispatcher.js'
import { Generations } from '../../runtime/shared/generations.js'
import { ServingTable } from '../../runtime/shared/serving-table.js'
import { now, setImmediate } from '../../runtime/threads/clock.js'
import { Links } from '../../runtime/threads/links.js'
import { Machine } from '../../runtime/threads/machine.js'
import type { MachineEvents } from '../../runtime/threads/machine-options.js'
import type { Experiment } from '../../runtime/threads/node-task.js'
import { pollUntil } from '../../runtime/threads/poll-until.js'
import { createSharedState, type SharedState, type Wire } from '../../runtime/threads/shared-state.js'
import { within } from '../../runtime/threads/within.js'
import { objectBytesMaxOf } from '../../storage/buffer/layout.js'
import type { DataDirectory } from '../../storage/data-directory.js'
import type { BucketProperties, Cluster as ClusterApi, ClusterHandle, RequestOptions } from '../api/api.js'
import type { Faults } from '../api/operator.js'
import type { ClusterStatus, Comparison, StatusOptions } from '../api/reports.js'
import { checkBucketName } from '../arguments/keys.js'
import { type ClusterSettings, checkBucketOptions, publicOptions } from '../arguments/options.js'
import { AttachedThreads } from '../attach/attached-threads.js'
import type { AttachPort, Route } from '../attach/handle.js'
import { ClusterBucket } from '../bucket/bucket.js'
import { countExpiring, type KeyCount } from '../bucket/count.js'
import { ValueReads } from '../bucket/value-reads.js'
import { Buckets } from '../catalog/buckets.js'
import type { WithDatabases } from '../catalog/databases.js'
import { LeftoverOptions } from '../catalog/leftover-options.js'
import { ManagedQuorums } from '../catalog/managed-quorums.js'
import { NodeSettings } from '../catalog/node-settings.js'
import { type GatePorts, refusesWrite } from '../catalog/write-gate.js'
import type { HostHome } from '../home/host-home.js'
import { LocalAdmin } from '../operator/admin.js'
import { BucketChanges } from '../operator/bucket-changes.js'
import { LocalFaults } from '../operator/faults.js'
import { fullText, keptModesText, loggedEvents } from '../operator/logged-events.js'
import { Membership, type RingState } from '../operator/membership.js'
import { repairOptionsOf } from '../operator/repair-options.js'
import { statusOf } from '../operator/status.js'
import { Housekeeping } from '../transactions/housekeeping.js'
import { ClientThread } from './client-thread.js'
import { ClusterBase } from './cluster-base.js'
import type { ClusterCore } from './core.js'
import { untilAllUp } from './until-all-up.js'

/** The size of a message apart from its objects: addresses, the key and contexts. */
const messageOverheadBytes = 1024 * 1024

export class LocalCluster extends ClusterBase implements ClusterApi, WithDatabases {
  readonly options: ClusterApi['options']
  /** The node threads. Exposed for tests. */
  readonly machine: Machine
  readonly faults: Faults
  readonly admin: LocalAdmin
  private readonly membership: Membership
  private readonly home: HostHome | undefined
  protected readonly buckets_: Buckets
  protected readonly client: ClientThread
  readonly core: ClusterCore
  /** Still undefined during part of the constructor, when the first notifications may already arrive. */
  private readonly attached: AttachedThreads
  private readonly serving: ServingTable
  private readonly housekeeping: Housekeeping
  private readonly managed: ManagedQuorums
  private readonly nodeSettings: NodeSettings
  readonly bucketChanges: BucketChanges
  private readonly openedAt = now()
  private closing: Promise<void> | undefined
  private hasLostDirectory = false
  directoryLost: (error: RingspunError) => void = () => {}
  /** Called just before the directory is unlocked for other processes. */
  leaving: () => void = () => {}
  /** Whether a process of an earlier release is connected, and might open the directory next. */
  mayRollBack: () => boolean = () => false
  /** Whether the data directory is known to be marked as containing data types. */
  private hasTypes = false
  /** The modes of buckets with objects, as reported by the nodes during startup. */
  private readonly modes: BucketMode[] = []

  constructor(
    private readonly settings: ClusterSettings,
    private readonly directory: DataDirectory | undefined,
    kept: RingState,
    private readonly id: string,
    home?: HostHome,
    experiment?: Experiment,
  ) {
    super()
    const { ring } = kept
    this.home = home
    this.buckets_ = new Buckets(settings, directory)
    this.options = publicOptions(settings, ring)
    const shared = createSharedState(ring, settings.memory)
    this.buckets_.generations.share(new Generations(shared.generations))
    // The largest message is a response with the objects of n replicas, each as large as an object buffer
    // allows. A merge can be twice the size of one object.
    const copies = Math.max(2, Math.min(settings.nodes, limits.replicasMax))
    const messageBytesMax = objectBytesMaxOf(settings.memory) * copies + messageOverheadBytes
    this.serving = new ServingTable(shared.serving, shared.partitions)
    this.machine = this.makeMachine(shared, messageBytesMax, experiment)
    const replicasMax = () => this.buckets_.replicasMax()
    this.nodeSettings = new NodeSettings(this.machine, this.buckets_, () => this.ring.nodes)
    this.membership = this.makeMembership(kept)
    this.faults = new LocalFaults(this.machine, new Links(shared.links), () => this.ring.nodes)
    this.client = this.makeClient(shared, ring, messageBytesMax)
    this.core = this.client.core
    this.housekeeping = new Housekeeping({
      core: this.core,
      shared,
      buckets: this.buckets_,
      directory,
      nodes: () => this.ring.nodes,
      mayRollBack: () => this.mayRollBack(),
    })
    this.attached = new AttachedThreads({
      housekeeping: this.housekeeping,
      shared,
      machine: this.machine,
      settings,
      id,
      openedAt: this.openedAt,
      messageBytesMax,
      buckets: this.buckets_,
      core: this.core,
      admin: () => this.admin,
      ring: () => this.dispatcher.gateway.ring ?? this.ring,
      view: () => this.dispatcher.view,
    })
    this.buckets_.generations.confirm = () => this.attached.confirm()
    home?.serve(this, (news) => this.attached.broadcastHome(news))
    this.managed = this.makeManaged(shared)
    this.bucketChanges = this.makeBucketChanges()
    this.leftovers = new LeftoverOptions(() => this.buckets_, settings.log)
    this.followBuckets()
    const transfers = () => this.dispatcher.transfers
    this.admin = new LocalAdmin(this.machine, this, this.membership, replicasMax, transfers)
  }

  private makeMembership(kept: RingState): Membership {
    const { directory, settings } = this
    return new Membership(kept, {
      machine: this.machine,
      directory,
      copies: () => this.buckets_.replicasMax(),
      nodesMin: () => this.buckets_.nodesMin(),
      shrinks: () => this.managed.review(),
      bytes: () => this.status().nodes.reduce((sum, node) => sum + node.bufferBytes, 0),
      beginChange: (owners) => this.beginChange(owners),
      issue: (changes) => this.issueChanges(changes),
      stored: (ring, before) => this.ringStored(ring, before),
      remove: (node) => void this.removeNode(node),
      log: settings.log,
    })
  }

  private makeBucketChanges(): BucketChanges {
    return new BucketChanges({
      core: this.core,
      buckets: this.buckets_,
      travelMs: transitMsOf(this.settings.reapAfterMs),
      nodes: () => this.status().nodes,
      hasHints: (owner) => this.serving.hasHintsBeside(owner, []),
      announce: (name, drains) => this.attached.announceBucket(name, drains),
    })
  }

  private makeManaged(shared: SharedState): ManagedQuorums {
    const { core, settings, membership, machine } = this
    return new ManagedQuorums({ core, settings, shared, membership, machine, buckets: this.buckets_ })
  }

  private followBuckets(): void {
    const { home, settings } = this
    this.buckets_.changed = (name, given) => {
      this.managed.publish(name)
      this.attached.broadcastBucket([name, given])
      if (given.n !== undefined && !name.startsWith(cacheBucketPrefix)) this.nodeSettings.sendReplicaCounts()
      if (given.indexes !== undefined) this.nodeSettings.sendIndexes()
      if (given.memory !== undefined) this.nodeSettings.sendMemoryLimits()
      home?.bucketChanged(name)
    }
    this.buckets_.removed = (name) => {
      this.attached.broadcastDrop(name)
      this.managed.forget(name)
      this.nodeSettings.sendAll()
    }
    this.buckets_.joinsHome = () => home?.bucketJoins()
    this.buckets_.modeChanged = (name, from, to) => {
      settings.log(
        'warn',
        `bucket ${name} changes conflicts from '${from}' to '${to}'; existing values are kept`,
      )
    }
  }

  private makeClient(shared: SharedState, ring: Ring, messageBytesMax: number): ClientThread {
    const { settings, membership, machine } = this
    const { history } = membership
    const generation = machine.status.startIncarnation(supervisorThread)
    machine.status.setState(supervisorThread, 'up')
    const gate: GatePorts = {
      buckets: this.buckets_,
      record: (name) => this.buckets_.record(name),
      reply: (response) => this.core.requests.receive(response),
    }
    return new ClientThread({
      intercept: (envelope) => refusesWrite(gate, envelope),
      shared,
      thread: supervisorThread,
      generation,
      messageBytesMax,
      exchange: machine.switchboard,
      pulse: machine.heartbeatTimer,
      ring,
      settings,
      isSupervisor: true,
      propertiesOf: (bucket) => this.buckets_.get(bucket),
      creationOf: (bucket) => this.buckets_.creationOf(bucket),
      beginGeneration: (bucket) => this.buckets_.generations.begin(bucket),
      declareTypes: () => this.declareTypes(),
      declareTransactional: (bucket) => {
        this.managed.cover(bucket)
        return this.housekeeping.declare(bucket)
      },
      home: this.home,
      outside: (envelope) => this.receiveOutside(envelope),
      more: {
        gossip: { ...gossipDefaults, everyMs: settings.gossipEveryMs, fanout: 0, history, seeds: [] },
        membershipReceived: (history) => membership.merge(history),
        news: (message) => this.attached?.broadcast(message),
        isIdle: () => machine.status.isIdle,
      },
    })
  }

  declareTypes(): undefined {
    if (!this.hasTypes) this.directory?.need('types')
    this.hasTypes = true
  }

  get dispatcher(): ClientDispatcher {
    return this.client.dispatcher
  }

  private makeMachine(shared: SharedState, messageBytesMax: number, experiment?: Experiment): Machine {
    const { settings, directory } = this
    const events: MachineEvents = {
      ready: (node, generation, report) => {
        const text = `node ${node} is up (start ${generation}): ${report.reason}`
        settings.log(report.amnesia ? 'error' : 'info', text)
        this.notifySupervisor({ type: 'node-ready', node, generation })
        this.admin.nodeStarted(node)
        this.nodeSettings.sendAll([node])
        this.modes.push(...report.modes)
      },
      exited: (node, generation, error) => {
        settings.log('warn', `node ${node} ended: ${error?.message ?? 'no reason given'}`)
        this.core.requests.nodeLost(node)
        if (this.machine.repairs?.isPostponed(node)) this.notifySupervisor({ type: 'node-full', node })
        const reason = error?.message ?? 'ended'
        this.notifySupervisor({ type: 'node-exited', node, generation, reason, failure: true })
      },
      slow: (node, silentMs) => this.notifySupervisor({ type: 'node-slow', node, silentMs }),
      ...loggedEvents(settings.log),
      responsive: (node) => this.notifySupervisor({ type: 'node-responsive', node }),
      full: (node) => {
        settings.log('error', fullText(node))
        this.notifySupervisor({ type: 'node-full', node })
      },
    }
    const stores = settings.diskless === undefined ? directory : undefined
    const options = {
      ring: () => this.ring,
      copies: () => this.buckets_.replicasMax(),
      findsBuckets: () => this.buckets_.missing,
      nodeDirectory: stores && ((node: NodeId) => stores.nodeDirectory(node)),
      repair: stores && repairOptionsOf(stores, this.buckets_),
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
      connect: (wire: Wire) => this.client.transport.connect(wire),
      joined: (node: NodeId) => this.attached.nodeJoined(node),
    }
    return new Machine(shared, options, events)
  }

  private notifySupervisor(message: SupervisorMessage): void {
    const to = singleAddress('supervisor', supervisorThread)
    const from = singleAddress('machine', supervisorThread)
    this.client.receive({ to, from, request: 0, deadline: 0, message })
  }

  /** Handles the messages that this thread's actors send to the machine and to this class. */
  private receiveOutside(envelope: Envelope): void {
    const { message } = envelope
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
    this.notifyClaimant({ type: 'ring-persisted', epoch: ring.epoch })
    if (ring.change === undefined) this.managed.review()
  }

  /** The stored ring, including the change in progress if partitions are moving. */
  get ring(): Ring {
    return this.membership.ring
  }

  private beginChange(owners: Uint16Array): void {
    const copies = this.buckets_.replicasMax()
    this.notifyClaimant({ type: 'change-owners', owners: Array.from(owners), copies })
  }

  /** Issues a membership change. Any node can do that, and gossip informs the others. */
  private issueChanges(changes: readonly MemberChange[]): Promise<unknown> {
    const { nodes } = this.ring
    const node = nodes.find((each) => this.machine.status.state(each) === 'up') ?? (nodes[0] as NodeId)
    const to = singleAddress('gossip', node)
    return this.core.requests.sendTo(to, { type: 'change-membership', changes }, issueMsMax, undefined)
  }

  private notifyClaimant(message: ClaimantMessage): void {
    const to = singleAddress('claimant', supervisorThread)
    const from = singleAddress('machine', supervisorThread)
    this.client.receive({ to, from, request: 0, deadline: 0, message })
  }

  /** Stops a node that has left the cluster, once it has delivered its hints or `hintsMsMax` has passed. */
  private async removeNode(node: NodeId): Promise<void> {
    const { status } = this.machine
    const hasHints = () => status.counter(node, 'hints') > 0 && status.state(node) === 'up'
    await pollUntil(() => !hasHints() || this.closing !== undefined, hintsMsMax)
    if (hasHints())
      this.settings.log('warn', `node ${node} leaves the cluster with hints that could not be delivered`)
    const generation = this.machine.status.generation(node)
    const reason = 'left the cluster'
    this.notifySupervisor({ type: 'node-exited', node, generation, reason, failure: false })
    await this.machine.remove(node).catch((error: Error) => {
      this.settings.log('warn', `the data of node ${node} could not be deleted: ${error.message}`)
    })
    this.notifySupervisor({ type: 'node-removed', node })
    this.settings.log('info', `node ${node} has left the cluster`)
  }

  /** Starts all nodes, stopping everything on failure. `isNewRing` is true if the ring is not on disk yet. */
  async start(isNewRing: boolean, acceptsLoss = false): Promise<void> {
    try {
      // A later version may place partitions differently, so the placement is stored.
      if (isNewRing) this.membership.write()
      await this.machine.openAll(acceptsLoss)
      await untilAllUp({
        nodes: () => this.ring.nodes.filter((node) => !this.machine.repairs?.isPostponed(node)),
        view: () => this.dispatcher.view,
        status: this.machine.status,
        directory: this.directory,
      })
      if (this.buckets_.missing !== undefined) this.keepModes()
      for (const repair of this.directory?.repair() ?? []) this.settings.log('warn', repair)
      await this.managed.start()
      this.housekeeping.startSweeping()
      await this.home?.start(transitMsOf(this.settings.reapAfterMs))
    } catch (error) {
      // A node in this thread cannot be stopped while its disk hangs. The directory stays locked until then.
      await within(this.abandon(), { ms: abandonMsMax })
      throw error
    }
  }

  /** Buckets with objects keep their mode, whatever `conflicts` the cluster is opened with. */
  private keepModes(): void {
    const others = this.buckets_.takeFound(latestModes(this.modes.splice(0)))
    if (others.length > 0) this.settings.log('warn', keptModesText(this.settings, others))
  }

  /**
   * Stops the cluster as a crash would, and then calls `directoryLost`. Further writes could corrupt whatever
   * is now at the directory's path.
   */
  loseDirectory(error: RingspunError): void {
    this.hasLostDirectory = true
    // A graceful shutdown continues, but no longer waits for requests or restarts that cannot succeed.
    if (this.closing !== undefined) return this.core.requests.close(error)
    this.closing = this.abandon(error)
    void this.home?.close()
    this.directoryLost(error)
  }

  private async abandon(error?: RingspunError): Promise<void> {
    this.membership.close()
    this.managed.close()
    this.housekeeping.abandon()
    void this.attached.close(0, error?.message)
    this.core.requests.close(error)
    await this.machine.destroyAll()
    this.client.stop()
    this.directory?.close()
  }

  protected useBucket(name: string, properties: Partial<BucketProperties>): void {
    this.buckets_.set(name, properties)
  }

  storedNames(): readonly string[] {
    return this.buckets_.names()
  }

  valueReads(name: string): ValueReads {
    return new ValueReads(this.core, name)
  }

  countStored(name: string): Promise<KeyCount> {
    return countExpiring(new ClusterBucket(this.core, name, {}), this.core, {})
  }

  async setBucket(name: string, properties: Partial<BucketProperties>): Promise<BucketProperties> {
    checkBucketName(name)
    const changed = this.buckets_.set(name, checkBucketOptions(properties))
    this.leftovers?.noteOptions(name, properties)
    return changed
  }

  verify(options: RequestOptions & { readonly deep?: boolean } = {}): Promise<Comparison> {
    return this.admin.verify(options)
  }

  status(options?: StatusOptions): ClusterStatus {
    const { settings, ring, id, openedAt } = this
    return statusOf(this.client, { settings, ring, id, openedAt }, options)
  }

  handle(): ClusterHandle {
    this.core.requests.check(undefined)
    return this.attached.handle()
  }

  /** Attaches the process at the other end of this port. */
  attachProcess(port: AttachPort, route: Route): void {
    this.attached.attach(port, route)
  }

  close(): Promise<void> {
    // Gets that were called earlier are read first. Their merge functions may call `close` too.
    this.client.core.group?.read()
    this.closing ??= this.closeAll()
    return this.closing
  }

  private async closeAll(): Promise<void> {
    this.membership.close()
    this.managed.close()
    this.housekeeping.close()
    const left = this.attached.close(closeMsMax)
    // Replication closes only after the last writes of attached threads and this thread's writes in flight,
    // so that the home receives them.
    if (this.home !== undefined)
      await Promise.all([left, this.client.finishSent(sentMsMax)]).then(() => this.home?.close())
    await Promise.all([left, this.client.finishRequests(closeMsMax)])
    await this.admin.finishFlushes(closeMsMax)
    const errors = await this.machine
      .drainAll(() => !this.hasLostDirectory)
      .finally(() => {
        this.client.stop()
        this.housekeeping.noteQuietBuckets()
        this.leaving()
        this.directory?.close()
        // Deferred, so that the caller can drop its reference to the cluster first.
        const { memory, nodes, threads } = this.settings
        // Only without worker threads does a collection cost more than the cluster's start.
        const used = 3 * this.machine.status.greatest('bufferBytes')
        const resident = threads === 0 ? nodes * (emptyNodeBytes + used) : undefined
        setImmediate(() => collectSharedMemorySoon(memory * nodes, resident)).unref()
      })
    if (errors.length > 0) {
      throw new RingspunError(
        'storage-failed',
        `${errors.length} of the nodes could not close their store: ${errors[0]?.message}`,
        { nodes: errors.length },
        errors[0],
      )
    }
  }
}

/** The shared memory of a node without objects. Objects take up to three times their size. */
const emptyNodeBytes = 4 * 1024 * 1024
/** How long `close` waits for requests in flight, and then again for flushes. */
const closeMsMax = 10_000
/** How long a failed open waits for its nodes to stop. */
const abandonMsMax = 60_000
/**
 * How long `close` waits for sent requests before it closes replication. It is short because a host that is
 * merging a lot from its home always has requests in flight.
 */
const sentMsMax = 1_000
const issueMsMax = 10_000
/** How long a node that leaves may continue to deliver its hints. */
const hintsMsMax = 60_000
/** Each node starts ten comparisons a second (a few messages each): 256 partitions take about a minute. */
const antiEntropyEveryMs = 100
