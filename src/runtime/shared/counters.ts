// Numbers that threads publish, for all threads to read. Each thread has one row in shared memory:
//
//     plain counters | operations by kind and outcome | histograms of latencies | groups of counters with a name
//
// A group counts what concerns one named thing, such as a bucket: `fieldsOf` lists its counters. A row outlives its thread, and the
// next thread with the same number counts on.
//
// Invariant: only its thread writes a row, with plain stores. So counting costs one addition, and no count is lost.

import type { Outcome } from '../../base/errors.js'
import { createSharedMemory } from '../../base/system/shared-memory.js'
import type { Millis, NodeId } from '../../base/units.js'
import { threadsMax } from '../../core/protocol/address.js'

// The buckets of a histogram of latencies: four for each doubling, from a quarter of a microsecond to 16 seconds. So a percentile is
// wrong by a quarter at most, mostly by much less, and a histogram is a short row of counters that can be added up over threads.

/** Quarters of a microsecond in a millisecond: the unit of the first buckets. */
const unitsPerMs = 4000
/** Up to 2^26 units, and one bucket for all that took longer. */
export const latencyBuckets = 101

/** The bucket of a latency: `latencyLimit(bucket - 1) < ms <= latencyLimit(bucket)`. */
export function latencyBucket(ms: Millis): number {
  const units = Math.ceil(ms * unitsPerMs) - 1
  if (units < 4) return units < 0 ? 0 : units
  if (units >= 2 ** 26) return latencyBuckets - 1
  const exponent = 31 - Math.clz32(units)
  return (exponent - 1) * 4 + ((units >>> (exponent - 2)) & 3)
}

/** The greatest latency of a bucket, in milliseconds. Every fourth bucket ends at a power of two of microseconds. */
export function latencyLimit(bucket: number): Millis {
  if (bucket >= latencyBuckets - 1) return Number.POSITIVE_INFINITY
  if (bucket < 4) return (bucket + 1) / unitsPerMs
  return ((5 + (bucket & 3)) * 2 ** ((bucket >>> 2) - 1)) / unitsPerMs
}

/** The latency that this share of the operations did not exceed; undefined without any. `counts` has a number for each bucket. */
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

/** `beat` is the time of the last heartbeat, `beats` their number; `requestedAt` is when the node last got a client's request. */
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
  'readRepairs',
  'commits',
  'fsyncs',
  'sequence',
  'objects',
  'bufferBytes',
  'dirtyBytes',
  'evictions',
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
  'listsBuilding',
  'listsBuiltPercent',
] as const

export type CounterName = (typeof counterNames)[number]

const counterIndex = Object.fromEntries(counterNames.map((name, index) => [name, index])) as Record<
  CounterName,
  number
>

export const operationKinds = ['get', 'put', 'delete', 'expire', 'scan', 'other'] as const
export type OperationKind = (typeof operationKinds)[number]
export const outcomes = ['ok', 'refused', 'indeterminate'] as const satisfies readonly ('ok' | Outcome)[]

/** What has a histogram: gets, all writes, and all other operations. */
export const latencyKinds = ['get', 'put', 'other'] as const
export type LatencyKind = (typeof latencyKinds)[number]

/** The counters of a group, by the kind of thing that it counts for: at most `fieldsMax`. */
export const fieldsOf = {
  /** Gets by the number of values that they have returned, and writes that have succeeded. */
  bucket: ['missing', 'one', 'two', 'three', 'more', 'writes'],
  /** How calls of a cache were answered, its loads, those that failed, the time that they took together, and those that took too long. */
  cache: ['hits', 'staleHits', 'misses', 'joined', 'loads', 'loadFailures', 'loadMs', 'loadTimeouts'],
} as const satisfies Readonly<Record<string, readonly string[]>>

export type GroupKind = keyof typeof fieldsOf
const groupKinds = Object.keys(fieldsOf) as GroupKind[]

export interface Group {
  readonly kind: GroupKind
  /** '': everything that found no group of its own. */
  readonly name: string
  /** In the order of `fieldsOf`. */
  readonly values: readonly number[]
}

const fieldsMax = 8
const groupNameBytesMax = 64
/** Groups of one thread. Further names of a kind share the group ''. */
const groupsMax = 64

// Places in a row, in doubles.
const operationsAt = 48
const latenciesAt = operationsAt + operationKinds.length * outcomes.length
/** The last double of a histogram is the sum of its latencies. */
const histogramSize = latencyBuckets + 1
const groupCountAt = latenciesAt + latencyKinds.length * histogramSize
const groupsAt = groupCountAt + 1
/** Its counters, then its kind and the length of its name, then the name. */
const groupSize = fieldsMax + 1 + groupNameBytesMax / 8
/** Whole cache lines, so that threads do not slow each other down. */
const rowSize = Math.ceil((groupsAt + groupsMax * groupSize) / 8) * 8

