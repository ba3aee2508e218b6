// The cluster's home in the owning thread. It starts the replicator, stores the replicator's record in the
// data directory, and serves the calls that any thread of the cluster makes to the home.
//
// Invariant: the directory is marked as requiring the home feature before any home state is written to it.

import { randomBytes } from 'node:crypto'
import { RingspunError } from '../../base/errors.js'
import { findProgram } from '../../base/installation/installation.js'
import { importModule } from '../../base/system/import-module.js'
import type { Millis } from '../../base/units.js'
import { replicatorModule } from '../../program.js'
import type { HomedKey } from '../../replication/home.js'
import { type HostRecord, hostText, parseHostText } from '../../replication/record.js'
import type { Replicator } from '../../replication/replicator.js'
import {
  clearInterval,
  clearTimeout,
  now,
  setInterval,
  setTimeout,
  wall,
} from '../../runtime/threads/clock.js'
import type { DataDirectory } from '../../storage/data-directory.js'
import type { DiskSteps } from '../../storage/disk-steps.js'
import type { BucketProperties } from '../api/api.js'
import type { HomeStatus } from '../api/reports.js'
import type { ClusterSettings } from '../arguments/options.js'
import type { Secret } from '../bucket/context-token.js'
import { threadTiming } from '../watch/event-clock.js'
import type { HomeLink, HomeState } from './home-link.js'
import { ClusterCopies, type HostCluster, partsOf } from './local-copies.js'
import type { CheckedHomeSettings } from './settings.js'

const file = 'home.json'
const feature = 'home'

/** How long a closing cluster waits for its remaining writes to reach the home. */
const closeMsMax: Millis = 5_000
const publishEveryMs: Millis = 1_000

const clock = {
  now,
  wall,
  after: (ms: Millis, run: () => void) => {
    const timer = setTimeout(run, ms).unref()
    return { cancel: () => clearTimeout(timer) }
  },
}

/** The parts of the cluster that the home uses. */
interface Served {
  readonly cluster: HostCluster
  readonly copies: ClusterCopies
  readonly publish: (state: HomeState) => void
}

export class HostHome implements HomeLink {
  private served: Served | undefined
  private replicator: Replicator | undefined
  private ownSecret: Secret | undefined
  /** The replicator's latest record, as JSON. */
  private record: unknown
  /** Set while `joinBucket` runs, and resolves afterwards. */
  private joining: Promise<void> | undefined
  private isAdopting = false
  private isClosed = false
  private statusTimer: NodeJS.Timeout | undefined

  constructor(
    private readonly settings: CheckedHomeSettings,
    private readonly directory: DataDirectory,
    private readonly log: ClusterSettings['log'],
  ) {}

  /**
   * Connects the home to its cluster. Call this before the nodes start, because they must know which buckets
   * have a home. `publish` is called about once per second. Replication follows `storedProperties`, because a
   * change that requests already see may still fail.
   */
  serve(
    cluster: HostCluster,
    storedProperties: (bucket: string) => BucketProperties,
    publish: (state: HomeState) => void,
  ): void {
    const isHomed = (bucket: string) => storedProperties(bucket).home === 'all'
    const host: HostCluster = {
      core: cluster.core,
      hasBucket: (name) => cluster.hasBucket(name),
      storedNames: () => cluster.storedNames(),
      storedBucket: (name, options) =>
        this.adopt(() => cluster.storedBucket(name, { ...options, home: 'all' })),
    }
    this.served = {
      cluster,
      publish,
      copies: new ClusterCopies(host, isHomed, threadTiming, storedProperties),
    }
  }

  /** Creates a bucket that another host has added to the home. It has no local keys to upload. */
  private adopt<R>(create: () => R): R {
    // A queued change may give a home to a bucket that does have keys.
    this.directory.queue.finish()
    this.isAdopting = true
    try {
      return create()
    } finally {
      this.isAdopting = false
    }
  }

