// Runs the product's catalog, transitions and copy against a simulated world.

import { RingspunError } from '../../../dist/base/errors.js'
import type { Key } from '../../../dist/base/units.js'
import type { BucketProperties } from '../../../dist/client/api/api.js'
import { checkClusterOptions } from '../../../dist/client/arguments/options.js'
import { Buckets } from '../../../dist/client/catalog/buckets.js'
import { copyBucket } from '../../../dist/client/catalog/copy-bucket.js'
import { QuorumChanges } from '../../../dist/client/catalog/quorum-changes.js'
import type { QuorumRecord } from '../../../dist/client/catalog/quorums-file.js'
import type { ClusterCore } from '../../../dist/client/cluster/core.js'
import type { Timing } from '../../../dist/client/watch/event-clock.js'
import type { GatewayMessage } from '../../../dist/core/protocol/envelope.js'
import { hashOf } from '../../../dist/core/ring/ring.js'
import { type SimRequest, simBucket } from '../../../dist/lab/sim/client.js'
import { WaitingTimeline } from '../../../dist/lab/sim/hosts/waiting-timeline.js'
import type { World } from '../../../dist/lab/sim/world.js'
import type { WorldOptions } from '../../../dist/lab/sim/world-options.js'
import { startWorld } from './helpers.js'

export class Retuning {
  readonly timeline = new WaitingTimeline(() => new Promise(setImmediate))
  readonly world: World
  partitionsToCopy = 0
  /** Slows the copy down, so that requests meet it halfway. */
  copyDelayMs = 0
  private readonly buckets: Buckets
  private record: QuorumRecord = { defaults: [], joint: [], lowered: [] }
  private changes: QuorumChanges

  constructor(options: WorldOptions, properties: Partial<BucketProperties>) {
    this.world = startWorld({ antiEntropyEveryMs: 200, ...options, timeline: this.timeline })
    this.buckets = new Buckets(checkClusterOptions({ dir: 'unused', nodes: options.nodes, log: () => {} }))
    this.buckets.set(simBucket, properties)
    this.changes = this.open()
  }

  get properties(): BucketProperties {
    return this.buckets.get(simBucket)
  }

  set(given: Partial<BucketProperties>): void {
    const { buckets, changes } = this
    buckets.queue.runNow(changes.prepare(simBucket, this.properties, buckets.preview(simBucket, given)))
    this.world.setReplicaCount(buckets.set(simBucket, given).n)
    changes.publish(simBucket)
    this.timeline.wakes()
  }

  /** Only the stores, the properties and the record of the transitions survive. */
  crash(): void {
    this.changes.close()
    this.world.deciders.changed.set(simBucket, undefined)
    this.world.crashAndRestart('power', 0)
    this.changes = this.open()
  }

  async until(what: string, isDone: () => boolean): Promise<void> {
    for (const end = this.world.now() + 300_000; !isDone(); await this.timeline.pass(2))
      if (this.world.now() > end) throw new Error(`it never happened that ${what}`)
  }

  async response(request: SimRequest) {
    await this.until('a request got its response', () => request.response !== undefined)
    return request.response as NonNullable<SimRequest['response']>
  }

  private open(): QuorumChanges {
    const { world, timeline, buckets } = this
    const timing = { now: () => world.now(), after: (ms, run) => void timeline.after(ms, run) } as Timing
    const keep = (record: QuorumRecord) => {
      this.record = record
      return (function* () {})()
    }
    const core = this.coreFor(() => this.changes === changes)
    const changes: QuorumChanges = new QuorumChanges({
      buckets,
      store: { load: () => this.record, save: keep },
      table: world.deciders.changed,
      clock: timing,
      partitions: world.ring.partitions,
      untilSettled: async () =>
        world.whole && !world.ring.nodes.some((node) => world.serving.hasHintsBeside(node, [])),
      copy: (name, n, copied) => copyBucket(core, name, { ...this.properties, n }, 2_000, { copied, timing }),
      progress: (left) => {
        this.partitionsToCopy = left
      },
      ended: () => world.setReplicaCount(this.properties.n),
    })
    void changes.start()
    timeline.wakes()
    return changes
  }

  private coreFor(isAlive: () => boolean): ClusterCore {
    const { world, timeline } = this
    const sendRaw = (message: GatewayMessage, deadline: number) =>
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
    const send = (message: GatewayMessage, ms: number) => sendRaw(message, world.now() + ms)
    const current = {
      generations: world.generations,
      partitions: world.ring.partitions,
      hash: (key: Key) => hashOf(world.ring, key),
      propertiesOf: () => this.properties,
      requests: { check() {}, send, sendRaw },
    }
    return { current } as unknown as ClusterCore
  }
}
