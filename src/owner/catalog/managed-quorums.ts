// Keeps the quorums of the managed buckets (internal-buckets.ts) in step with the cluster, by the transition
// in core/quorum/transition.ts. It runs in the owning thread. Gateways and deciders read the quorums from
// shared memory, so a transition never waits for a client.
//
// Invariants: quorums are on disk before any request uses them. Joint quorums end only after every version
// that was written before them, including tombstones, is on the disks of all replicas.

import type { Millis } from '../../base/units.js'
import type { ClusterSettings } from '../../client/arguments/options.js'
import type { Buckets } from '../../client/catalog/buckets.js'
import { copyBucket } from '../../client/catalog/copy-bucket.js'
import { type Demand, wantedQuorums } from '../../client/catalog/internal-buckets.js'
import type { ClusterCore } from '../../client/cluster/core.js'
import { transitMsOf } from '../../core/protocol/reap.js'
import { areSameQuorums, type BucketQuorums, jointQuorums } from '../../core/quorum/transition.js'
import { DeciderTable } from '../../runtime/shared/decider-table.js'
import { LockTable } from '../../runtime/shared/lock-table.js'
import { clearTimeout, setTimeout } from '../../runtime/threads/clock.js'
import type { Machine } from '../../runtime/threads/machine.js'
import type { SharedState } from '../../runtime/threads/shared-state.js'
import { within } from '../../runtime/threads/within.js'
import type { DiskSteps } from '../../storage/disk-steps.js'
import { isTransactionBucket } from '../../transactions/ports.js'
import type { Membership } from '../operator/membership.js'

const reviewAgainMs: Millis = 1_000
/** How long `Cluster.open` waits for a transition. A longer one continues in the background. */
const openMsMax: Millis = 5_000

interface ManagedPorts {
  readonly core: ClusterCore
  readonly buckets: Buckets
  readonly shared: SharedState
  readonly settings: ClusterSettings
  readonly membership: Membership
  readonly machine: Machine
}

export class ManagedQuorums {
  private readonly table: DeciderTable
  private readonly transactional: Set<string>
  private readonly transitions = new Map<string, Promise<void>>()
  private timer: NodeJS.Timeout | undefined
  /** The transactional bucket whose quorums are still being stored. */
  private covering: string | undefined
  private isRunning = false

  constructor(private readonly ports: ManagedPorts) {
    this.table = new DeciderTable(ports.shared.deciders)
    this.transactional = new Set(new LockTable(ports.shared.locks).names())
    for (const name of ports.buckets.managed()) this.publish(name)
  }

  /** Called once the nodes are up. */
  async start(): Promise<void> {
    this.isRunning = true
    await this.ports.buckets.queue.run(this.beginDue())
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
    // Commit records must follow a bucket that has got more replicas.
    else if (this.isRunning && this.transactional.has(name)) this.review()
  }

  /** Called after a drop. The next bucket of that name may have other quorums. */
  forget(name: string): void {
    this.transactional.delete(name)
    this.publish(name)
  }

  covers(bucket: string): boolean {
    return this.transactional.has(bucket) && this.covering !== bucket
  }

  /** Ensures that from now on, commit records and receipts are at least as replicated as this bucket. */
  *cover(bucket: string): DiskSteps {
    const { buckets } = this.ports
    if (this.transactional.has(bucket)) return
    this.transactional.add(bucket)
    this.covering = bucket
    try {
      for (const name of buckets.managed()) if (isTransactionBucket(name)) yield* this.begin(name)
    } catch (error) {
      this.transactional.delete(bucket)
      throw error
    } finally {
      this.covering = undefined
    }
  }

  /** Starts the transitions that are due. Joint quorums need more replicas, so it waits until all are up. */
  review(): void {
    void this.ports.buckets.queue.run(this.beginDue())
  }

  private *beginDue(): DiskSteps {
    const { buckets, membership, machine } = this.ports
    clearTimeout(this.timer)
    const due = buckets.managed().filter((name) => !areSameQuorums(buckets.get(name), this.wanted(name)))
    if (!this.isRunning || due.length === 0) return
    this.reviewLater()
    if (membership.ring.nodes.some((node) => machine.status.state(node) !== 'up')) return
    try {
      for (const name of due) yield* this.begin(name)
    } catch {
      // The properties could not be stored, so the old quorums stay until the next review.
    }
  }

  private reviewLater(): void {
    clearTimeout(this.timer)
    if (this.isRunning) this.timer = setTimeout(() => this.review(), reviewAgainMs).unref()
  }

  demand(): Demand {
    const { buckets, settings, membership } = this.ports
    const names = [...this.transactional].filter((name) => !isTransactionBucket(name))
    return {
      nodes: membership.replicasMax,
      n: settings.defaults.n,
      transactional: names.map((name) => buckets.inspect(name)),
    }
  }

  private wanted(name: string): BucketQuorums {
    return wantedQuorums(name, this.ports.buckets.get(name), this.demand())
  }

  private *store(name: string, { n, r, w }: BucketQuorums): DiskSteps {
    yield* this.ports.buckets.setSteps(name, { n, r, w, dw: w }, true)
  }

  private *begin(name: string): DiskSteps {
    const { buckets, settings } = this.ports
    const [current, wanted] = [buckets.get(name), this.wanted(name)]
    if (areSameQuorums(current, wanted)) return
    yield* this.store(name, jointQuorums(current, wanted))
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

  private async finish(name: string, wanted: BucketQuorums): Promise<void> {
    const { core, buckets, settings } = this.ports
    const joint = buckets.get(name)
    await copyBucket(core, name, joint, transitMsOf(settings.reapAfterMs))
    await buckets.queue.run(this.leaveJoint(name, joint, wanted))
  }

  private *leaveJoint(name: string, joint: BucketQuorums, wanted: BucketQuorums): DiskSteps {
    const { buckets, settings, membership } = this.ports
    // Every change creates a new object. The next review then starts over.
    if (!this.isRunning || buckets.get(name) !== joint) return
    yield* this.store(name, wanted)
    settings.log('info', `bucket ${name} now has n = ${wanted.n} and w = ${wanted.w}`)
    void membership.beginNextChange()
  }
}
