// The results of a run, as plain data.

import type { Millis } from '../../base/units.js'
import type { BucketProperties } from '../../client/api/api.js'
import type { Arrivals } from './arrivals.js'
import type { Calls } from './custom-workload.js'
import type { Action } from './events.js'
import type { Kind, Latencies, Percentile, Versions } from './measured.js'
import type { Payload } from './payload.js'
import type { ServiceLevelResult } from './service-level.js'

/** What an operation did in a cache. A write is a put, an update, a get-put or a delete. */
export type Outcome = 'hit' | 'miss' | 'write'

/** The times of the successful operations with one outcome. */
export interface OutcomeTimes {
  readonly latency: Latencies
  readonly serviceTime: Latencies
  /**
   * The service times of misses, minus the time that each spent waiting for the simulated origin. Calls that
   * waited for another call's loader are left out. Undefined for hits and writes.
   */
  readonly withoutOrigin?: Latencies
}

/** The measurements of one second of the run. */
export interface Row {
  /** The number of the second, from 0. Negative seconds are the warm-up, which all totals exclude. */
  readonly second: number
  /** The actual length of this second, in milliseconds. */
  readonly ms: Millis
  readonly operations: number
  readonly failed: number
  readonly perSecond: number
  /** The latencies of all operation types together. */
  readonly latencies: Latencies
  /** The median service time of all operations, and of each outcome that a cache had in this second. */
  readonly medianServiceTimes: Readonly<Partial<Record<Outcome | 'missWithoutOrigin' | 'all', Millis>>>
  readonly versions: Versions
  /** The fraction of this second in which the busiest client thread was not idle. */
  readonly busy: number
}

/** The measurements at one request rate. */
export interface Step {
  /** The requested operations per second. */
  readonly rate: number
  /** The successful operations per second. */
  readonly perSecond: number
  readonly operations: number
  readonly failed: number
  readonly unsent: number
  readonly latencies: Latencies
  /** The fraction of the time in which the busiest client thread was not idle. */
  readonly busy: number
}

/** The measurements per operation type, as `LoadReport` has them for the whole run. */
export type Breakdown = Pick<LoadReport, 'latencies' | 'latenciesWithFailures' | 'payloads'>

export type PhasePercentile = 'p50' | 'p99' | 'p999'

/**
 * The measurements of one phase of a run with events. An operation that was waiting at any time during an
 * event's phase counts for that phase, and not for the phase before or after it.
 */
export interface EventPhase {
  /**
   * 'before' ends at the first event. 'event' lasts from an event until the target has recovered, or until
   * the next event. 'after' lasts from a recovery until the next event, or until the end of the run.
   */
  readonly type: 'before' | 'event' | 'after'
  /** The events that were in effect when the phase started, as the user wrote them. */
  readonly events: readonly string[]
  /** The start of the phase, in seconds since the start of the run. */
  readonly second: number
  /** The duration of the phase, in seconds. */
  readonly seconds: number
  /** The operations per second that completed successfully during the phase. */
  readonly perSecond: number
  readonly operations: number
  readonly failed: number
  readonly unsent: number
  /** The latencies of the successful operations. */
  readonly latencies: Latencies
  /** Counts failed and unsent operations as infinitely slow. Undefined if all operations succeeded. */
  readonly latenciesWithFailures: Latencies | undefined
  /** The percentiles that are unreliable, because fewer than four operations lie above them. */
  readonly tooFewSamples: readonly PhasePercentile[]
  readonly byType: Breakdown
}

/** One run of a search for the highest rate. */
export interface Trial extends Step {
  /** Whether the target kept up with the rate, and missed no service level. */
  readonly holds: boolean
  /** Set if a service level could not be judged, as with too few samples. The search then tries more. */
  readonly isUndecided?: true
}

/** A run is 'not-verified' if it found no fault, but could not confirm that the target keeps its writes. */
export type Verdict = 'passed' | 'failed' | 'not-verified'

