// Reads this node's hints for a listing or a range (actors/gateway/hints-first.ts). Unlike the delivery of
// hints, it does not wait for a flush, so it also works on a full disk.
//
// Invariant: a page has every hint within its bounds that existed from the start of the listing until now.

import { firstWhere } from '../../base/binary-search.js'
import { copyBytes } from '../../base/bytes.js'
import { limits } from '../../base/limits.js'
import type { Key, Millis, NodeId } from '../../base/units.js'
import { mergeEntryPages, type Page } from '../../core/indexing/pages.js'
import {
  type FetchHintEntries,
  type FetchHintPage,
  hintKey,
  isHintKey,
  keyOfHint,
  ownerOfHint,
} from '../../core/protocol/hint.js'
import { listOf } from '../../core/protocol/key-list.js'
import { type PageFailed, type PageFetched, unknownSum, type WalkedRow } from '../../core/protocol/pages.js'
import type { EntriesFailed, EntriesFetched } from '../../core/protocol/range.js'
import { hasValidChecksum } from '../../core/versions/object-codec.js'
import { type Bounds, hintBounds, hintKeyOfRow, objectRow } from '../../storage/row-keys.js'
import type { RowKey } from '../../storage/store.js'
import type { Journal } from '../commit/journal.js'
import { IndexOrder, locate } from '../indexes/sorted-index.js'
import type { NodeStorage, StoragePorts } from '../ports.js'
import type { VolatileKeys } from './volatile-keys.js'

export interface HintPagesParts {
  readonly journal: Journal
  readonly volatileKeys: VolatileKeys
  readonly hashOf: (key: Key) => number
}

/** Hints under the keys of their objects. `last` is the row at which the page was cut, if it was. */
interface HintPage {
  readonly rows: readonly WalkedRow[]
  readonly last: RowKey | undefined
}

/** The sorted row names of an owner's hints that had no row at some moment. */
interface Unflushed {
  readonly at: Millis
  readonly puts: number
  readonly names: readonly RowKey[]
}

const pageRows = 128

export class HintPages {
  private readonly unflushed = new Map<NodeId, Unflushed>()

  constructor(
    private readonly ports: StoragePorts,
    private readonly storage: NodeStorage,
    private readonly parts: HintPagesParts,
  ) {}

  fetchPage(wanted: FetchHintPage, respond: (message: PageFetched | PageFailed) => void): void {
    const { owner, partition, prefix, begunAt } = wanted
    const rowOf = (key: string) => objectRow(partition, hintKey(owner, key as Key))
    // The lower bound is excluded, and the prefix itself may be a key.
    const bucket = prefix.slice(0, prefix.indexOf('\0'))
    const bounds = { after: rowOf(wanted.after || bucket), before: rowOf(`${bucket}\u0001`) }
    this.read(owner, bounds, begunAt, (page) => {
      if (page === undefined) return respond({ type: 'page-failed', code: 'unreadable' })
      const rows = page.rows.filter(({ key }) => key.startsWith(prefix))
      const next = page.last && keyOfHint(hintKeyOfRow(page.last))
      if (rows.length === 0 && next !== undefined) return this.fetchPage({ ...wanted, after: next }, respond)
      respond({
        type: 'page-fetched',
        rows,
        keys: listOf([]),
        count: 0,
        sum: unknownSum,
        next,
        complete: false,
      })
    })
  }

  /** Hints are in no sorted list, so this reads all hints for the owner. */
  fetchEntries(wanted: FetchHintEntries, respond: (message: EntriesFetched | EntriesFailed) => void): void {
    const { owner, prefix, fields, from, to, limit } = wanted
    const list = new IndexOrder(prefix, fields)
    const begunAt = this.ports.now()
    const step = (bounds: Bounds, found: Page): void =>
      this.read(owner, bounds, begunAt, (page) => {
        if (page === undefined) return respond({ type: 'entries-failed', code: 'unreadable' })
        const more = page.rows
          .flatMap(({ key, object }) =>
            key.startsWith(prefix) ? (list.entryOf(key, locate(object)) ?? []) : [],
          )
          .filter((entry) => entry >= from && entry < to)
        const merged = mergeEntryPages(
          [found, { entries: more, isCut: false }],
          Math.min(limit, pageRows),
          wanted,
        )
        if (page.last !== undefined) return step({ ...bounds, after: page.last }, merged)
        const { entries, isCut } = merged
        respond({
          type: 'entries-fetched',
          entries: listOf(entries),
          isCut,
          tally: [],
          epoch: 0,
          lacking: [],
        })
      })
    step(hintBounds(owner), { entries: [], isCut: false })
  }

  /** Calls back with undefined if a hint cannot be read. */
  private read(
    owner: NodeId,
    bounds: Bounds,
    begunAt: Millis,
    done: (page: HintPage | undefined) => void,
  ): void {
    const { memory, store } = this.storage
    const { hashOf } = this.parts
    const inMemory = firstWithin(this.unflushedNames(owner, begunAt), bounds)
    // Copy them now, because they may be flushed and evicted after the store has passed their rows.
    const found = new Map<RowKey, Uint8Array | undefined>()
    for (const name of inMemory) {
      const hint = hintKeyOfRow(name)
      const view = memory.peek(hint, hashOf(keyOfHint(hint)))
      found.set(name, view && copyBytes(view))
    }
    store.walk(bounds.after, bounds.before, pageRows, (error, stored) => {
      for (const { row, value } of stored) found.set(row, found.get(row) ?? value)
      done(error === undefined ? this.pageOf(found) : undefined)
      this.ports.wake()
    })
  }

  private pageOf(found: ReadonlyMap<RowKey, Uint8Array | undefined>): HintPage | undefined {
    const rows: WalkedRow[] = []
    let bytes = 0
    for (const [at, name] of [...found.keys()].sort().entries()) {
      const key = keyOfHint(hintKeyOfRow(name))
      const object = found.get(name)
      if (object !== undefined) {
        if (!hasValidChecksum(object, this.parts.hashOf(key))) return undefined
        rows.push({ key, object })
        bytes += key.length + object.length
      }
      if (at + 1 === pageRows || bytes >= limits.walkBytesMax) return { rows, last: name }
    }
    return { rows, last: undefined }
  }

  private unflushedNames(owner: NodeId, begunAt: Millis): readonly RowKey[] {
    const { memory, trees } = this.storage
    const { journal, volatileKeys, hashOf } = this.parts
    const known = this.unflushed.get(owner)
    if (known !== undefined && (known.at >= begunAt || known.puts === memory.puts)) return known.names
    const hints = new Set(volatileKeys.hintsFor(owner))
    const add = (key: Key) => {
      if (isHintKey(key) && ownerOfHint(key) === owner) hints.add(key)
    }
    memory.eachUnflushed(add)
    for (const { key } of journal.inFlight) add(key)
    const names = [...hints].map((hint) => objectRow(trees.partitionOf(hashOf(keyOfHint(hint))), hint)).sort()
    this.unflushed.set(owner, { at: this.ports.now(), puts: memory.puts, names })
    return names
  }
}

/** Returns at most a page of the sorted names that lie within the bounds. */
function firstWithin(names: readonly RowKey[], { after, before }: Bounds): RowKey[] {
  const first = firstWhere(names, (name) => name > after)
  return names.slice(first, first + pageRows).filter((name) => name < before)
}
