// Responds to a gateway that asks for a page or a count of a range (core/protocol/range.ts). A request that
// reaches a part of a list that is not in memory waits until those rows are loaded, and then starts over.
//
// Invariant: a response is computed from memory in one step, so it shows the list as it was at one instant.

import { limits } from '../../base/limits.js'
import type { Millis, Partition } from '../../base/units.js'
import type { Slots } from '../../core/indexing/counts.js'
import type { Bounds } from '../../core/indexing/pages.js'
import type { Gap } from '../../core/indexing/sorted-list.js'
import { listOf } from '../../core/protocol/key-list.js'
import type { EntriesFailed, EntriesFetched, EntriesQuery } from '../../core/protocol/range.js'
import { preferenceList } from '../../core/ring/preference.js'
import { hashOf, partitionOf, type Ring } from '../../core/ring/ring.js'
import { entryBounds, entryOfRow } from '../../storage/list-rows.js'
import { isCorruption, type Row } from '../../storage/store.js'
import type { NodeStorage, StoragePorts } from '../ports.js'
import type { List } from './list.js'
import { type Lists, percentBuilt } from './lists.js'

/** The most pieces that one call counts, which takes a few milliseconds. Fewer if keys must be hashed. */
const piecesMax = 256
const piecesMaxHashed = 32
const loadRowsMin = 64
const loadRowsMax = 4096

export interface EntriesRequest {
  readonly wanted: EntriesQuery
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
  /** The first read of the list that waits for this load. */
  readonly firstRead: number
}

interface Waiting {
  readonly request: EntriesRequest
  /** The rows that the last load for this request asked for. */
  readonly rows: number
}

type Found = Pick<EntriesFetched, 'entries' | 'isCut' | 'tally'>

const nothing: Found = { entries: listOf([]), isCut: false, tally: [] }

export class ListReader {
  private readonly loads = new Map<List, Load>()
  /** The longest row of the last load of each list. */
  private readonly rowBytes = new WeakMap<List, number>()

  constructor(
    private readonly ports: StoragePorts,
    private readonly storage: NodeStorage,
    private readonly lists: Lists,
    private readonly replica: () => Replica,
  ) {}

  /** The first read of a list that is still waiting. The pieces that it has used must stay loaded. */
  firstWaiting(list: List): number {
    return this.loads.get(list)?.firstRead ?? Number.POSITIVE_INFINITY
  }

  fetch(request: EntriesRequest, rows = 0): void {
    const { wanted, respond, deadline } = request
    const now = this.ports.now()
    if (deadline !== 0 && now > deadline) return respond({ type: 'entries-failed', code: 'expired' })
    if (this.lists.isCleared(wanted.prefix)) return this.respond(request, nothing)
    const list = this.lists.open(wanted.prefix, wanted.fields)
    if (list === undefined) return respond({ type: 'entries-failed', code: 'index-too-large' })
    this.lists.noteUse(list, now)
    if (!list.isReady) {
      const percent = percentBuilt([list], this.storage.trees.partitions)
      return respond({ type: 'entries-failed', code: 'recovering', percent })
    }
    const found = wanted.limit === 0 ? this.count(list, wanted) : this.page(list, wanted)
    if (found === undefined) respond({ type: 'entries-failed', code: 'recovering' })
    else if ('gap' in found) this.load(list, found.gap, { request, rows })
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

  private page({ sorted }: List, wanted: EntriesQuery): Found | Gap {
    const page = sorted.page(wanted, limits.walkBytesMax, this.ports.wall())
    return 'gap' in page ? page : { entries: listOf(page.entries), isCut: page.isCut, tally: [] }
  }

  /** Returns undefined if the count needs further calls. */
  private count(list: List, wanted: EntriesQuery): Found | Gap | undefined {
    const { ring } = this.replica()
    const { n } = wanted
    const name = `${ring.epoch} ${n}`
    const slotOf = (entry: string) => this.slotAt(ring, partitionOf(ring, hashOf(ring, list.keyOf(entry))), n)
    const slots: Slots =
      ring.nodes.length <= n ? { name, slots: 1, slotOf: () => 0 } : { name, slots: n, slotOf }
    const sum = list.sorted.countWithin(wanted, slots, slots.slots === 1 ? piecesMax : piecesMaxHashed)
    if (sum === undefined || 'gap' in sum) return sum
    // The counts include expired entries, so the client has to count for itself if any entry can expire.
    return sum.at(-1) === 0 ? { ...nothing, tally: [...sum.subarray(0, -1)] } : nothing
  }

  private load(list: List, gap: Bounds, { request, rows: rowsBefore }: Waiting): void {
    const running = this.loads.get(list)
    if (running !== undefined) return void running.waiting.push({ request, rows: rowsBefore })
    const { limit, isReverse } = request.wanted
    const fitting = Math.ceil(limits.walkBytesMax / (this.rowBytes.get(list) ?? 4096))
    // A request that needs several loads gets larger ones.
    const wanted = Math.min(loadRowsMax, fitting, Math.max(loadRowsMin, limit + 1, 4 * rowsBefore))
    const count = this.ports.rarely?.('page-of-one') ? 1 : wanted
    const isBackwards = isReverse && limit > 0
    const waiting: Waiting[] = []
    this.loads.set(list, { waiting, firstRead: list.sorted.reads })
    const { after, before } = entryBounds(list.id, gap)
    list.beginLoad()
    const loaded = (error: Error | undefined, rows: readonly Row[]) => {
      this.loads.delete(list)
      // The request that caused this load comes last, so that a long one does not hold up the others.
      waiting.push({ request, rows: count })
      if (error === undefined) {
        this.rowBytes.set(list, Math.max(1, ...rows.map(({ row }) => row.length)))
        list.endLoad(covered(gap, rows, count, isBackwards), isBackwards ? rows.toReversed() : rows)
        this.lists.changes += 1 + rows.length
        for (const each of waiting) this.fetch(each.request, each.rows)
      } else this.failLoad(list, error, waiting)
      this.ports.wake()
    }
    this.storage.store.walk(after, before, count, loaded, isBackwards)
  }

  private failLoad(list: List, error: Error, waiting: readonly Waiting[]): void {
    list.endLoad(undefined, [])
    for (const { request } of waiting) request.respond({ type: 'entries-failed', code: 'storage-failed' })
    if (!isCorruption(error) || !this.lists.has(list)) return
    this.ports.corruptionFound(error)
    this.lists.rebuild(list, 'its rows are corrupt')
  }
}

/** The part of a gap that a walk with this limit has read completely. */
function covered(gap: Bounds, rows: readonly Row[], limit: number, isBackwards: boolean): Bounds {
  if (rows.length < limit) return gap
  const { entry } = entryOfRow(rows.at(-1) as Row)
  return isBackwards ? { from: entry, to: gap.to } : { from: gap.from, to: `${entry}\0` }
}