/** The result of checking every read during the run, and of reading the keys back afterwards. */
export interface Check {
  /** The number of acknowledged writes, including the initial keys and the warm-up. */
  readonly writes: number
  /** The number of keys read back, excluding `crowded`. Beyond 1,048,576 keys, a sample is read. */
  readonly keys: number
  /** The number of keys that went unchecked because the generator had no memory to record their writes. */
  readonly crowded: number
  /** The number of keys for which a read proved that an acknowledged write was missing or corrupt. */
  readonly lost: number
  /**
   * The number of keys that may be missing a write through no fault of the target: the key could not be read,
   * values were evicted, or the machine's clock was adjusted.
   */
  readonly uncertain: number
  /**
   * The number of keys that lost a merged change because a concurrent writer replaced it without reading it.
   * This happens only if the workload merges values and the target is last-write-wins. Siblings prevent it.
   */
  readonly overwritten: number
  /** How many of the `uncertain` keys could not be read. */
  readonly unreadable: number
  /** How many of the `uncertain` keys are missing for a reason that the generator cannot determine. */
  readonly unverifiable: number
  /** Descriptions of the first few lost or uncertain keys. */
  readonly examples: readonly string[]
  /** The number of values that the target evicted during the run. */
  readonly evictions: number
  /** How often a value disappeared without a delete or expiry. Each eviction explains one disappearance. */
  readonly disappearances: number
  /** How many of the `uncertain` keys showed an older value in a run in which the clock was adjusted. */
  readonly reordered: number
  /** The number of reads that were checked against the writes, including the warm-up and the read-back. */
  readonly reads: number
  /** The number of reads that showed the effect of a write. */
  readonly confirmedReads: number
  /** The number of reads of keys outside the sample, which were checked only for corruption. */
  readonly untrackedReads: number
  /** The number of reads of a value that was never written to its key. */
  readonly corruptReads: number
  /** The number of reads that missed an acknowledged write, excluding misses on a target that evicted. */
  readonly staleReads: number
  /** Whether the target's guarantees allow stale reads: if r + w <= n, or if a node failed or was slow. */
  readonly allowsStaleReads: boolean
}

/** The result of one check of a custom workload. */
export interface Invariant {
  /** The check's key in the workload's `checks`. */
  readonly name: string
  /** Why the check failed. Undefined if it holds or is undecided. */
  readonly problem: string | undefined
  /** True if the run was stopped before the check had a result. */
  readonly isUndecided?: boolean
}

export interface EventReport {
  /** When the event was due, in seconds since the start of the run. */
  readonly second: number
  readonly text: string
  /** The kind of event. Undefined for a failed attempt to undo a fault. */
  readonly type?: Action['type']
  /** How long the cluster took to accept the event, in milliseconds. */
  readonly ms: Millis
  /**
   * How long the event affected the cluster, in milliseconds: until a killed or wiped node was up with all
   * its data, a stall or an isolation ended, a new holder was serving, or the partitions of a membership
   * change had moved. Undefined for `heal`, and if the run did not see the end.
   */
  readonly lastedMs: Millis | undefined
  /** When a node that was kept down was due to restart, in seconds since the start of the run. */
  readonly restartSecond?: number | undefined
  /** When `lastedMs` ended, in seconds since the start of the run. */
  readonly recoveredSecond?: number | undefined
  readonly error: string | undefined
}

/** The CPU time per operation, in microseconds. */
export interface ProcessorTime {
  /** The CPU time in the client threads, or undefined if the system does not report it. */
  readonly clients: number | undefined
  /** The CPU time in all threads of this process, including the nodes of an in-process cluster. */
  readonly process: number
  /** The CPU time in a Redis server or in a holder process, if it is known. */
  readonly server?: number | undefined
}

/** Whether a target logs its writes to disk, and whether an acknowledgement waits for the fsync. */
export type Persistence = 'none' | 'background' | 'fsync' | 'unknown'

/** The properties of a measured bucket. A server does not report `clockEntries` and `ttl`. */
export type MeasuredBucket = Omit<BucketProperties, 'clockEntries' | 'ttl'> & Partial<BucketProperties>

