// Counts and times the requests of one thread, in that thread's entry of the shared counters
// (runtime/shared/counters.ts).
//
// A get from shared memory takes about a microsecond, and reading the clock would add a good part of that.
// These gets are therefore sampled, and each sample is weighted by the number of gets since the previous one.
// Requests that use messages are all timed, unless they fail: quick refusals would make an outage look fast.

import { type ErrorCode, errorTable } from '../../base/errors.js'
import { bucketOf } from '../../base/internal-key.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { Message } from '../../core/protocol/envelope.js'
import {
  type Counters,
  fieldsOf,
  type LatencyKind,
  type OperationKind,
} from '../../runtime/shared/counters.js'
import { now } from '../../runtime/threads/clock.js'

/** The sampling interval. It is prime so that the samples do not synchronize with groups of 64 gets. */
const getsPerTimedMax = 61
const mostValues = fieldsOf.bucket.indexOf('more')
const writesField = fieldsOf.bucket.indexOf('writes')
const unmetField = fieldsOf.bucket.indexOf('unmet')
const listingsField = fieldsOf.bucket.indexOf('listings')

type TransactionField = (typeof fieldsOf.transaction)[number]

export class Meter {
  /** The number of shared-memory gets since the last sample. */
  private untimed = 0
  /** The current sampling interval. It starts small, so that a thread's first gets are sampled more often. */
  private untimedMax = 0
  private readonly values: Float64Array
  private readonly waiting = { requests: 0, calls: 0 }
  private readonly buckets = new Map<string, number>()
  /** The offset of the transaction counters, looked up on first use. */
  private transactions: number | undefined

  constructor(
    private readonly counters: Counters,
    private readonly thread: NodeId,
  ) {
    this.values = counters.values
  }

  /** Returns the offset of a bucket's counters, which the counting methods take as `bucket`. */
  bucket(name: string): number {
    return this.buckets.getOrInsertComputed(name, () => this.counters.group(this.thread, 'bucket', name))
  }

  /** Counts a get that was served from shared memory, and returned this many values. */
  countSharedGet(bucket: number, values: number): void {
    this.untimed++
    this.countValues(bucket, values)
  }

  /** Counts a get by the number of values that it returned. */
  countValues(bucket: number, values: number): void {
    this.values[bucket + (values < mostValues ? values : mostValues)]!++
  }

  countWrite(bucket: number): void {
    this.values[bucket + writesField]!++
  }

  countListing(bucket: number): void {
    this.values[bucket + listingsField]!++
  }

  /** Returns the start time of a shared-memory read, for `endGets`, or 0 if the read is not sampled. */
  beginGets(): Millis {
    return this.untimed < this.untimedMax ? 0 : now()
  }

  endGets(begunAt: Millis): void {
    if (begunAt === 0 || this.untimed === 0) return
    this.counters.countLatency(this.thread, 'get', now() - begunAt, this.untimed)
    this.untimed = 0
    if (this.untimedMax < getsPerTimedMax)
      this.untimedMax = Math.min(2 * this.untimedMax + 1, getsPerTimedMax)
  }

  /**
   * Counts a finished request that used messages. `code` is its error code, if any. A failed condition counts
   * as a success, because a held lock or a conflicting update is not a problem with the cluster.
   */
  ended(message: Message, begunAt: Millis, code: ErrorCode | undefined): void {
    const kind = kindOf(message)
    const hasResponded = code === undefined || code === 'condition-failed'
    this.counters.countOperation(this.thread, kind, hasResponded ? 'ok' : errorTable[code].outcome)
    if (hasResponded) this.counters.countLatency(this.thread, latencyKindOf[kind], now() - begunAt, 1)
    if (code === 'condition-failed' && message.type === 'put')
      this.values[this.bucket(bucketOf(message.key)) + unmetField]!++
  }

  /** Counts a page or a count of a range that was read from shared memory. */
  countSharedRange(begunAt: Millis): void {
    this.counters.countOperation(this.thread, 'scan', 'ok')
    this.counters.countLatency(this.thread, latencyKindOf.scan, now() - begunAt, 1)
  }

  countTransaction(field: TransactionField, by = 1): void {
    this.transactions ??= this.counters.group(this.thread, 'transaction', '')
    this.values[this.transactions + fieldsOf.transaction.indexOf(field)]! += by
  }

  transactionEnded(outcome: TransactionField, begunAt: Millis): void {
    this.countTransaction(outcome)
    this.countTransaction('ms', now() - begunAt)
  }

  /** Counts a request that was refused before it was sent. */
  refused(message: Message): void {
    this.counters.countOperation(this.thread, kindOf(message), 'refused')
  }

  /** Counts a request that was refused because this thread has too many. */
  countShed(): void {
    this.counters.add(this.thread, 'requestsShed', 1)
  }

  setWindow(limit: number, stalledLanes: number): void {
    this.counters.set(this.thread, 'windowLimit', Math.floor(limit))
    this.counters.set(this.thread, 'stalledLanes', stalledLanes)
  }

  setWaiting(window: 'requests' | 'calls', count: number): void {
    this.waiting[window] = count
    this.counters.set(this.thread, 'requestsWaiting', this.waiting.requests + this.waiting.calls)
  }
}

const latencyKindOf: Readonly<Record<OperationKind, LatencyKind>> = {
  get: 'get',
  put: 'put',
  delete: 'put',
  expire: 'put',
  scan: 'other',
  other: 'other',
}

const kindOfChange = {
  value: 'put',
  operation: 'put',
  touch: 'expire',
  delete: 'delete',
  merge: 'other',
} as const

function kindOf(message: Message): OperationKind {
  if (message.type === 'get' || message.type === 'scan') return message.type
  if (message.type === 'range' || message.type === 'try-range') return 'scan'
  if (message.type !== 'put') return 'other'
  return kindOfChange[message.change]
}
