// Reads a page or a small count of a range from the nodes' sorted lists in shared memory, in place of a
// request to the gateway (actors/gateway/range.ts). It needs r replicas of every partition, each under the
// conditions of a get (shared-reads.ts). A node whose list cannot be read is replaced with others.
//
// Invariant: a request between the same two instants could have had the same response.

import type { Deciders } from '../../actors/deciders.js'
import { areVouchedFor } from '../../actors/gateway/range.js'
import { bucketOf, isOfCache } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis, NodeId, Partition } from '../../base/units.js'
import { ListReader } from '../../core/indexing/list-reader.js'
import { listFlag } from '../../core/indexing/list-view.js'
import { mergeEntryPages, type Page, probeOf } from '../../core/indexing/pages.js'
import { nameOf } from '../../core/indexing/terms.js'
import type { Range, RangeResponse, TryRange } from '../../core/protocol/range.js'
import { readQuorumOf } from '../../core/quorum/transition.js'
import { preferenceList } from '../../core/ring/preference.js'
import type { Ring } from '../../core/ring/ring.js'
import type { Generations } from './generations.js'
import type { QuorumTable } from './quorum-table.js'

/** The part of `SharedReads` that knows which replicas may be read. */
interface ReplicaView {
  readonly era: number
  readonly isDetached: boolean
  checkView(): void
  settledRing(): Ring | undefined
  isCut(node: NodeId): boolean
  mayRead(node: NodeId, partition: Partition, ring: Ring): boolean
}

export interface SharedRangesOptions {
  readonly changed: QuorumTable
  readonly deciders: Pick<Deciders, 'quorumsOf'>
  /** The buckets to which this thread has given new quorums that `changed` may not reflect yet. */
  readonly unstored?: ReadonlyMap<string, unknown>
  readonly listsOf: (node: NodeId) => SharedArrayBuffer | undefined
  readonly generations: Pick<Generations, 'isCleared'>
  readonly now: () => Millis
}

/** A `RangeResponse` whose entries are decoded. */
export type RangePage = Page & Required<Pick<RangeResponse, 'count' | 'isCertain' | 'areProbesEmpty'>>

/** Some node must be asked for the list, so that it builds or keeps it. See `Range.isForAll`. */
export const unkept = Symbol('unkept')

/** The readable replicas of one era, for one n and r. */
interface Replicas {
  readonly ring: Ring
  readonly n: number
  readonly r: number
  /** The nodes that have a readable replica of some partition. */
  readonly nodes: readonly NodeId[]
  /** The results of `coverOf`, by the nodes that it had to leave out. */
  readonly covers: Map<string, readonly NodeId[] | undefined>
}

const coversMax = 64
/** The response to a listing that is too long. */
const declined: RangePage = { entries: [], isCut: true, count: -1, isCertain: false, areProbesEmpty: false }

export class SharedRanges {
  private readonly readers: (ListReader | undefined)[] = []
  private readonly replicas = new Map<number, Replicas>()
  private era = 0

  constructor(
    private readonly reads: ReplicaView,
    private readonly options: SharedRangesOptions,
  ) {}

  /** `w` is the bucket's write quorum. Unless a page is returned, the caller must send the request. */
  read(wanted: Range | TryRange, w: number, wall: Millis): RangePage | typeof unkept | undefined {
    const { reads, options } = this
    const replicas = this.replicasFor(wanted, w)
    if (replicas === undefined) return undefined
    const name = wanted.prefix + nameOf(wanted.fields)
    for (const node of replicas.nodes)
      if (!reads.isCut(node) && !this.readerOf(node)?.isKept(name, wanted.type === 'try-range', options.now))
        return unkept
    const page = this.readReplicas(replicas, name, wanted, wall)
    // A node that has restarted, handed off a partition or cleared the bucket may have listed too little.
    reads.checkView()
    return reads.era === this.era && !options.generations.isCleared(wanted.prefix as Key) ? page : undefined
  }