/** One server of a Redis target, as it was before the run. A field that it does not report is undefined. */
export interface ServerReport {
  readonly address: string
  /** The product's name in lowercase, such as `valkey`. */
  readonly product: string | undefined
  readonly version: string | undefined
  readonly runId: string | undefined
  readonly memoryBytes: number | undefined
  /** The server's `maxmemory`, where 0 means no limit. */
  readonly memoryBytesMax: number | undefined
  readonly evictionPolicy: string | undefined
  /** The Redis settings `appendonly` and `appendfsync`. For ringspun, see the report's `bucket`. */
  readonly appendOnly: boolean | undefined
  readonly appendFsync: string | undefined
  /** The number of keys in all databases, and how many of them have an expiry. */
  readonly keys: number | undefined
  readonly expiringKeys: number | undefined
  /** Which of INFO, SCAN, DEL and CLUSTER SLOTS the server forbids or does not support. */
  readonly deniedCommands: readonly string[]
  /** The number of keys that the server evicted during the run. */
  readonly evictions: number | undefined
  /** How often the run ID changed during the run. */
  readonly restarts: number
  /** How often any database was flushed or swapped during the run. */
  readonly flushes: number
}

/** An outage is at least a second in which no request succeeded, or one server did not respond. */
export interface Outages {
  /** The length of the longest outage in milliseconds, or 0 if there was none. */
  readonly longestMs: Millis
  /** The part of the measured time that all outages took, in milliseconds. */
  readonly totalMs: Millis
}

