// Finds and releases the locks that no living client will release. Nothing records the keys of an attempt, so
// the owning thread scans a bucket after a client has died in it, and after a crash.
//
// Invariant: a bucket counts as quiet again only after a scan of all replicas, which started when no
// abandoned lock could still be in flight.

import { limits } from '../base/limits.js'
import type { Millis, Partition } from '../base/units.js'
import { isLocked } from '../core/versions/lock-version.js'
import { commitWindowMs } from './records.js'
import type { Transactions } from './transactions.js'

/** The counts of abandoned attempts (runtime/shared/lock-table.ts). */
export interface AbandonedAttempts {
  names(): Iterable<string>
  abandonedIn(bucket: string): number
  clearAbandoned(bucket: string, count: number): void
}

interface Search {
  readonly abandoned: number
  /** From this time on, none of those attempts can lock another key. */
  readonly finalAt: Millis
  /** The scan in progress, which continues after a failure, or the last one. */
  scan?: { readonly isFinal: boolean; readonly partitions: Partition[] }
}

/** It must outlast the longest lock. */
const timeoutMs: Millis = 1.5 * commitWindowMs

export class LockSearch {
  private readonly searches = new Map<string, Search>()

  constructor(
    private readonly transactions: Transactions,
    private readonly table: AbandonedAttempts,
  ) {}

  /** Call this before any client attaches. No request to an earlier holder can still be in flight. */
  planInherited(): void {
    this.plan(Number.NEGATIVE_INFINITY)
  }

  private plan(finalAt: Millis): void {
    for (const bucket of this.table.names()) {
      const abandoned = this.table.abandonedIn(bucket)
      if (abandoned > 0 && !this.searches.has(bucket)) this.searches.set(bucket, { abandoned, finalAt })
    }
  }

  /** Never rejects. The next call continues a search that has failed. */
  async sweep(): Promise<void> {
    this.plan(this.transactions.ports.now() + commitWindowMs)
    for (const [bucket, search] of this.searches) await this.advance(bucket, search).catch(() => {})
  }

  /** A first scan releases the locks promptly, and a final one proves that none is left. */
  private async advance(bucket: string, search: Search): Promise<void> {
    const isFinal = this.transactions.ports.now() > search.finalAt
    if (search.scan?.isFinal !== isFinal)
      search.scan = { isFinal, partitions: await this.partitionsOf(bucket) }
    const { partitions } = search.scan
    const begunAt = this.transactions.ports.now()
    for (; partitions.length > 0; partitions.pop())
      await this.release(bucket, partitions.at(-1) as Partition, begunAt)
    if (!isFinal) return
    this.searches.delete(bucket)
    this.table.clearAbandoned(bucket, search.abandoned)
  }

  private partitionsOf(bucket: string): Promise<Partition[]> {
    const { ports } = this.transactions
    return ports.usedPartitions(ports.prefixOf(bucket), ports.quorumsOf(bucket).n)
  }

  /** A lock that has reached only one replica could spread later, so the scan reads all of them. */
  private async release(bucket: string, partition: Partition, begunAt: Millis): Promise<void> {
    const { ports, resolver } = this.transactions
    const { n } = ports.quorumsOf(bucket)
    const scan = {
      type: 'scan',
      form: 'objects',
      conflicts: 'last-write-wins',
      isStrict: true,
      n,
      r: n,
    } as const
    const place = { prefix: ports.prefixOf(bucket), partition, begunAt, limit: limits.walkRowsMax }
    for (let after: string | undefined = ''; after !== undefined;) {
      const { rows, next } = await ports.scan({ ...scan, ...place, after }, ports.now() + timeoutMs)
      const locked = rows.filter(({ object }) => isLocked(object))
      await Promise.all(locked.map(({ key }) => resolver.readAfterWaiting(key, ports.now() + timeoutMs)))
      after = next
    }
  }
}
