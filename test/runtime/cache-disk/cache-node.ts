// A simulated node with a kept cache, for the tests of its limits on disk.

import { cacheBytesOf, SimCacheDisks } from '../../../build/simulation/cache-disks.js'
import { type SimRequest, type SimWrite, textsOf } from '../../../dist/lab/sim/client.js'
import { FaultyDisk, noDiskFaults } from '../../../dist/lab/sim/disk.js'
import { World } from '../../../dist/lab/sim/world.js'

export const bucket = '@cache:pages'
/** About 38 entries fit. */
export const budget = 40_000
const single = { bucket, n: 1, conflicts: 'last-write-wins' } as const

export const keysOf = (name: string, count: number) =>
  Array.from({ length: count }, (_, at) => `${name}-${at}`)

export class CacheNode {
  readonly disks = new SimCacheDisks()
  readonly world: World
  hasLeftovers = false
  /** How long the disk takes for a page of rows. It applies from the next restart. */
  pageMs = 0

  constructor() {
    this.world = new World({
      seed: 1,
      nodes: 1,
      partitions: 8,
      warms: false,
      memoryBytes: 512 * 1024,
      transcript: 'digest',
      cacheDisk: (node) => ({
        ...this.disks.portsOf(this.world, this.world.nodes.get(node)),
        hasNoLeftovers: () => !this.hasLeftovers,
      }),
      wrapStore: (node, store) => {
        const { world, pageMs } = this
        const { disk } = world.nodes.get(node)
        const isOver = () => world.nodes.get(node).disk !== disk
        const clock = { now: () => world.now(), schedule: world.schedule.bind(world) }
        return new FaultyDisk(store, noDiskFaults(), {
          ...clock,
          isOver,
          random: () => 0,
          commitMsMax: 0,
          pageMs,
        })
      },
    })
    this.world.start().pass(1_000)
  }

  get node() {
    return this.world.nodes.get(1)
  }

  get cacheDisk() {
    return this.node.dispatcher.engine.cacheDisk
  }

  get usage() {
    return this.cacheDisk.usage.of(bucket)
  }

  get isCounted(): boolean {
    return this.cacheDisk.usage.isCounted(this.usage)
  }

  /** The true size of the durable entries. */
  get bytes(): number {
    return cacheBytesOf(this.node, bucket)
  }

  limit(bytes = budget): this {
    this.disks.budgets.set(bucket, bytes)
    this.world.wake(this.node)
    return this
  }

  send(key: string, value = key, options: SimWrite = {}): SimRequest {
    return this.world.client.put(key, value.padEnd(1_000), { ...single, w: 1, pw: 1, dw: 1, ...options })
  }

  /** Returns how long the request took. Throws if it has failed. */
  await(request: SimRequest): number {
    const start = this.world.now()
    this.world.runUntil(() => request.response !== undefined)
    if (!request.response.type.endsWith('-answered')) throw new Error(JSON.stringify(request.response))
    return this.world.now() - start
  }

  /** Writes the keys a millisecond apart, so that they differ in age. */
  set(keys: readonly string[], value?: string, options?: SimWrite): this {
    for (const key of keys) {
      this.world.pass(1)
      this.await(this.send(key, value, options))
    }
    return this
  }

  get(key: string, from = bucket): string | undefined {
    const request = this.world.client.get(key, { ...single, bucket: from, r: 1 })
    this.await(request)
    return textsOf(request.response.object)[0]?.trimEnd()
  }

  found(keys: readonly string[], from = bucket): string[] {
    return keys.filter((key) => this.get(key, from) !== undefined)
  }

  pass(ms: number): this {
    this.world.pass(ms)
    return this
  }

  flush(): this {
    this.pass(1).node.dispatcher.engine.journal.flushAll(() => {})
    this.world.wake(this.node)
    return this.pass(5)
  }

  /** Kills the process, and restarts it. `writes` change the store in between. */
  crash(writes = []): this {
    const { world } = this
    world.crashAndRestart('process', 0)
    this.node.disk.commit(writes, 'disk', () => {})
    world.runUntil(() => this.node.dispatcher !== undefined)
    return this.pass(0.5)
  }
}
