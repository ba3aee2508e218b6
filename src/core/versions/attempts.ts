// Numbers the attempts at a put. A gateway sends a put to another coordinator when the first one is
// unresponsive, and each such attempt may create a version of its own. The version's dot records the
// attempt's number:
//
//     34 bits series | 16 bits position of the put in its series | 3 bits attempt, 0 for the first
//
// Two kinds of clock entry cover a version by that number (vector.ts). An entry whose actor is the number
// covers that one attempt. A series entry covers the retries (all attempts but the first) of the puts in its
// series, up to the position in its counter. A reader cannot know whether the put that it read will be
// retried, so its context always has the series entry. All puts of a series share that one entry.
//
// Invariant: a series continues only after its last put has ended without a retry (gateway/put-series.ts). A
// series entry therefore covers only versions of the put that was read.

import type { Incarnation } from '../../base/units.js'
import type { ClockEntry, VersionVector } from './object.js'

const attemptsPerPut = 8
const numbersPerSeries = attemptsPerPut * 2 ** 16
const seriesCount = 2 ** 34
/** Odd, and close to `seriesCount` divided by the golden ratio, to keep the series of two gateways apart. */
const seriesStep = 10_617_743_077

export function isFirstAttempt(attempt: Incarnation): boolean {
  return attempt % attemptsPerPut === 0
}

export function firstAttemptOf(attempt: Incarnation): Incarnation {
  return attempt - (attempt % attemptsPerPut)
}

export function isSamePut(a: Incarnation, b: Incarnation): boolean {
  return firstAttemptOf(a) === firstAttemptOf(b)
}

/** Returns clock entries for all attempts at the same put before `end`. */
export function attemptsBefore(end: Incarnation, time: number): VersionVector {
  const entries = []
  for (let actor = end - (end % attemptsPerPut); actor < end; actor++)
    entries.push({ actor, counter: 1, time })
  return entries
}

/** Returns the first number of a new series, given any number of the series that was started last. */
export function nextSeries(last: Incarnation): Incarnation {
  const series = (Math.floor(last / numbersPerSeries) + seriesStep) % seriesCount
  return Math.max(1, series) * numbersPerSeries
}

/** Returns the first attempt of the next put in the series, or undefined if the series is full. */
export function nextInSeries(first: Incarnation): Incarnation | undefined {
  const next = first + attemptsPerPut
  return next % numbersPerSeries === 0 ? undefined : next
}

/** The last number of a series is its actor. No put has eight attempts, so no attempt has that number. */
function actorOfSeries(attempt: Incarnation): Incarnation {
  return attempt - (attempt % numbersPerSeries) + (numbersPerSeries - 1)
}

function counterInSeries(attempt: Incarnation): number {
  return Math.floor((attempt % numbersPerSeries) / attemptsPerPut) + 1
}

/** Returns the entry that covers every retry of the put that this attempt belongs to. */
export function seriesEntry(attempt: Incarnation, time: number): ClockEntry {
  return { actor: actorOfSeries(attempt), counter: counterInSeries(attempt), time }
}

/** One in 2^19 coordinators has such an actor too. Its entry is then merely pruned as a series entry. */
export function isSeriesEntry({ actor }: ClockEntry): boolean {
  return actor === actorOfSeries(actor)
}

/** Returns true if the attempt is a retry, and the clock has a series entry that covers it. */
export function coversRetry(clock: VersionVector, attempt: Incarnation): boolean {
  if (isFirstAttempt(attempt)) return false
  const actor = actorOfSeries(attempt)
  const counter = counterInSeries(attempt)
  return clock.some((entry) => entry.actor === actor && entry.counter >= counter)
}
