// Counters that each thread publishes for all threads to read. Each thread has one entry in shared memory:
//
//     plain counters | operations by kind and outcome | latency histograms | named groups of counters
//
// A group holds the counters of one named thing, such as a bucket, and `fieldsOf` lists them. An entry
// outlives its thread, and the next thread with the same number continues counting.
//
// Invariant: an entry is written only by its own thread, with plain stores. Counting therefore costs one
// addition, and no count is lost.

import type { Outcome } from '../../base/errors.js'
import { createSharedMemory } from '../../base/system/shared-memory.js'
import type { Millis, NodeId } from '../../base/units.js'
import { threadsMax } from '../../core/protocol/address.js'

// The buckets of a latency histogram: four per doubling, from a quarter of a microsecond to 16 seconds. A
// percentile is therefore off by at most a quarter, and usually much less. A histogram is a short array of
// counters that can be summed across threads.

/** Quarter microseconds per millisecond. That is the width of the first buckets. */
const unitsPerMs = 4000
/** Covers up to 2^26 units, plus one overflow bucket. */
export const latencyBuckets = 101

/** The bucket of a latency: `latencyLimit(bucket - 1) < ms <= latencyLimit(bucket)`. */
export function latencyBucket(ms: Millis): number {
  const units = Math.ceil(ms * unitsPerMs) - 1
  if (units < 4) return units < 0 ? 0 : units
  if (units >= 2 ** 26) return latencyBuckets - 1
  const exponent = 31 - Math.clz32(units)
  return (exponent - 1) * 4 + ((units >>> (exponent - 2)) & 3)
}

/** Returns a bucket's upper bound in milliseconds. Every fourth bound is a power of two in microseconds. */
export function latencyLimit(bucket: number): Millis {
  if (bucket >= latencyBuckets - 1) return Number.POSITIVE_INFINITY
  if (bucket < 4) return (bucket + 1) / unitsPerMs
  return ((5 + (bucket & 3)) * 2 ** ((bucket >>> 2) - 1)) / unitsPerMs
}

/**
 * Returns the latency that the given share of operations did not exceed, or undefined if there were none.
 * `counts` has one number per bucket.
 */
export function latencyPercentile(counts: ArrayLike<number>, share: number): Millis | undefined {
  let all = 0
  for (let bucket = 0; bucket < latencyBuckets; bucket++) all += counts[bucket] ?? 0
  if (all === 0) return undefined
  let left = all * share
  for (let bucket = 0; bucket < latencyBuckets - 1; bucket++) {
    const count = counts[bucket] ?? 0
    left -= count
    if (left > 0 || count === 0) continue
    const from = bucket === 0 ? 0 : latencyLimit(bucket - 1)
    return latencyLimit(bucket) + (left / count) * (latencyLimit(bucket) - from)
  }
  return latencyLimit(latencyBuckets - 2)
}

/**
 * `beat` is the time of the last heartbeat, and `beats` is the number of heartbeats. `requestedAt` is when
 * the node last received a client request, and `busyAt` when it last had a reason to keep the cluster awake.
 * `sharedBytes` and `sharedEvictions` cover the buckets and caches without a memory budget.
 */
const counterNames = [
  'incarnation',
  'stampFloor',
  'ringEpoch',
  'view',
  'beat',
  'beats',
  'requestedAt',
  'loopDelayMs',
  'lateUntil',
  'slices',
  'queued',
  'turns',
  'puts',
  'gets',
  'replications',
  'batchCopies',
  'readRepairs',
  'commits',
  'fsyncs',
  'sequence',
  'objects',
  'bufferBytes',
  'dirtyBytes',
  'evictions',
  'expired',
  'heapBytes',
  'hints',
  'hintBytes',
  'hintsLost',
  'compared',
  'mended',
  'reaped',
  'alone',
  'damagesMet',
  'full',
  'slicesTaken',
  'slicesReason',
  'slicesWaiting',
  'hintsKept',
  'hintsDelivered',
  'transfers',
  'transferBytes',
  'listEntries',
  'listBytes',
  'listsAutomatic',
  'listsBuilding',
  'listsBuiltPercent',
  'purgedUntil',
  'lostPartitions',
  'partitionsToCopy',
  'recovering',
  'partitionsToDelete',
  'requestsWaiting',
  'requestsShed',
  'cacheDiskBytes',
  'cacheDiskLow',
  'busyAt',
  'putsHedged',
  'hedgesDenied',
  'windowLimit',
  'stalledLanes',
  'sharedBytes',
  'sharedEvictions',
  'holderCrashes',
] as const

export type CounterName = (typeof counterNames)[number]

const counterIndex = Object.fromEntries(counterNames.map((name, index) => [name, index])) as Record<
  CounterName,
  number
>

export const operationKinds = ['get', 'put', 'delete', 'expire', 'scan', 'other'] as const
export type OperationKind = (typeof operationKinds)[number]
export const outcomes = ['ok', 'refused', 'indeterminate'] as const satisfies readonly ('ok' | Outcome)[]

