// Keeps the quorums of the managed buckets (internal-buckets.ts) in step with the cluster, by the transition
// in core/quorum/transition.ts. It runs in the owning thread. Gateways and deciders read the quorums from
// shared memory, so a transition never waits for a client.
//
// Invariants: quorums are on disk before any request uses them. Joint quorums end only after every version
// that was written before them, including tombstones, is on the disks of all replicas.

import { bucketPrefix } from '../base/internal-key.js'
import { retry } from '../base/retry.js'
import type { Key, Millis, Partition } from '../base/units.js'
import { keysIn } from '../core/protocol/key-list.js'
import type { GetAnswered } from '../core/protocol/read.js'
import { travelMsOf } from '../core/protocol/reap.js'
import { areSameQuorums, type ExactQuorums, jointQuorums } from '../core/quorum/transition.js'
import { withCopies } from '../core/versions/mode.js'
import { encodeObject } from '../core/versions/object-codec.js'
import { DeciderTable } from '../runtime/shared/decider-table.js'
import { LockTable } from '../runtime/shared/lock-table.js'
import { clearTimeout, now, setTimeout, threadClock } from '../runtime/threads/clock.js'
import type { Machine } from '../runtime/threads/machine.js'
import type { SharedState } from '../runtime/threads/shared-state.js'
import { within } from '../runtime/threads/within.js'
import { isTransactionBucket } from '../transactions/ports.js'
import type { BucketProperties } from './api.js'
import { mergingPut } from './bucket/make-put.js'
import { partitionsFrom } from './bucket/partition-counts.js'
import { pagesWithRetries, readPageWithRetries } from './bucket/scan.js'
import type { Buckets } from './buckets.js'
import type { ClusterCore } from './core.js'
import { type Demand, wantedQuorums } from './internal-buckets.js'
import type { Membership } from './operator/membership.js'
import type { ClusterSettings } from './options.js'
import { threadTiming } from './watch/event-queue.js'

const reviewAgainMs: Millis = 1_000
/** How long `Cluster.open` waits for a transition. A longer one continues in the background. */
const openMsMax: Millis = 5_000
const keyMsMax: Millis = 60_000
const partitionsAtOnce = 8
const keysAtOnce = 16

interface ManagedPorts {
  readonly core: ClusterCore
  readonly buckets: Buckets
  readonly shared: SharedState
  readonly settings: ClusterSettings
  readonly membership: Membership
  readonly machine: Machine
}

export class ManagedQuorums {
  private readonly ports: ManagedPorts
  private readonly table: DeciderTable
  private readonly transactional: Set<string>
  private readonly transitions = new Map<string, Promise<void>>()
  private timer: NodeJS.Timeout | undefined
  private isRunning = false

  constructor(ports: ManagedPorts) {
    this.ports = ports
    this.table = new DeciderTable(ports.shared.deciders)
    this.transactional = new Set(new LockTable(ports.shared.locks).names())
    ports.buckets.demand = () => this.demand()
    for (const name of ports.buckets.managed()) this.publish(name)
  }

  /** Called once the nodes are up. */
  async start(): Promise<void> {
    this.isRunning = true
    this.review()
    await within(Promise.all(this.transitions.values()), { ms: openMsMax })
  }

  close(): void {
    this.isRunning = false
    clearTimeout(this.timer)
  }

  /** Called whenever the properties of a bucket have been stored. */
  publish(name: string): void {
    const { buckets } = this.ports
    const quorums = buckets.isManaged(name) ? buckets.get(name) : undefined
    this.table.setQuorums(name, quorums)
    // Queues may have been opened in an exact bucket that has too few replicas.
    if (quorums !== undefined) this.reviewLater()
  }

  /** Ensures that from now on, commit records and receipts are at least as replicated as this bucket. */
  cover(bucket: string): void {
    const { buckets } = this.ports
    if (this.transactional.has(bucket)) return
    this.transactional.add(bucket)
    try {
      for (const name of buckets.managed()) if (isTransactionBucket(name)) this.begin(name)
    } catch (error) {
      this.transactional.delete(bucket)
      throw error
    }
  }

