// Sends the nodes those bucket properties that they need outside requests.

import { cacheBucketPrefix } from '../../base/internal-key.js'
import type { Millis, NodeId } from '../../base/units.js'
import { declaredIndexes } from '../../client/arguments/indexes.js'
import { withOutcomeLimit } from '../../client/catalog/bucket-memory.js'
import type { Buckets } from '../../client/catalog/buckets.js'
import type { Given } from '../../client/catalog/given-properties.js'
import { wall } from '../../runtime/threads/clock.js'
import type { RemoteControl } from '../../runtime/threads/control.js'
import type { Machine } from '../../runtime/threads/machine.js'

const controlMsMax: Millis = 10_000

export class NodeSettings {
  constructor(
    private readonly machine: Machine,
    private readonly buckets: Buckets,
    private readonly nodes: () => readonly NodeId[],
  ) {}

  sendAll(nodes: readonly NodeId[] = this.nodes()): void {
    this.sendReplicaCounts(nodes)
    this.sendMemoryLimits(nodes)
    this.sendIndexes(nodes)
    this.sendPromoted(nodes)
  }

  sendChange(name: string, { n, indexes, memory }: Given): void {
    if (n !== undefined && !name.startsWith(cacheBucketPrefix)) this.sendReplicaCounts()
    if (indexes !== undefined) this.sendIndexes()
    if (memory !== undefined) this.sendMemoryLimits()
  }

  /** Sends each bucket's n to the nodes, which copy existing values if it was raised. */
  sendReplicaCounts(nodes: readonly NodeId[] = this.nodes()): void {
    const defaultN = this.buckets.settings.defaults.n
    const nByBucket = this.buckets.names().flatMap((name) => {
      const { n } = this.buckets.inspect(name)
      return n === defaultN || name.startsWith(cacheBucketPrefix) ? [] : [[name, n] as const]
    })
    const wanted = { type: 'copies-changed', defaultN, nByBucket } as const
    void this.callNodes(nodes, (control) => control.setReplicaCounts(wanted))
  }

  private sendIndexes(nodes: readonly NodeId[] = this.nodes()): void {
    const declared = declaredIndexes(this.buckets.allGiven())
    void this.callNodes(nodes, (control) => control.declareIndexes(declared, wall()))
  }

  sendPromoted(nodes: readonly NodeId[] = this.nodes()): void {
    void this.callNodes(nodes, (control) => control.promote([...this.buckets.promoted]))
  }

  /**
   * Promotes the durable buckets that have volatile objects in a previous holder's memory. That holder had
   * another default durability, or exited during a promotion.
   */
  async promoteInherited(): Promise<void> {
    const { buckets } = this
    const names = new Set<string>()
    await this.callNodes(this.nodes(), async (control) => {
      for (const name of await control.inheritedBuckets()) names.add(name)
    })
    for (const name of names) {
      if (name.startsWith(cacheBucketPrefix)) continue
      // The directory may not list a memory-only bucket, but a new default n must reach it too.
      if (!buckets.dropped.has(name)) await buckets.queue.run(buckets.create(name)).catch(() => {})
      if (buckets.inspect(name).durability === 'memory') continue
      if (!buckets.dropped.has(name)) buckets.promoted.add(name)
      // The cluster must open on a full disk too. The bucket's next write then records it.
      await buckets.queue.run(buckets.record(name)).catch(() => {})
    }
    this.sendPromoted()
  }

  /** Tells the nodes how much of their memory each bucket may use. */
  sendMemoryLimits(nodes: readonly NodeId[] = this.nodes()): void {
    const wanted = withOutcomeLimit(this.buckets.memoryLimits(this.nodes().length), this.buckets.settings)
    void this.callNodes(nodes, (control) => control.limitMemory(wanted))
  }

  /** Makes a control call to each node. Failures are ignored: a node that is down is updated on restart. */
  private callNodes(nodes: readonly NodeId[], call: Parameters<RemoteControl['call']>[0]): Promise<unknown> {
    return Promise.allSettled(nodes.map((node) => this.machine.control(node)?.call(call, controlMsMax)))
  }
}
