// Lists and counts the keys of a bucket. A listing counts as a read of every key within its bounds, including
// the keys that it has not returned, so the checks of single keys apply to it.

import type { Bucket, ListedEntry } from '../../../../dist/client/api/api.js'
import { type Call, nothing } from '../history.js'
import { pick } from '../plan.js'
import { type BucketCalls, idsOf } from './bucket-calls.js'
import { drawSignal, type WaitOptions } from './call-options.js'
import { anyValue } from './register.js'
import { anyKey, keyPrefix, type Step, type Value, wholeBucketMsMax } from './workload.js'

export const indexes = { byId: ['id'] } as const

/** A key that a listing has returned, and the IDs of its values. */
type Row = readonly [key: string, ids: readonly number[]]
type Covers = (key: string) => boolean

interface Listing {
  readonly rows: readonly Row[]
  /** Whether the listing must have returned this key if it has a value. */
  readonly covers: Covers
  /** Whether the rows are in the order that the call has asked for. */
  readonly isInOrder?: boolean
}

type List = (bucket: Bucket<Value>, prefix: string, waits: WaitOptions, step: Step) => Promise<Listing>

const keyType = 'text'
const rowOf = ({ key, values }: ListedEntry<Value, 'text'>): Row => [key, idsOf(values)]
const startingWith =
  (prefix: string): Covers =>
  (key) =>
    key.startsWith(prefix)
/** Small pages make a few keys need a cursor. */
const limitOf = (prefix: string, { random }: Step) => (prefix === '' ? 512 : pick(random, [2, 128]))

function isSorted<T>(items: readonly T[], reverse: boolean): boolean {
  return items.every((item, at) => at === 0 || (items[at - 1] as T) < item !== reverse)
}

export class BucketListings {
  private readonly listings = new Map<Call, Listing>()
  readonly counts = new Map<Call, { readonly count: number; readonly covers: Covers }>()

  constructor(
    private readonly calls: BucketCalls,
    private readonly isIndexed: boolean,
  ) {}

  private readonly lists: Readonly<Record<string, List>> = {
    entries: async (bucket, prefix, waits) => {
      const rows: Row[] = []
      for await (const entry of bucket.entries({ ...waits, prefix, keyType })) rows.push(rowOf(entry))
      return { rows, covers: startingWith(prefix) }
    },
    keys: async (bucket, prefix, waits) => {
      const rows: Row[] = []
      for await (const key of bucket.keys({ ...waits, prefix, keyType })) rows.push([key, [anyValue]])
      return { rows, covers: startingWith(prefix) }
    },
    scan: async (bucket, prefix, waits, step) => {
      const [rows, limit] = [[] as Row[], limitOf(prefix, step)]
      let cursor: string | undefined
      do {
        const page = await bucket.scan({ ...waits, prefix, keyType, limit, cursor })
        rows.push(...page.entries.map(rowOf))
        cursor = page.cursor
      } while (cursor !== undefined)
      return { rows, covers: startingWith(prefix) }
    },
    range: (bucket, prefix, waits, step) =>
      this.isIndexed && step.random() < 0.5
        ? this.rangeOfIndex(bucket, waits, step)
        : this.rangeOfKeys(bucket, prefix, waits, step),
  }

  private async rangeOfKeys(bucket: Bucket<Value>, prefix: string, waits: WaitOptions, step: Step) {
    const [reverse, values] = [step.random() < 0.5, step.random() < 0.7]
    const bounds = prefix === '' ? {} : pick(step.random, [{ prefix }, { from: prefix, to: `${prefix}~` }])
    const options = { ...waits, ...bounds, reverse, values, limit: limitOf(prefix, step), keyType } as const
    const rows: Row[] = []
    for await (const entry of bucket.range(options))
      rows.push(values ? rowOf(entry) : [entry.key, [anyValue]])
    const keys = rows.map(([key]) => key)
    return { rows, covers: startingWith(prefix), isInOrder: isSorted(keys, reverse) }
  }

  /** A key may move between two pages of an index, so this reads only one. */
  private async rangeOfIndex(bucket: Bucket<Value>, waits: WaitOptions, step: Step): Promise<Listing> {
    const { random } = step
    const [reverse, offset, wait] = [random() < 0.5, pick(random, [0, 0, 1]), pick(random, [0, 0, 50])]
    const explain = this.calls.context.plan.habits.includes('explanations')
    const options = { ...waits, explain, reverse, offset, wait }
    const { entries, cursor } = await bucket.range({ ...options, index: 'byId', from: 0, keyType })
    const rows = entries.map(rowOf)
    const isComplete = cursor === undefined && offset === 0
    const covers: Covers = (key) => isComplete || rows.some(([listed]) => listed === key)
    const ids = rows.map(([, [id]]) => id)
    return { rows, covers, isInOrder: isSorted(ids, reverse) }
  }

  list(step: Step, prefix = pick(step.random, ['', keyPrefix, keyPrefix, step.key])): Promise<Call> {
    const [name, list] = pick(step.random, Object.entries(this.lists))
    return this.call(step, name, prefix, async (bucket, waits, call) => {
      const listing = await list(bucket, prefix, waits, step)
      this.listings.set(call, listing)
      return listing.rows.length
    })
  }

  count(step: Step): Promise<Call> {
    const kinds = [{}, {}, { prefix: keyPrefix }, { from: keyPrefix, to: `${keyPrefix}~` }]
    const bounds = pick(step.random, this.isIndexed ? [...kinds, { index: 'byId' }] : kinds)
    const prefix = 'prefix' in bounds || 'from' in bounds ? keyPrefix : ''
    return this.call(step, 'count', prefix, async (bucket, waits, call) => {
      const count = await bucket.count({ ...waits, ...bounds })
      this.counts.set(call, { count, covers: startingWith(prefix) })
      return count
    })
  }

  private call(
    step: Step,
    name: string,
    prefix: string,
    act: (bucket: Bucket<Value>, waits: WaitOptions, call: Call) => Promise<number>,
  ): Promise<Call> {
    const { calls } = this
    // A loop loses its snapshot, and a range its index, if the bucket is converted or dropped meanwhile.
    const mayFailWith = calls.settings.refusals.includes('unavailable') ? ['expired', 'option-invalid'] : []
    const { options, request } = drawSignal(step, calls.context.plan, mayFailWith)
    const record = async (bucket: Bucket<Value>, call: Call) => [await act(bucket, options, call)]
    return calls.call({ ...step, key: prefix + anyKey }, name, record, {
      ...request,
      boundMs: wholeBucketMsMax,
    })
  }

  /** Checks the listings as wholes, and returns them as reads of each of these keys. */
  checkAndSplit(keys: Iterable<string>): Map<string, Call[]> {
    const { fail } = this.calls.context
    const reads = new Map(Array.from(keys, (key) => [key, [] as Call[]]))
    for (const [call, { rows, covers, isInOrder }] of this.listings) {
      const found = new Map(rows)
      const stray = rows.find(([key]) => !reads.has(key) || !covers(key))
      if (stray !== undefined) fail('a listing returns a key outside of its bounds', call, stray[0])
      if (found.size < rows.length) fail('a listing returns a key twice', call)
      if (isInOrder === false) fail('a range is out of order', call, rows.join(' '))
      for (const [key, own] of reads)
        if (covers(key)) own.push({ ...call, key, found: found.get(key) ?? [nothing] })
    }
    return reads
  }
}