export function createCounters(): SharedArrayBuffer {
  return createSharedMemory('counters', threadsMax * rowSize * 8)
}

/** A view of all rows, for any thread. */
export class Counters {
  /** All rows. A hot path adds to it by the index that `group` has answered. */
  readonly values: Float64Array
  private readonly words: Int32Array
  private readonly bytes: Uint8Array

  constructor(memory: SharedArrayBuffer) {
    const size = threadsMax * rowSize
    this.values = new Float64Array(memory, 0, size)
    this.words = new Int32Array(memory, 0, size * 2)
    this.bytes = new Uint8Array(memory, 0, size * 8)
  }

  /** An aligned double, so a read is never torn. It may be a moment old. */
  get(thread: NodeId, name: CounterName): number {
    return this.values[thread * rowSize + counterIndex[name]] as number
  }

  set(thread: NodeId, name: CounterName, value: number): void {
    this.values[thread * rowSize + counterIndex[name]] = value
  }

  add(thread: NodeId, name: CounterName, by: number): void {
    this.values[thread * rowSize + counterIndex[name]]! += by
  }

  /** All numbers of a thread, in this memory. */
  rowOf(thread: NodeId): Float64Array {
    return this.values.subarray(thread * rowSize, (thread + 1) * rowSize)
  }

  /** Of all threads. */
  total(name: CounterName): number {
    return this.sumOf(counterIndex[name])
  }

  private sumOf(place: number): number {
    let sum = 0
    for (let thread = 0; thread < threadsMax; thread++) sum += this.values[thread * rowSize + place] as number
    return sum
  }

  countOperation(thread: NodeId, kind: OperationKind, outcome: (typeof outcomes)[number]): void {
    this.values[thread * rowSize + operationPlace(kind, outcome)]!++
  }

  /** Operations of all threads. */
  operations(kind: OperationKind, outcome: (typeof outcomes)[number]): number {
    return this.sumOf(operationPlace(kind, outcome))
  }

  /** Notes that so many operations took this long. */
  countLatency(thread: NodeId, kind: LatencyKind, ms: Millis, operations: number): void {
    const at = thread * rowSize + latencyPlace(kind)
    this.values[at + latencyBucket(ms)]! += operations
    this.values[at + latencyBuckets]! += ms * operations
  }

  /** The histogram of all threads: operations by bucket, and the sum of their latencies. */
  latencies(kind: LatencyKind): { readonly counts: readonly number[]; readonly sumMs: Millis } {
    const place = latencyPlace(kind)
    const counts = Array.from({ length: latencyBuckets }, (_, bucket) => this.sumOf(place + bucket))
    return { counts, sumMs: this.sumOf(place + latencyBuckets) }
  }

  /** The index in `values` of the first counter of a group. Only for the thread itself, which keeps the answer. */
  group(thread: NodeId, kind: GroupKind, name: string): number {
    const groups = this.groupsOf(thread)
    const found = groups.findIndex((group) => group.kind === kind && group.name === name)
    if (found >= 0) return groupIndex(thread, found)
    const encoded = Buffer.from(name)
    // The last places are for the groups ''.
    const isRoom = groups.length < groupsMax - groupKinds.length && encoded.length <= groupNameBytesMax
    if (name !== '' && !isRoom) return this.group(thread, kind, '')
    const at = groupIndex(thread, groups.length)
    this.words[(at + fieldsMax) * 2] = groupKinds.indexOf(kind)
    this.words[(at + fieldsMax) * 2 + 1] = encoded.length
    this.bytes.set(encoded, (at + fieldsMax + 1) * 8)
    // After its name, so that no reader sees a group without one.
    Atomics.store(this.words, (thread * rowSize + groupCountAt) * 2, groups.length + 1)
    return at
  }

  private groupsOf(thread: NodeId): Group[] {
    const count = Atomics.load(this.words, (thread * rowSize + groupCountAt) * 2)
    return Array.from({ length: count }, (_, index) => {
      const at = groupIndex(thread, index)
      const kind = groupKinds[this.words[(at + fieldsMax) * 2] as number] as GroupKind
      const length = this.words[(at + fieldsMax) * 2 + 1] as number
      const start = (at + fieldsMax + 1) * 8
      const name = Buffer.from(this.bytes.slice(start, start + length)).toString()
      return { kind, name, values: [...this.values.slice(at, at + fieldsOf[kind].length)] }
    })
  }

  /** The groups of all threads: those of the same kind and name are added up. */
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
  return thread * rowSize + groupsAt + group * groupSize
}