/** The operations that have a histogram: gets, all writes, and everything else. */
export const latencyKinds = ['get', 'put', 'other'] as const
export type LatencyKind = (typeof latencyKinds)[number]

/** The counters in each kind of group, at most `fieldsMax` per kind. */
export const fieldsOf = {
  /**
   * Gets by the number of values that they returned, successful writes, writes whose condition was not met,
   * and calls that list or count keys.
   */
  bucket: ['missing', 'one', 'two', 'three', 'more', 'writes', 'unmet', 'listings'],
  /** Cache calls by outcome, then the statistics of loads, and the requests that were not sent. */
  cache: [
    'hits',
    'staleHits',
    'misses',
    'joined',
    'loads',
    'loadFailures',
    'loadMs',
    'loadTimeouts',
    'skippedRequests',
    'droppedFills',
  ],
  /**
   * Transactions by outcome, their total time, the attempts that met a conflict, and the transactions of
   * other clients that were aborted. The only group has the empty name.
   */
  transaction: [
    'committed',
    'read',
    'replayed',
    'refused',
    'indeterminate',
    'ms',
    'conflicts',
    'abortedOthers',
  ],
  /** The size of a kept cache's entries in a node's store. */
  cacheDisk: ['bytes'],
  /** A bucket's live keys in the partitions that a node owns (key-stats/key-counts.ts). */
  keys: ['keys', 'isUpperBound', 'isKnown'],
} as const satisfies Readonly<Record<string, readonly string[]>>

export type GroupKind = keyof typeof fieldsOf
const groupKinds = Object.keys(fieldsOf) as GroupKind[]

export interface Group {
  readonly kind: GroupKind
  /** The empty name collects everything that did not get its own group. */
  readonly name: string
  /** In the order of `fieldsOf`. */
  readonly values: readonly number[]
}

const fieldsMax = 10
const groupNameBytesMax = 64
/**
 * The most named groups per thread. Further names of a kind share the group with the empty name. Key counts
 * have as many again, so that they take no room from the other kinds.
 */
export const namedGroupsMax = 60
const groupsMax = 2 * namedGroupsMax + groupKinds.length

// Offsets within an entry, in doubles.
const operationsAt = counterNames.length
const latenciesAt = operationsAt + operationKinds.length * outcomes.length
/** The last double of a histogram is the sum of its latencies. */
const histogramSize = latencyBuckets + 1
const groupCountAt = latenciesAt + latencyKinds.length * histogramSize
const groupsAt = groupCountAt + 1
/** A group holds its counters, then its kind and the length of its name, then the name. */
const groupSize = fieldsMax + 1 + groupNameBytesMax / 8
/** Rounded up to whole cache lines, to avoid false sharing. */
const entrySize = Math.ceil((groupsAt + groupsMax * groupSize) / 8) * 8

export function createCounters(): SharedArrayBuffer {
  return createSharedMemory('counters', threadsMax * entrySize * 8)
}

/** A view of all threads' counters, usable from any thread. */
export class Counters {
  /** The counters of all threads. Hot paths add to them directly, at the index that `group` returned. */
  readonly values: Float64Array
  private readonly words: Int32Array
  private readonly bytes: Uint8Array

  constructor(memory: SharedArrayBuffer) {
    const size = threadsMax * entrySize
    this.values = new Float64Array(memory, 0, size)
    this.words = new Int32Array(memory, 0, size * 2)
    this.bytes = new Uint8Array(memory, 0, size * 8)
  }

  /** The value is an aligned double, so a read is never torn. It may be slightly stale. */
  get(thread: NodeId, name: CounterName): number {
    return this.values[thread * entrySize + counterIndex[name]] as number
  }

  /** Returns the thread's plain counters by name. */
  named(thread: NodeId): Record<string, number> {
    return Object.fromEntries(counterNames.map((name) => [name, this.get(thread, name)]))
  }

  /** Takes over the counters that this release knows. */
  adoptNamed(thread: NodeId, values: Readonly<Record<string, number>>): void {
    for (const name of counterNames) this.set(thread, name, values[name] ?? 0)
  }

  set(thread: NodeId, name: CounterName, value: number): void {
    this.values[thread * entrySize + counterIndex[name]] = value
  }

  add(thread: NodeId, name: CounterName, by: number): void {
    this.values[thread * entrySize + counterIndex[name]]! += by
  }

  /** Returns a view of all of a thread's counters. */
  rowOf(thread: NodeId): Float64Array {
    return this.values.subarray(thread * entrySize, (thread + 1) * entrySize)
  }

  /** Returns the sum over all threads. */
  total(name: CounterName): number {
    return this.sumOf(counterIndex[name])
  }

  /** Returns a counter's maximum over the nodes from 1 to `last`. */
  greatest(name: CounterName, last: NodeId): number {
    const place = counterIndex[name]
    let greatest = 0
    for (let node = 1; node <= last; node++)
      greatest = Math.max(greatest, this.values[node * entrySize + place] as number)
    return greatest
  }

