// The settings that all clients of a run share, as plain data, and the random streams derived from the seed.

import { type Random, seededRandom } from '../../base/random.js'
import type { Millis } from '../../base/units.js'
import type { BucketProperties } from '../../client/api/api.js'
import { type Arrivals, Schedule } from './arrivals.js'
import type { Period } from './targets/connection.js'
import type { Template } from './workloads/commands.js'

export interface ClientSettings {
  readonly seed: number
  readonly clients: number
  /** Whether each client is a process instead of a thread. */
  readonly usesProcesses: boolean
  readonly keys: number
  readonly parameters: Readonly<Record<string, string | number>>
  readonly inFlight: number
  readonly arrivals: Arrivals | undefined
  readonly latenciesFrom: 'due' | 'release'
  readonly warmUpMs: Millis
  readonly durationMs: Millis
  /** False if only a number of requests ends the run, in which case `durationMs` is just an upper bound. */
  readonly hasDuration: boolean
  readonly requests: number | undefined
  readonly isOnePass: boolean
  readonly templates: readonly Template[]
  readonly isVerified: boolean
  /** Whether the user chose the prefix, so that an earlier run may have left keys under it. */
  readonly hasOwnPrefix: boolean
  readonly keep: boolean
  readonly reuse: boolean
  /** The first write number. Without a new one, a run would repeat the values of an earlier run. */
  readonly firstMark: number
  readonly logsHistograms: boolean
  /** The periods of the run in which its own events may cause an outage. */
  readonly plannedFaults: readonly Period[]
  /** The times of the run at which an event starts a new phase. */
  readonly eventTimes: readonly Millis[]
  /** Bucket properties that override those of the workload. */
  readonly bucket: Partial<BucketProperties>
}

/** A period of measurement. A run has one part, or several if targets take turns. */
export interface Part {
  /** The run's start on the clock that all threads share, shifted to exclude the turns of other targets. */
  readonly startAt: Millis
  /** The start and end of this part, relative to `startAt`. */
  readonly fromMs: Millis
  readonly untilMs: Millis
  /** The length of the unmeasured warm-up before this part. */
  readonly warmUpMs: Millis
}

/** The default warm-up repeats this unmeasured part, which is the second before the run. */
export const warmUpPart = { fromMs: -1_000, untilMs: 0, warmUpMs: 0 } as const

export function isWarmUp({ fromMs }: Part): boolean {
  return fromMs < 0
}

/**
 * Each client derives three random streams from the seed: for its operations, for its arrival times, and for
 * choosing which arrivals are sent.
 */
export function randomOf({ seed }: ClientSettings, client: number): Random {
  return seededRandom(seed, client * 3)
}

export function shareRandomOf({ seed }: ClientSettings, client: number): Random {
  return seededRandom(seed, client * 3 + 2)
}

export function scheduleOf(settings: ClientSettings, client: number): Schedule | undefined {
  const { arrivals, durationMs, warmUpMs, clients, seed } = settings
  if (arrivals === undefined) return undefined
  const random = seededRandom(seed, client * 3 + 1)
  return new Schedule({ arrivals, durationMs, warmUpMs, client, clients, random })
}

/** Each part of the default warm-up has its own schedule, so their number does not affect the run's. */
export function warmUpScheduleOf(settings: ClientSettings, client: number): Schedule | undefined {
  return scheduleOf({ ...settings, warmUpMs: -warmUpPart.fromMs }, client)
}