  /** Resolves when this host has joined the home. The home only needs to be reachable the first time. */
  async start(transitMsMax: Millis): Promise<void> {
    const { directory, log, settings } = this
    const { copies, publish } = this.served as Served
    const { name: _name, ...given } = settings
    const found = directory.readJson(file)
    const record = found === undefined ? undefined : parseHostText(JSON.stringify(found))
    directory.need(feature)
    const { href } = findProgram(replicatorModule)
    const { createReplicator } = (await importModule(href)) as typeof import('./create-replicator.js')
    const replicator = createReplicator({
      ...given,
      local: copies,
      record,
      keep: (changed) => this.keep(changed),
      clock,
      random: () => randomBytes(4).readUInt32LE(0) / 2 ** 32,
      // Work in flight fails when the cluster closes. That is not logged, because it is replicated after the
      // next open.
      log: (level, text) => this.isClosed || log(level, text),
      transitMsMax,
    })
    this.replicator = replicator
    const { secret } = await replicator.start()
    this.ownSecret = secret
    this.statusTimer = setInterval(() => publish(this.state), publishEveryMs).unref()
  }

  private async keep(record: HostRecord): Promise<void> {
    this.record = JSON.parse(hostText(record))
    // The reconciliation that a join has recorded must not be marked as done before it covers the bucket.
    while (this.joining !== undefined) await this.joining
    await this.directory.replaceJson(file, this.record)
  }

  get secret(): Secret {
    if (this.ownSecret !== undefined) return this.ownSecret
    throw new RingspunError('closed', 'the cluster has not joined its home')
  }

  get entryBytesMax(): number {
    return this.settings.home.entryBytesMax
  }

  get state(): HomeState {
    return { status: this.status(), entryBytesMax: this.entryBytesMax }
  }

  async whenUploaded(key: HomedKey): Promise<void> {
    await this.replicator?.whenUploaded(key)
  }

  async refresh(key: HomedKey): Promise<void> {
    const { homes } = (this.served as Served).cluster.core.current
    // A read may follow an unawaited `setBucket`. The bucket accepts the home's version once that is stored.
    if (!homes.has(partsOf(key).bucket)) await this.directory.queue.drained()
    await this.replicator?.refresh(key)
  }

  /**
   * Called when a bucket is about to get a home, which has none of its keys yet. The replicator's record is
   * written before the bucket's properties, because the process may exit between the two.
   */
  *joinBucket(storeProperties: DiskSteps): DiskSteps {
    if (this.isAdopting || this.replicator === undefined) return yield* storeProperties
    let joined = () => {}
    this.joining = new Promise((resolve) => {
      joined = resolve
    })
    try {
      this.replicator.bucketJoined()
      yield* this.directory.steps.writeJson(file, this.record)
      yield* storeProperties
    } finally {
      this.joining = undefined
      joined()
    }
  }

  bucketChanged(bucket: string): void {
    const { cluster, copies } = this.served as Served
    const { homes } = cluster.core.current
    const hadHome = homes.has(bucket)
    copies.bucketChanged(bucket)
    if (!hadHome && homes.has(bucket) && !this.isAdopting) this.replicator?.bucketJoined()
  }

  status(): HomeStatus {
    const status = this.replicator?.status()
    if (status === undefined) return notStarted
    const { oldestOwedMs, behindMs, clockSkewMs } = status
    const [owed = 0, behind = 0, skew = 0] = [oldestOwedMs, behindMs, clockSkewMs].map(Math.round)
    return { ...status, oldestOwedMs: owed, behindMs: behind, clockSkewMs: skew }
  }

  /** Uploads the pending writes, for up to `closeMsMax`. The rest are uploaded after the next open. */
  async close(): Promise<void> {
    clearInterval(this.statusTimer)
    await this.replicator?.close(closeMsMax).catch((error: Error) => {
      this.log('warn', `the home ${this.settings.name} was not disconnected cleanly: ${error.message}`)
    })
    this.isClosed = true
  }
}

const notStarted: HomeStatus = {
  connected: false,
  owedKeys: 0,
  oldestOwedMs: 0,
  behindMs: 0,
  clockSkewMs: 0,
  lastError: undefined,
}
