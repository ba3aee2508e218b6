// Counts what the requests of one thread do, in the thread's row of shared memory (runtime/shared/counters.ts).
//
// A get from shared memory takes about a microsecond, and reading the clock a good part of that. So only some of these gets are timed,
// and each stands for all since the last one that was timed. Requests that travel as messages are all timed.

import { type ErrorCode, errorTable } from '../../base/errors.js'
import type { Millis, NodeId } from '../../base/units.js'
import type { Message } from '../../core/protocol/envelope.js'
import {
  type Counters,
  fieldsOf,
  type LatencyKind,
  type OperationKind,
} from '../../runtime/shared/counters.js'
import { now } from '../../runtime/threads/clock.js'

/** A prime number, so that the timed gets do not keep step with groups of 64. */
const getsPerTimedMax = 61
const mostValues = fieldsOf.bucket.indexOf('more')
const writesField = fieldsOf.bucket.indexOf('writes')

export class Meter {
  /** Gets that shared memory has answered since the last one that was timed. */
  private untimed = 0
  /** After so many untimed gets the next is timed. The first gets of a thread are timed more often. */
  private untimedMax = 0
  private readonly counters: Counters
  private readonly thread: NodeId
  private readonly values: Float64Array
  private readonly buckets = new Map<string, number>()

  constructor(counters: Counters, thread: NodeId) {
    this.counters = counters
    this.thread = thread
    this.values = counters.values
  }

  /** The place of a bucket's counters, for the calls below. */
  bucket(name: string): number {
    let place = this.buckets.get(name)
    if (place === undefined) {
      place = this.counters.group(this.thread, 'bucket', name)
      this.buckets.set(name, place)
    }
    return place
  }

  /** A get that shared memory has answered with so many values. */
  countSharedGet(bucket: number, values: number): void {
    this.untimed++
    this.countValues(bucket, values)
  }

  /** A get has returned so many values. */
  countValues(bucket: number, values: number): void {
    this.values[bucket + (values < mostValues ? values : mostValues)]!++
  }

  countWrite(bucket: number): void {
    this.values[bucket + writesField]!++
  }

  /** For `endGets`: the time when a call that reads from shared memory begins; 0 when the call is not timed. */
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
   * A request that travelled as messages has ended. `code`: of its error. A condition that is not met is an answer: locks that are taken
   * and updates that meet are no trouble of the cluster.
   */
  ended(message: Message, begunAt: Millis, code: ErrorCode | undefined): void {
    const kind = kindOf(message)
    const isAnswered = code === undefined || code === 'condition-failed'
    this.counters.countOperation(this.thread, kind, isAnswered ? 'ok' : errorTable[code].outcome)
    this.counters.countLatency(this.thread, latencyKindOf[kind], now() - begunAt, 1)
  }

  /** A request was refused before it was sent. */
  refused(message: Message): void {
    this.counters.countOperation(this.thread, kindOf(message), 'refused')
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
  if (message.type === 'range') return 'scan'
  if (message.type !== 'put') return 'other'
  return kindOfChange[message.change]
}
