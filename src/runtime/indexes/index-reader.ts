// Responds to a gateway that asks for a page or a count of a range (core/protocol/range.ts). A request that
// reaches a part of an index that is not in memory waits until those rows are loaded, and then starts over.
//
// Invariant: a response is computed from memory in one step, so it shows the index as it was at one instant.

import { limits } from '../../base/limits.js'
import type { Millis, Partition } from '../../base/units.js'
import type { Slots } from '../../core/indexing/counts.js'
import { type Bounds, probeOf } from '../../core/indexing/pages.js'
import type { Gap } from '../../core/indexing/sorted-list.js'
import { listOf } from '../../core/protocol/key-list.js'
import type { EntriesFailed, EntriesFetched, EntriesQuery, FetchEntries } from '../../core/protocol/range.js'
import { preferenceList } from '../../core/ring/preference.js'
import { hashOf, partitionOf, type Ring } from '../../core/ring/ring.js'
import { entryBounds, entryOfRow } from '../../storage/list-rows.js'
import { isCorruption, type Row } from '../../storage/store.js'
import type { NodeStorage, StoragePorts } from '../ports.js'
import { type Indexes, percentBuilt } from './indexes.js'
import type { Index } from './sorted-index.js'

/** The most pieces that one call counts, which takes a few milliseconds. Fewer if keys must be hashed. */
const piecesMax = 256
const piecesMaxHashed = 32
const loadRowsMin = 64
const loadRowsMax = 4096

export interface EntriesRequest {
  readonly wanted: FetchEntries
  /** 0 means no deadline. */
  readonly deadline: Millis
  readonly respond: (message: EntriesFetched | EntriesFailed) => void
}

/** The dispatcher's view of this replica at the time of a response. */
export interface Replica {
  readonly ring: Ring
  /** The partitions in which this node may be missing writes. */
  readonly lacking: readonly Partition[]
}

interface Load {
  readonly waiting: Waiting[]
  /** The first read of the index that waits for this load. */
  readonly firstRead: number
}

interface Waiting {
  readonly request: EntriesRequest
  /** The rows that the last load for this request asked for. */
  readonly rows: number
}

type Found = Pick<EntriesFetched, 'entries' | 'isCut' | 'tally' | 'areProbesEmpty'>

const nothing: Found = { entries: listOf([]), isCut: false, tally: [] }

export class IndexReader {
  private readonly loads = new Map<Index, Load>()
  /** The longest row of the last load of each index. */
  private readonly rowBytes = new WeakMap<Index, number>()

  constructor(
    private readonly ports: StoragePorts,
    private readonly storage: NodeStorage,
    private readonly indexes: Indexes,
    private readonly replica: () => Replica,
  ) {}

  /** The first read of an index that is still waiting. The pieces that it has used must stay loaded. */
  firstWaiting(index: Index): number {
    return this.loads.get(index)?.firstRead ?? Number.POSITIVE_INFINITY
  }

  fetch(request: EntriesRequest, rows = 0): void {
    const { wanted, respond, deadline } = request
    const now = this.ports.now()
    if (deadline !== 0 && now > deadline) return respond({ type: 'entries-failed', code: 'expired' })
    if (this.indexes.isCleared(wanted.prefix)) return this.respond(request, nothing)
    if (wanted.ifMissing !== undefined)
      return this.fetchForListing(this.indexes.openForListing(wanted.prefix, wanted.ifMissing), request, rows)
    const index = this.indexes.open(wanted.prefix, wanted.fields)
    if (index === undefined) return respond({ type: 'entries-failed', code: 'index-too-large' })
    this.indexes.noteUse(index, now)
    if (!index.isReady) {
      const percent = percentBuilt([index], this.storage.trees.partitions)
      return respond({ type: 'entries-failed', code: 'recovering', percent })
    }
    const found = wanted.limit === 0 ? this.count(index, wanted) : this.page(index, wanted)
    if (found === undefined) respond({ type: 'entries-failed', code: 'recovering' })
    else if ('gap' in found) this.load(index, found.gap, { request, rows })
    else
      this.respond(request, this.areProbesEmpty(index, wanted) ? { ...found, areProbesEmpty: true } : found)
  }

  /** Loads no rows. If a probe reaches a gap, the client sends a request for it, which does. */
  private areProbesEmpty({ sorted }: Index, { probes }: EntriesQuery): boolean {
    const isEmpty = (from: string) => {
      const page = sorted.page(probeOf(from), this.ports.wall())
      return !('gap' in page) && page.entries.length === 0
    }
    return probes?.every(isEmpty) ?? false
  }

