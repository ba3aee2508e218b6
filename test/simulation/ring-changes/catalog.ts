// Runs the product's catalog, quorum transitions and bucket copy against a simulated world. Its counterpart
// on real threads is owner/cluster/cluster.ts.
//
// Invariant: only the stores, the bucket properties and the record of the transitions survive a crash.

import { RingspunError } from '../../../dist/base/errors.js'
import type { Key, Millis } from '../../../dist/base/units.js'
import { checkClusterOptions } from '../../../dist/client/arguments/options.js'
import { Buckets } from '../../../dist/client/catalog/buckets.js'
import { copyBucket } from '../../../dist/client/catalog/copy-bucket.js'
import type { Given } from '../../../dist/client/catalog/given-properties.js'
import type { ClusterCore } from '../../../dist/client/cluster/core.js'
import type { Timing } from '../../../dist/client/watch/event-clock.js'
import type { GatewayMessage } from '../../../dist/core/protocol/envelope.js'
import { hashOf, remainingNodeCount } from '../../../dist/core/ring/ring.js'
import type { SimNode } from '../../../dist/lab/sim/node.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { QuorumChanges } from '../../../dist/owner/catalog/quorum-changes.js'
import type { QuorumRecord } from '../../../dist/owner/catalog/quorums-file.js'
import type { DiskSteps } from '../../../dist/storage/disk-steps.js'
import type { WaitingTimeline } from '../hosts/waiting-timeline.js'

const transitMs: Millis = 2_000

export class SimCatalog {
  readonly buckets: Buckets
  partitionsToCopy = 0
  /** Slows the copy down, so that requests meet it halfway. */
  copyDelayMs: Millis = 0
  private record: QuorumRecord = { defaults: [], joint: [], lowered: [] }
  private changes: QuorumChanges

  constructor(
    readonly world: World,
    readonly timeline: WaitingTimeline,
  ) {
    const options = { dir: 'unused', nodes: world.nodes.size, n: world.replicaCount, log: () => {} }
    this.buckets = new Buckets(checkClusterOptions({ ...options, conflicts: 'siblings' }))
    this.buckets.memberCount = () => remainingNodeCount(world.ring)
    this.changes = this.open()
    world.replicasMax = () => Math.max(this.buckets.replicasMax(), this.changes.replicasMax)
    world.observers.push({ started: (node) => this.sendPromoted(node) })
  }

  /** Creates a bucket, or changes its properties. */
  setBucket(name: string, given: Given): void {
    const { buckets, changes } = this
    const before = buckets.find(name)
    if (before) buckets.queue.runNow(changes.prepare(name, before, buckets.preview(name, given)))
    buckets.set(name, given)
    changes.publish(name)
    this.sendSettings()
    this.timeline.wakes()
  }

  /** Cuts the power, and restarts the process. */
  crash(): void {
    this.changes.close()
    this.buckets.promoted.clear()
    for (const name of this.buckets.names()) this.world.deciders.changed.set(name, undefined)
    this.world.crashAndRestart('power', 0)
    this.changes = this.open()
  }

  /** True when all nodes are up and complete, with no hints and no moving partitions. */
  get isSettled(): boolean {
    const { whole, ring, serving } = this.world
    return whole && ring.change === undefined && !ring.nodes.some((node) => serving.hasHints(node))
  }

  private sendSettings(): void {
    const { buckets, world } = this
    const nByBucket = buckets.names().map((name) => [name, buckets.get(name).n] as const)
    world.replicaCounts = { type: 'copies-changed', defaultN: world.replicaCount, nByBucket }
    for (const node of world.nodes.values()) {
      this.sendPromoted(node)
      node.sendReplicaCounts()
    }
  }

  private sendPromoted({ dispatcher }: SimNode): void {
    dispatcher?.engine.promotion.setBuckets([...this.buckets.promoted])
  }

  private open(): QuorumChanges {
    const { world, timeline, buckets } = this
    const timing = { now: () => world.now(), after: (ms, run) => void timeline.after(ms, run) } as Timing
    const core = this.coreFor(() => this.changes === changes)
    const changes: QuorumChanges = new QuorumChanges({
      buckets,
      store: { load: () => this.record, save: (record) => this.keep(record) },
      table: world.deciders.changed,
      clock: timing,
      partitions: world.ring.partitions,
      nodes: () => world.ring.nodes.length,
      untilSettled: async () => this.isSettled,
      copy: (name, n, copied) =>
        copyBucket(core, name, { ...buckets.get(name), n }, transitMs, { copied, timing }),
      progress: (left) => {
        this.partitionsToCopy = left
      },
      ended: () => this.sendSettings(),
    })
    void changes.start()
    timeline.wakes()
    return changes
  }

  private keep(record: QuorumRecord): DiskSteps {
    this.record = record
    return (function* () {})()
  }

  /** Provides the parts of a client that the copy uses. */
  private coreFor(isAlive: () => boolean): ClusterCore {
    const { world, timeline } = this
    const sendRaw = (message: GatewayMessage, deadline: Millis) =>
      new Promise((resolve, reject) =>
        timeline.after(this.copyDelayMs, () => {
          if (!isAlive()) return
          world.client.send(message, deadline - world.now()).onResponse = (response) => {
            timeline.wakes()
            if ('code' in response) reject(new RingspunError(response.code, 'simulated'))
            else resolve(response)
          }
        }),
      )
    const send = (message: GatewayMessage, ms: Millis) => sendRaw(message, world.now() + ms)
    const current = {
      generations: world.generations,
      partitions: world.ring.partitions,
      hash: (key: Key) => hashOf(world.ring, key),
      propertiesOf: (name: string) => this.buckets.get(name),
      requests: { check() {}, send, sendRaw },
    }
    return { current } as unknown as ClusterCore
  }
}