  private sumOf(place: number): number {
    let sum = 0
    for (let thread = 0; thread < threadsMax; thread++)
      sum += this.values[thread * entrySize + place] as number
    return sum
  }

  countOperation(thread: NodeId, kind: OperationKind, outcome: (typeof outcomes)[number]): void {
    this.values[thread * entrySize + operationPlace(kind, outcome)]!++
  }

  /** Returns the number of operations across all threads. */
  operations(kind: OperationKind, outcome: (typeof outcomes)[number]): number {
    return this.sumOf(operationPlace(kind, outcome))
  }

  /** Returns the number of one thread's writes that the nodes have acknowledged. */
  acknowledgedWrites(thread: NodeId): number {
    const of = (kind: OperationKind) => this.values[thread * entrySize + operationPlace(kind, 'ok')] as number
    return of('put') + of('delete') + of('expire')
  }

  /** Records that `operations` operations each took `ms`. */
  countLatency(thread: NodeId, kind: LatencyKind, ms: Millis, operations: number): void {
    const at = thread * entrySize + latencyPlace(kind)
    this.values[at + latencyBucket(ms)]! += operations
    this.values[at + latencyBuckets]! += ms * operations
  }

  /** Returns the histogram across all threads: the operations per bucket, and the sum of their latencies. */
  latencies(kind: LatencyKind): { readonly counts: readonly number[]; readonly sumMs: Millis } {
    const place = latencyPlace(kind)
    const counts = Array.from({ length: latencyBuckets }, (_, bucket) => this.sumOf(place + bucket))
    return { counts, sumMs: this.sumOf(place + latencyBuckets) }
  }

  /**
   * Returns the index in `values` of a group's first counter, creating the group if necessary. Only the
   * thread itself may call this, and it should cache the result.
   */
  group(thread: NodeId, kind: GroupKind, name: string): number {
    const groups = this.groupsOf(thread)
    const found = groups.findIndex((group) => group.kind === kind && group.name === name)
    if (found >= 0) return groupIndex(thread, found)
    const encoded = Buffer.from(name)
    const rivals = groups.filter(
      (group) => group.name !== '' && (group.kind === 'keys') === (kind === 'keys'),
    )
    const isRoom = rivals.length < namedGroupsMax && encoded.length <= groupNameBytesMax
    if (name !== '' && !isRoom) return this.group(thread, kind, '')
    const at = groupIndex(thread, groups.length)
    this.words[(at + fieldsMax) * 2] = groupKinds.indexOf(kind)
    this.words[(at + fieldsMax) * 2 + 1] = encoded.length
    this.bytes.set(encoded, (at + fieldsMax + 1) * 8)
    // Publish the count after the name, so that no reader sees a group without one.
    Atomics.store(this.words, (thread * entrySize + groupCountAt) * 2, groups.length + 1)
    return at
  }

  /** Sets the counters of the thread's groups of this kind to 0. */
  resetGroups(thread: NodeId, kind: GroupKind): void {
    for (const [index, group] of this.groupsOf(thread).entries()) {
      const at = groupIndex(thread, index)
      if (group.kind === kind) this.values.fill(0, at, at + fieldsMax)
    }
  }

  /** Returns the groups of one thread. */
  groupsOf(thread: NodeId): Group[] {
    const count = Atomics.load(this.words, (thread * entrySize + groupCountAt) * 2)
    return Array.from({ length: count }, (_, index) => {
      const at = groupIndex(thread, index)
      const kind = groupKinds[this.words[(at + fieldsMax) * 2] as number] as GroupKind
      const length = this.words[(at + fieldsMax) * 2 + 1] as number
      const start = (at + fieldsMax + 1) * 8
      const name = Buffer.from(this.bytes.slice(start, start + length)).toString()
      return { kind, name, values: [...this.values.slice(at, at + fieldsOf[kind].length)] }
    })
  }

  /** Returns the groups of all threads, summing those with the same kind and name. */
  groups(kind: GroupKind): Group[] {
    const all = new Map<string, number[]>()
    for (let thread = 0; thread < threadsMax; thread++) {
      for (const group of this.groupsOf(thread)) {
        if (group.kind !== kind) continue
        const known = all.get(group.name)
        if (known === undefined) all.set(group.name, [...group.values])
        else for (const [field, value] of group.values.entries()) known[field]! += value
      }
    }
    return [...all].map(([name, values]) => ({ kind, name, values }))
  }
}

function operationPlace(kind: OperationKind, outcome: (typeof outcomes)[number]): number {
  return operationsAt + operationKinds.indexOf(kind) * outcomes.length + outcomes.indexOf(outcome)
}

function latencyPlace(kind: LatencyKind): number {
  return latenciesAt + latencyKinds.indexOf(kind) * histogramSize
}

function groupIndex(thread: NodeId, group: number): number {
  return thread * entrySize + groupsAt + group * groupSize
}
