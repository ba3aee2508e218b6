// Fills a simulated cluster with keys of all ages: flushed, overwritten, deleted and reaped, deleted with a
// tombstone, and only logged. It remembers the last acknowledged value of each key, and old copies of the
// stores.

import { assert } from '../../../dist/base/assert.js'
import { type Random, randomBelow } from '../../../dist/base/random.js'
import type { Millis, NodeId } from '../../../dist/base/units.js'
import type { ClientMessage } from '../../../dist/core/protocol/envelope.js'
import type { Context } from '../../../dist/core/versions/object.js'
import { exactPrefix, type SimRequest } from '../../../dist/lab/sim/client.js'
import { conflictsOf, Oracle } from '../../../dist/lab/sim/oracle.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { recentBounds } from '../../../dist/storage/derived-rows.js'
import type { MemoryStore } from '../../../dist/storage/memory-store.js'

/** Long enough for a flush, and for tombstones to be reaped. */
const agingMs: Millis = 22_000
/** Long enough for every replica to fsync. */
const syncMs: Millis = 1_500
const keysPerRound = 30

export class AgedData {
  /** The last acknowledged value of each key, which is undefined if the key was deleted. */
  readonly expected = new Map<string, string | undefined>()
  /** The keys that one of their replicas may never have received. */
  readonly underReplicated = new Set<string>()
  readonly backups: ReadonlyMap<NodeId, MemoryStore>[] = []
  private readonly contexts = new Map<string, Context>()
  private readonly majority: number
  private writes = 0

  constructor(
    private readonly world: World,
    private readonly random: Random,
  ) {
    this.majority = (world.replicaCount >> 1) + 1
  }

  fill(): void {
    const { world, random } = this
    for (const pause of [agingMs, agingMs, syncMs]) {
      for (const key of this.expected.keys()) if (random() < 0.3) this.write(key, random() < 0.6)
      this.addKeys(keysPerRound)
      if (random() < 0.5) this.copyStores()
      world.pass(pause)
      this.copyStores()
    }
    if (world.replicaCount > 2 && random() < 0.3) {
      const lagging = 1 + randomBelow(random, world.nodes.size)
      world.jam(lagging, agingMs)
      for (const key of this.addKeys(keysPerRound / 3)) this.underReplicated.add(key)
      world.pass(syncMs)
    }
    // A sync could otherwise find every difference among the recent keys, without listing any rows.
    for (const { disk } of world.nodes.values())
      disk.deleteRange(recentBounds.after, recentBounds.before, () => {})
  }

  private copyStores(): void {
    this.backups.push(new Map([...this.world.nodes].map(([node, { disk }]) => [node, disk.copy()])))
  }

  private addKeys(count: number): string[] {
    const { size } = this.expected
    const keys = Array.from({ length: count }, (_, at) => `${['s.', 'l.', exactPrefix][at % 3]}${size + at}`)
    for (const key of keys) this.write(key, false)
    return keys.filter((key) => this.expected.has(key))
  }

  private write(key: string, isDelete: boolean): void {
    const w = this.majority
    const value = isDelete ? undefined : `v${++this.writes}`
    const context = this.contexts.get(key)
    const request = this.world.client.put(key, value ?? '', {
      ...{ w, dw: w, conflicts: conflictsOf(key), change: isDelete ? 'delete' : 'value' },
      ...(Oracle.isExact(key) ? { exact: true, pw: w } : context && { context }),
    })
    const [response] = this.responsesTo([request])
    if (response?.type !== 'put-answered') {
      assert(!this.expected.has(key), 'only the new keys of a lagging node fail before the damage')
      return
    }
    this.contexts.set(key, response.context)
    this.expected.set(key, value)
  }

  get(key: string): SimRequest {
    const r = this.majority
    return this.world.client.get(key, {
      r,
      conflicts: conflictsOf(key),
      ...(Oracle.isExact(key) && { w: r }),
    })
  }

  responsesTo(requests: readonly SimRequest[]): (ClientMessage | undefined)[] {
    for (const request of requests) this.world.runUntil(() => request.response !== undefined)
    return requests.map(({ response }) => response)
  }
}
