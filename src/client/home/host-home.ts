// The home of a cluster, in the thread that has opened it: begins the carrier, keeps its record in the data directory, and answers what
// all threads of the cluster ask of the home.
//
// Invariant: the directory says that it needs this feature before it has anything of a home.

import { randomBytes } from 'node:crypto'
import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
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
import type { HomeStatus } from '../api-reports.js'
import type { Secret } from '../bucket/results.js'
import type { ClusterSettings } from '../options.js'
import type { HomeLink, HomeNews } from './home-link.js'
import { ClusterCopies, type HostCluster } from './local-copies.js'
import type { CheckedHomeSettings } from './settings.js'

const file = 'home.json'
const feature = 'home'

/** How long the end of the cluster waits until the home has everything. */
const closeMsMax: Millis = 5_000
const newsEveryMs: Millis = 1_000

const clock = {
  now,
  wall,
  after: (ms: Millis, run: () => void) => {
    const timer = setTimeout(run, ms).unref()
    return { cancel: () => clearTimeout(timer) }
  },
}

/** What the home uses of the cluster. */
interface Served {
  readonly cluster: HostCluster
  readonly copies: ClusterCopies
  readonly tell: (news: HomeNews) => void
}

export class HostHome implements HomeLink {
  private readonly settings: CheckedHomeSettings
  private readonly directory: DataDirectory
  private readonly log: ClusterSettings['log']
  private served: Served | undefined
  private replicator: Replicator | undefined
  private ownSecret: Secret | undefined
  /** The record must be on disk at once. */
  private isUrgent = false
  /** The replicator only retries a failed write of its record, but `bucketJoins` must report it. */
  private readonly urgentFailures: unknown[] = []
  private isAdopting = false
  private isClosed = false
  private telling: NodeJS.Timeout | undefined

  constructor(settings: CheckedHomeSettings, directory: DataDirectory, log: ClusterSettings['log']) {
    this.settings = settings
    this.directory = directory
    this.log = log
  }

  /** Call it before the nodes begin: they must know which buckets have a home. `tell` is called about once a second. */
  serve(cluster: HostCluster, tell: (news: HomeNews) => void): void {
    const isHomed = (bucket: string) => cluster.core.propertiesOf(bucket).home === 'all'
    const host: HostCluster = {
      core: cluster.core,
      hasBucket: (name) => cluster.hasBucket(name),
      storedNames: () => cluster.storedNames(),
      storedBucket: (name, options) =>
        this.adopt(() => cluster.storedBucket(name, { ...options, home: 'all' })),
    }
    this.served = { cluster, tell, copies: new ClusterCopies(host, isHomed) }
  }

  /** Makes a bucket that another host has brought to the home. It has no keys here, so the home lacks none of them. */
  private adopt<R>(make: () => R): R {
    this.isAdopting = true
    try {
      return make()
    } finally {
      this.isAdopting = false
    }
  }

  /** Resolves when this host belongs to the home. Only the first time the home must answer for that. */
  async start(travelMsMax: Millis): Promise<void> {
    const { directory, log, settings } = this
    const { copies, tell } = this.served as Served
    const { name: _name, ...given } = settings
    const found = directory.readJson(file)
    const record = found === undefined ? undefined : parseHostText(JSON.stringify(found))
    directory.need(feature)
    const { createReplicator } = await import('./create-replicator.js')
    const replicator = createReplicator({
      ...given,
      local: copies,
      record,
      keep: (changed) => this.keep(changed),
      clock,
      random: () => randomBytes(4).readUInt32LE(0) / 2 ** 32,
      // What was under way at the end fails with the cluster, and is carried by the next one.
      log: (level, text) => this.isClosed || log(level, text),
      travelMsMax,
    })
    this.replicator = replicator
    const { secret } = await replicator.start()
    this.ownSecret = secret
    this.telling = setInterval(() => tell(this.news), newsEveryMs).unref()
  }

  private keep(record: HostRecord): void | Promise<void> {
    const value: unknown = JSON.parse(hostText(record))
    if (!this.isUrgent) return this.directory.replaceJson(file, value)
    try {
      this.directory.writeJson(file, value)
    } catch (error) {
      this.urgentFailures.push(error)
      throw error
    }
  }

  get secret(): Secret {
    if (this.ownSecret !== undefined) return this.ownSecret
    throw new RingspunError('closed', 'the cluster has not joined its home')
  }

  get entryBytesMax(): number {
    return this.settings.home.entryBytesMax
  }

  get news(): HomeNews {
    return { status: this.status(), entryBytesMax: this.entryBytesMax }
  }

  async carried(key: HomedKey): Promise<void> {
    await this.replicator?.carried(key)
  }

  async refresh(key: HomedKey): Promise<void> {
    await this.replicator?.refresh(key)
  }

  /** A bucket will have a home, which lacks all its keys. The record says so before the bucket does: this process may end between the two. */
  bucketJoins(): void {
    if (this.isAdopting) return
    this.isUrgent = true
    this.replicator?.bucketJoined()
    this.isUrgent = false
    const [failure] = this.urgentFailures.splice(0)
    if (failure !== undefined) throw failure
  }

  bucketChanged(bucket: string): void {
    const { cluster, copies } = this.served as Served
    const { homes } = cluster.core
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

  /** Carries what the home lacks, for a bounded time. The next opening carries the rest. */
  async close(): Promise<void> {
    clearInterval(this.telling)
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