  /** Responds with all entries or with none. A listing that is too long does not keep the list in use. */
  private fetchForListing(index: Index | undefined, request: EntriesRequest, rows: number): void {
    const decline = () => request.respond({ type: 'entries-failed', code: 'unavailable' })
    if (index === undefined) return decline()
    const found = index.isReady ? this.page(index, request.wanted) : undefined
    if (found !== undefined && 'gap' in found) return this.load(index, found.gap, { request, rows })
    if (found?.isCut) return decline()
    if (index.isAutomatic) this.indexes.noteUse(index, this.ports.now())
    if (found === undefined) decline()
    else this.respond(request, found)
  }

  private respond({ wanted, respond }: EntriesRequest, found: Found): void {
    const { ring, lacking: all } = this.replica()
    const lacking = all.filter((partition) => this.slotAt(ring, partition, wanted.n) >= 0)
    const doubts = this.storage.shadowed.affects(wanted) ? ({ tally: [], hasShadowed: true } as const) : {}
    respond({ type: 'entries-fetched', ...found, ...doubts, epoch: ring.epoch, lacking })
  }

  private slotAt(ring: Ring, partition: Partition, n: number): number {
    return preferenceList(ring, partition).slice(0, n).indexOf(this.ports.thread)
  }

  private page({ sorted }: Index, wanted: EntriesQuery): Found | Gap {
    const page = sorted.page(wanted, this.ports.wall())
    return 'gap' in page ? page : { entries: listOf(page.entries), isCut: page.isCut, tally: [] }
  }

  /** Returns undefined if the count needs further calls. */
  private count(index: Index, wanted: EntriesQuery): Found | Gap | undefined {
    const { ring } = this.replica()
    const { n } = wanted
    const name = `${ring.epoch} ${n}`
    const slotOf = (entry: string) =>
      this.slotAt(ring, partitionOf(ring, hashOf(ring, index.keyOf(entry))), n)
    const slots: Slots =
      ring.nodes.length <= n ? { name, slots: 1, slotOf: () => 0 } : { name, slots: n, slotOf }
    const sum = index.sorted.countWithin(wanted, slots, slots.slots === 1 ? piecesMax : piecesMaxHashed)
    if (sum === undefined || 'gap' in sum) return sum
    // The counts include expired entries, so the client has to count for itself if any entry can expire.
    return sum.at(-1) === 0 ? { ...nothing, tally: [...sum.subarray(0, -1)] } : nothing
  }

  private load(index: Index, gap: Bounds, { request, rows: rowsBefore }: Waiting): void {
    const running = this.loads.get(index)
    if (running !== undefined) return void running.waiting.push({ request, rows: rowsBefore })
    const { limit, isReverse, ifMissing } = request.wanted
    // The limit of a listing is far above its usual length.
    const expected = ifMissing === undefined ? limit + 1 : 0
    const fitting = Math.ceil(limits.walkBytesMax / (this.rowBytes.get(index) ?? 4096))
    // A request that needs several loads gets larger ones.
    const wanted = Math.min(loadRowsMax, fitting, Math.max(loadRowsMin, expected, 4 * rowsBefore))
    const count = this.ports.rarely?.('page-of-one') ? 1 : wanted
    const isBackwards = isReverse && limit > 0
    const waiting: Waiting[] = []
    this.loads.set(index, { waiting, firstRead: index.sorted.reads })
    const { after, before } = entryBounds(index.id, gap)
    index.beginLoad()
    const loaded = (error: Error | undefined, rows: readonly Row[]) => {
      this.loads.delete(index)
      // The request that caused this load comes last, so that a long one does not hold up the others.
      waiting.push({ request, rows: count })
      if (error === undefined) {
        this.rowBytes.set(index, Math.max(1, ...rows.map(({ row }) => row.length)))
        index.endLoad(covered(gap, rows, count, isBackwards), isBackwards ? rows.toReversed() : rows)
        this.indexes.changes += 1 + rows.length
        for (const each of waiting) this.fetch(each.request, each.rows)
      } else this.failLoad(index, error, waiting)
      this.ports.wake()
    }
    this.storage.store.walk(after, before, count, loaded, isBackwards)
  }

  private failLoad(index: Index, error: Error, waiting: readonly Waiting[]): void {
    index.endLoad(undefined, [])
    for (const { request } of waiting) request.respond({ type: 'entries-failed', code: 'storage-failed' })
    if (!isCorruption(error) || !this.indexes.has(index)) return
    this.ports.corruptionFound(error)
    this.indexes.rebuild(index, 'its rows are corrupt')
  }
}

/** The part of a gap that a walk with this limit has read completely. */
function covered(gap: Bounds, rows: readonly Row[], limit: number, isBackwards: boolean): Bounds {
  if (rows.length < limit) return gap
  const { entry } = entryOfRow(rows.at(-1) as Row)
  return isBackwards ? { from: entry, to: gap.to } : { from: gap.from, to: `${entry}\0` }
}
