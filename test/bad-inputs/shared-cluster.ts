// Shared by the tests of the sixty bad inputs: a real cluster with a single value, and a check that nothing
// else was written and that every node still serves.

import { expect } from 'vitest'
import { type Bucket, Cluster } from '../../dist/index.js'
import { small } from '../client/helpers.js'

export interface SharedCluster {
  readonly cluster: Cluster
  readonly bucket: Bucket<unknown>
  /** Resets the bucket to its single value. */
  restore(): Promise<void>
  /**
   * Asserts that nothing was written, no request is in flight, and a write and a read succeed on all nodes.
   */
  expectIntact(): Promise<void>
}

export async function openSharedCluster(name: string, cluster?: Cluster): Promise<SharedCluster> {
  const open = cluster ?? (await Cluster.open(small))
  const bucket = open.bucket<unknown>(name)
  const probe = open.bucket<number>(`${name}-probe`, { conflicts: 'last-write-wins' })
  let probes = 0
  const restore = async () => {
    await bucket.clear()
    const { context } = await bucket.get('kept')
    await bucket.put('kept', 'before', context === undefined ? {} : { context })
  }
  await restore()
  return {
    cluster: open,
    bucket,
    restore,
    async expectIntact() {
      expect((await bucket.get('kept', { r: 3 })).values).toEqual(['before'])
      expect(await bucket.count()).toBe(1)
      // With w = r = 3, each of the three nodes must write and read.
      await probe.put('probe', ++probes, { w: 3 })
      expect((await probe.get('probe', { r: 3 })).value).toBe(probes)
      const { nodes, requestsInFlight } = open.status()
      expect(requestsInFlight).toBe(0)
      // Each node is still in its first incarnation, so none has crashed.
      expect(nodes.map(({ generation }) => generation)).toEqual(nodes.map(() => 1))
      expect(Object.getOwnPropertyNames(Object.prototype)).not.toContain('polluted')
    },
  }
}
