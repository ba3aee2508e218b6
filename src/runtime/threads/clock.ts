// A thread's clocks and timers. `now` is monotonic and identical on all threads of the process
// (CLOCK_MONOTONIC), so a deadline is valid on every thread. `wall` may jump, and tests can move it for all
// threads at once (ringspun/testing). test/assumptions/waiting.mjs demonstrates both.

import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads'
import type { Clock } from '../../base/retry.js'
import { runtime } from '../../base/system/node-process.js'
import * as realTime from '../../base/system/real-time.js'
import { createSharedMemory } from '../../base/system/shared-memory.js'
import type { Millis } from '../../base/units.js'

const { hrtime, loadedAt, systemNow } = realTime
export const { clearInterval, clearTimeout, queueMicrotask, setImmediate, setInterval, setTimeout } = realTime

function elapsed(): Millis {
  const [seconds, nanoseconds] = hrtime()
  return seconds * 1000 + nanoseconds / 1e6
}

/** Bun and Deno start `hrtime` at zero in each thread. The wall clock gives their threads a common origin. */
const origin: Millis = runtime === 'node' ? 0 : systemNow() - elapsed()

export const now: () => Millis = runtime === 'node' ? elapsed : () => origin + elapsed()

/**
 * The clock for `retry`, `sleep` and `timeLeft`. Its timers keep the process alive. A delay until a deadline
 * may already be negative, for which Node would print a warning.
 */
export const threadClock: Clock = {
  now,
  after(ms, run) {
    const timer = setTimeout(run, Math.max(0, ms))
    return () => clearTimeout(timer)
  },
}

/** Like `threadClock`, but its timers do not keep the process running. */
export const backgroundClock = {
  now,
  after(ms: Millis, run: () => void): () => void {
    const timer = setTimeout(run, Math.max(0, ms)).unref()
    return () => clearTimeout(timer)
  },
}

/** How far tests have moved the wall clock, in shared memory. */
let movedMs: Float64Array = new Float64Array(1)

export function wall(): Millis {
  return Date.now() + (movedMs[0] as Millis)
}

/** The wall clock of nodes, which ignores a fake `Date` even if they run in the application's thread. */
export function nodeWall(): Millis {
  return systemNow() + (movedMs[0] as Millis)
}

let fakeDate: unknown
let fakeLagMs: Millis = 0

/**
 * The wall clock that caches use. Tests often replace `Date` with a fake that starts in 1970, and values
 * written with that clock would appear expired to every other thread. A fake `Date` that predates this
 * process is therefore shifted to the present, and advances as the test advances it.
 */
export function cacheWall(): Millis {
  const at = Date.now()
  return (at < loadedAt ? shiftToPresent(at) : at) + (movedMs[0] as Millis)
}

/**
 * The number of hits in one event loop iteration that each read the clock, and the number of later hits that
 * reuse one reading.
 */
const exactHits = 32
const hitsPerReading = 7
/** A value that expires within this time always gets a fresh clock reading. */
const soonMs: Millis = 1_000
let hits = 0
let hitsLeft = 0
/** The last clock reading, without the offset that tests have added. */
let lastReading: Millis = 0

/**
 * `cacheWall` for a hit on a value that expires at `end`. Reading the clock costs as much as the rest of a
 * hit, so in a run of hits within one event loop iteration, only one in eight reads it. The others reuse that
 * reading, which is accurate enough while `end` is far away. Fake clocks are always read.
 */
export function hitWall(end: Millis): Millis {
  const at = lastHitWall()
  return --hitsLeft >= 0 && at + soonMs < end && Date.now === systemNow ? at : readClockForHit()
}

/** The time that `hitWall` last returned. */
export function lastHitWall(): Millis {
  return lastReading + (movedMs[0] as Millis)
}

function readClockForHit(): Millis {
  const at = cacheWall()
  lastReading = at - (movedMs[0] as Millis)
  if (++hits === exactHits) setImmediate(endRun)
  hitsLeft = hits >= exactHits && Date.now === systemNow ? hitsPerReading : 0
  return at
}

function endRun(): void {
  hits = 0
  hitsLeft = 0
}

function shiftToPresent(early: Millis): Millis {
  if (fakeDate !== Date) fakeLagMs = 0
  fakeDate = Date
  fakeLagMs = Math.max(fakeLagMs, systemNow() - early)
  return early + fakeLagMs
}

/**
 * The key in Node's per-thread environment data. The package has several bundles, and all copies of this
 * module must find the same memory.
 */
const memoryName = 'ringspun clock'

/** Returns the shared memory of this thread's clock. The owning thread passes it to all other threads. */
export function clockMemory(): SharedArrayBuffer {
  const known = getEnvironmentData(memoryName) as unknown as SharedArrayBuffer | undefined
  if (known !== undefined) return known
  const memory = createSharedMemory('clock', Float64Array.BYTES_PER_ELEMENT)
  setEnvironmentData(memoryName, memory as never)
  return memory
}

export function followClock(memory: SharedArrayBuffer): void {
  if (movedMs.buffer === memory) return
  movedMs = new Float64Array(memory, 0, 1)
  setEnvironmentData(memoryName, memory as never)
}

/**
 * `wall` for modules outside the bundle that contains the cluster. It first looks up the memory that this
 * thread's clock follows.
 */
export function threadWall(): Millis {
  followClock(clockMemory())
  return wall()
}

/** Moves the wall clock of all threads that follow the same memory as this one. */
export function moveClock(ms: Millis): void {
  followClock(clockMemory())
  movedMs[0] = (movedMs[0] as Millis) + ms
}