export interface LoadReport {
  readonly target: string
  /** Says what kind of target the run has tested. */
  readonly targetDescription: string
  readonly warmUpSeconds: number
  /** The primaries of a Redis target. Other targets have none. */
  readonly servers: readonly ServerReport[]
  readonly workload: string
  /** The workload parameters that the user set. */
  readonly parameters: Readonly<Record<string, string | number>>
  /** The workload's note about the run. */
  readonly note: string | undefined
  readonly seed: number
  readonly threads: number
  /** The number of client processes, each with one of the `threads`. Undefined if the run started none. */
  readonly processes: number | undefined
  readonly inFlight: number
  /** The connections from each thread to each server. Undefined for a target without connections. */
  readonly connections: number | undefined
  /** The pipeline depth, if the user set one. */
  readonly pipeline: number | undefined
  /** The prefix of all keys of the run. */
  readonly prefix: string
  /** Whether the keys were left on the target for a later run. */
  readonly keysKept: boolean
  /** Whether the run was stopped before its end. */
  readonly unfinished: boolean
  /** Whether a run with `requests` or `onePass` stopped because an outage had lasted 30 seconds. */
  readonly targetGone: boolean
  readonly outages: Outages
  /** The total of the pauses of over a second in which the generator did not run, in milliseconds. */
  readonly suspendedMs: Millis
  /** The request schedule of an open loop. Undefined for a closed loop. */
  readonly arrivals: Arrivals | undefined
  readonly keys: number
  /** The properties of the measured bucket, if the target is a ringspun cluster or server. */
  readonly bucket: MeasuredBucket | undefined
  /** Undefined for `empty:`. */
  readonly persistence: Persistence | undefined
  /** The measured duration, in seconds. */
  readonly seconds: number
  readonly operations: number
  /** The number of operations that were sent and failed. The tables of the command line add `unsent`. */
  readonly failed: number
  /** The number of successful operations per second. */
  readonly perSecond: number
  /** The number of failed operations per operation type or command template. */
  readonly failedByType: Readonly<Record<string, number>>
  /** The first message for each error code. */
  readonly errorExamples: Readonly<Record<string, string>>
  /** The number of failed operations per error code. */
  readonly errors: Readonly<Record<string, number>>
  /**
   * The latencies in milliseconds, measured from when an operation was drawn, or in an open loop from when it
   * was due. There is one entry per operation type or command template.
   */
  readonly latencies: Readonly<Partial<Record<Kind, Latencies>>> & {
    readonly all: Latencies
    readonly [template: string]: Latencies
  }
  /**
   * The same entries as `latencies`, but every failed or unsent operation counts as infinitely slow. Use them
   * to compare targets. JSON shows an infinite latency as null. Undefined if all operations succeeded.
   */
  readonly latenciesWithFailures: Readonly<Record<string, Latencies>> | undefined
  /**
   * The same entries as `latencies`, measured from when an operation was sent. They exclude the generator's
   * delay, but also any wait behind a slow target, so an SLA is judged by the latencies.
   */
  readonly serviceTimes: LoadReport['latencies']
  /** The times of hits, misses and writes. Undefined unless the workload is a cache, and has read from it. */
  readonly outcomes: Readonly<Record<Outcome, OutcomeTimes>> | undefined
  /** The total hits, records and bytes per operation type or command template. */
  readonly payloads: Readonly<Record<string, Readonly<Payload>>>
  /** The latency distribution of all successful operations. */
  readonly distribution: readonly Percentile[]
  /** The latencies of the failed operations. */
  readonly failures: Latencies | undefined
  /** How late the generator sent the operations of an open loop. The latencies include this delay. */
  readonly lateness: Latencies | undefined
  /** The number of open-loop operations due but never sent, because too many others were still in flight. */
  readonly unsent: number
  /** The number of open-loop operations that were sent late because too many others were in flight. */
  readonly queued: number
  /** The fraction of reads that found a value. Undefined unless the workload is a cache, or counts hits. */
  readonly hitRatio: number | undefined
  /** The number of loads that reached the simulated origin. Undefined unless the workload has fills. */
  readonly originLoads: number | undefined
  /** The memory budget of the target `cache:` in bytes, and the number of entries that it evicted. */
  readonly cache: { readonly memory: number; readonly evictions: number } | undefined
  /** The number of reads that found no version, one, two, or more. */
  readonly versions: Versions
  /** The number of results that failed the workload's check. `wrongExamples` has the first few reasons. */
  readonly wrong: number
  readonly wrongExamples: readonly string[]
  readonly processor: ProcessorTime
  /** The fraction of this machine's CPU time that the hypervisor withheld, or 0 if that is unknown. */
  readonly stolenShare: number
  /**
   * The fraction of this machine's CPU time that programs other than the generator and the target used.
   * Undefined if the run was very short, or if the CPU time of the target is unknown.
   */
  readonly otherProgramsShare: number | undefined
  /** The fraction of the time in which the busiest client thread was not idle, and whether that mattered. */
  readonly generator: { readonly busy: number; readonly isBottleneck: boolean }
  readonly rows: readonly Row[]
  /** One entry per step of a stepped rate. Undefined for other rates. */
  readonly steps: readonly Step[] | undefined
  /** The result of `searchRate`: the highest rate that held, if any, and all trials in order of rate. */
  readonly search?: { readonly rate: number | undefined; readonly trials: readonly Trial[] }
  readonly events: readonly EventReport[]
  /** The phases before, during and after the events, in order. Undefined if the run reached no event. */
  readonly phases: readonly EventPhase[] | undefined
  readonly sla: readonly ServiceLevelResult[]
  /** The result of the verification. Undefined for `empty:`, with `commands`, and with `verify: false`. */
  readonly check: Check | undefined
  /** For a custom workload, how the calls of each operation ended, including those of the warm-up. */
  readonly calls?: Calls
  /** For a custom workload, the results of its checks, which take the place of `check`. */
  readonly invariants?: readonly Invariant[]
  readonly verdict: Verdict
  /**
   * One sentence per reason why the run did not pass, such as lost writes, failed operations or a missed
   * service level. For `empty:` and for a workload without checks, the lack of verification is not listed.
   */
  readonly problems: readonly string[]
  /** Caveats that do not affect the verdict, such as a generator that limited the result. */
  readonly warnings: readonly string[]
}