  private replicasFor(wanted: Range | TryRange, w: number): Replicas | undefined {
    const { reads } = this
    const { changed, deciders, unstored } = this.options
    const prefix = wanted.prefix as Key
    const ring = reads.settledRing()
    // The lists do not have the writes that wait in the cache front.
    if (ring === undefined || reads.isDetached || isOfCache(prefix)) return undefined
    if (unstored?.size && unstored.has(bucketOf(prefix))) return undefined
    const managed = deciders.quorumsOf(prefix)
    const quorums = managed ? { ...managed, isJoint: true } : changed.of(prefix)
    const n = quorums?.n ?? wanted.n
    // A request would follow this thread's writes through the mailboxes, and so see them with any quorums.
    const overlapping = Math.max(wanted.r, wanted.n - w + 1)
    const r = quorums ? readQuorumOf(quorums, wanted.n, overlapping) : overlapping
    if (this.era !== reads.era) this.replicas.clear()
    this.era = reads.era
    const key = n * (limits.replicasMax + 1) + r
    let replicas = this.replicas.get(key)
    if (replicas === undefined) {
      const nodes = new Set<NodeId>()
      for (let partition = 0; partition < ring.partitions; partition++)
        for (const node of this.readableOf(ring, partition, n)) nodes.add(node)
      replicas = { ring, n, r, nodes: [...nodes], covers: new Map() }
      this.replicas.set(key, replicas)
    }
    return replicas
  }

  private readableOf(ring: Ring, partition: Partition, n: number): NodeId[] {
    return preferenceList(ring, partition).filter(
      (node, at) => at < n && this.reads.mayRead(node, partition, ring),
    )
  }

  /** Returns nodes that together have r readable replicas of every partition, or undefined if too few do. */
  private coverOf(
    { ring, n, r, covers }: Replicas,
    failed: readonly NodeId[],
  ): readonly NodeId[] | undefined {
    const key = failed.length === 0 ? '' : failed.join()
    if (covers.has(key)) return covers.get(key)
    if (covers.size === coversMax) covers.clear()
    let chosen: NodeId[] | undefined = []
    for (let partition = 0; partition < ring.partitions && chosen !== undefined; partition++) {
      const usable = this.readableOf(ring, partition, n).filter((node) => !failed.includes(node))
      const others = usable.filter((node) => !chosen?.includes(node))
      if (usable.length < r) chosen = undefined
      else chosen.push(...others.slice(0, Math.max(0, r - (usable.length - others.length))))
    }
    covers.set(key, chosen)
    return chosen
  }

  private readerOf(node: NodeId): ListReader | undefined {
    const memory = this.options.listsOf(node)
    if (this.readers[node]?.memory !== memory) this.readers[node] = memory && new ListReader(memory)
    return this.readers[node]
  }

  private readReplicas(replicas: Replicas, name: string, wanted: Range | TryRange, wall: Millis) {
    const { from, to, limit, isReverse, probes } = wanted
    const isCount = limit === 0
    const isAllOrNothing = isCount || wanted.type === 'try-range'
    const asked = { from, to, limit: isCount ? limits.sharedCountMax : limit, isReverse, isAllOrNothing }
    const nodes: NodeId[] = []
    const pages: Page[] = []
    const failed: NodeId[] = []
    let hasShadowed = false
    let areProbesEmpty = probes !== undefined
    for (;;) {
      const cover = this.coverOf(replicas, failed)
      if (cover === undefined) return undefined
      const node = cover.find((each) => !nodes.includes(each))
      if (node === undefined) break
      const reader = this.reads.isCut(node) ? undefined : this.readers[node]
      const page = reader?.read(name, asked, wall, pages[0])
      if (reader === undefined || page === undefined) {
        failed.push(node)
        continue
      }
      if (isAllOrNothing && page.isCut) return isCount ? undefined : declined
      nodes.push(node)
      pages.push(page)
      hasShadowed ||= (reader.flags & listFlag.hasShadowed) !== 0 && wanted.conflicts === 'last-write-wins'
      for (const probe of probes ?? [])
        areProbesEmpty &&= reader.read(name, probeOf(probe), wall)?.entries.length === 0
    }
    const first = pages[0] as Page
    const isSame = pages.every((page) => page === first)
    const { entries, isCut } = isSame ? first : mergeEntryPages(pages, asked.limit, wanted)
    const isCertain =
      (isCount || wanted.isSkipped === true) &&
      !hasShadowed &&
      (isSame || this.areVouchedFor(replicas, wanted, entries, nodes, pages))
    if (!isCount) return { entries, isCut, count: -1, isCertain, areProbesEmpty }
    return isCertain && !isCut
      ? { entries: [], isCut, count: entries.length, isCertain, areProbesEmpty }
      : undefined
  }

  private areVouchedFor(
    { ring, n, r }: Replicas,
    { prefix, fields }: Range | TryRange,
    entries: readonly string[],
    nodes: readonly NodeId[],
    pages: readonly Page[],
  ): boolean {
    const listed = new Map(nodes.map((node, at) => [node, new Set(pages[at]?.entries)]))
    return areVouchedFor(ring, { prefix, fields, n, r }, entries, listed, (node, partition) =>
      this.reads.mayRead(node, partition, ring),
    )
  }
}