  /** Starts the transitions that are due. Joint quorums need more replicas, so it waits until all are up. */
  review(): void {
    const { buckets, membership, machine } = this.ports
    clearTimeout(this.timer)
    const due = buckets.managed().filter((name) => !areSameQuorums(buckets.get(name), this.wanted(name)))
    if (!this.isRunning || due.length === 0) return
    this.reviewLater()
    if (membership.ring.nodes.some((node) => machine.status.state(node) !== 'up')) return
    try {
      for (const name of due) this.begin(name)
    } catch {
      // The properties could not be stored, so the old quorums stay until the next review.
    }
  }

  private reviewLater(): void {
    clearTimeout(this.timer)
    if (this.isRunning) this.timer = setTimeout(() => this.review(), reviewAgainMs).unref()
  }

  private demand(): Demand {
    const { buckets, settings, membership } = this.ports
    const names = [...this.transactional].filter((name) => !isTransactionBucket(name))
    return {
      nodes: membership.replicasMax,
      n: settings.defaults.n,
      transactional: names.map((name) => buckets.inspect(name)),
    }
  }

  private wanted(name: string): ExactQuorums {
    return wantedQuorums(name, this.ports.buckets.get(name), this.demand())
  }

  private begin(name: string): void {
    const { buckets, settings } = this.ports
    const [current, wanted] = [buckets.get(name), this.wanted(name)]
    if (areSameQuorums(current, wanted)) return
    buckets.setQuorums(name, jointQuorums(current, wanted))
    if (this.transitions.has(name)) return
    const failed = ({ message }: Error) => {
      if (this.isRunning) settings.log('warn', `copying bucket ${name} failed, and is retried: ${message}`)
    }
    const ended = () => {
      this.transitions.delete(name)
      this.reviewLater()
    }
    this.transitions.set(name, this.finish(name, wanted).catch(failed).then(ended))
  }

  private async finish(name: string, wanted: ExactQuorums): Promise<void> {
    const { buckets, settings, membership } = this.ports
    const joint = buckets.get(name)
    await this.copyBucket(name, joint)
    // Every change creates a new object. The next review then starts over.
    if (!this.isRunning || buckets.get(name) !== joint) return
    buckets.setQuorums(name, wanted)
    settings.log('info', `bucket ${name} now has n = ${wanted.n} and w = ${wanted.w}`)
    void membership.beginNextChange()
  }

  private async copyBucket(name: string, joint: BucketProperties): Promise<void> {
    const { core } = this.ports
    const { n, conflicts } = joint
    const prefix = bucketPrefix(name, core.generations.of(name))
    const listing = { form: 'keys', prefix, conflicts, n, r: n, since: 1 } as const
    // A decider may have accepted the old quorums just before they changed. It has stored that version by
    // the time it responds to this request.
    const probe = { ...listing, type: 'scan', after: '', limit: 1, begunAt: now() } as const
    await this.forPartitions((partition) => readPageWithRetries(core, threadTiming, { ...probe, partition }))
    const begunAt = now()
    await this.forPartitions(async (partition) => {
      for await (const page of pagesWithRetries(core, threadTiming, { ...listing, partition, begunAt })) {
        const keys = Array.from(keysIn(page.keys), (key) => (prefix + key.toString('latin1')) as Key)
        while (keys.length > 0)
          await Promise.all(keys.splice(0, keysAtOnce).map((key) => this.copyKey(key, joint)))
      }
    })
  }

  private async forPartitions(visit: (partition: Partition) => Promise<unknown>): Promise<void> {
    const left = partitionsFrom(0, this.ports.core.partitions)
    while (left.length > 0) await Promise.all(left.splice(0, partitionsAtOnce).map(visit))
  }

  /** Merges the key's version into all replicas, as anti-entropy would. It creates no new version. */
  private copyKey(key: Key, { n, conflicts, durability, clockEntries }: BucketProperties): Promise<void> {
    const { core, settings } = this.ports
    const hash = core.hash(key)
    const get = { type: 'get', key, hash, conflicts, n, r: n, pr: n } as const
    const all = { conflicts, n, r: n, w: n, dw: n, pw: n, level: durability, clockEntriesMax: clockEntries }
    return retry(threadClock, { deadline: now() + keyMsMax }, async () => {
      core.requests.check(undefined)
      // A copy that took longer could bring back a value whose tombstone has been purged.
      const deadline = now() + travelMsOf(settings.reapAfterMs)
      const { object } = (await core.requests.sendRaw(get, deadline)) as GetAnswered
      if (object === undefined) return
      await core.requests.sendRaw(mergingPut(get, encodeObject(withCopies(object, n), hash), all), deadline)
    })
  }
}
