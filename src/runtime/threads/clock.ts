// The clocks and timers of a thread. `now` is monotonic and the same on all threads of the process (CLOCK_MONOTONIC), so
// deadlines hold on every thread. `wall` may jump, and tests move it for all threads at once (ringspun/testing).
// test/assumptions/waiting.mjs shows both.

import * as timers from 'node:timers'
import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads'
import { runtime } from '../../base/system/node-process.js'
import { createSharedMemory } from '../../base/system/shared-memory.js'
import type { Millis } from '../../base/units.js'

const { hrtime } = process

/**
 * Node's own timers, taken when this module is loaded. Tests of an application may replace the global timers with fake ones,
 * which would never run a turn, while the other threads go on. Timers of jsdom are numbers, and keep the process alive.
 */
export const { clearInterval, clearTimeout, setImmediate, setInterval, setTimeout } = timers
export const { queueMicrotask } = globalThis

function elapsed(): Millis {
  const [seconds, nanoseconds] = hrtime()
  return seconds * 1000 + nanoseconds / 1e6
}

/** Bun and Deno start `hrtime` at zero in each thread. The wall clock gives their threads a common origin. */
const origin: Millis = runtime === 'node' ? 0 : Date.now() - elapsed()

export const now: () => Millis = runtime === 'node' ? elapsed : () => origin + elapsed()

/** How far tests have moved the wall clock, in shared memory. */
let movedMs: Float64Array = new Float64Array(1)

export function wall(): Millis {
  return Date.now() + (movedMs[0] as Millis)
}

/** The machine's clock, whatever a test puts in place of `Date` later. */
const machineNow = Date.now
const loadedAt: Millis = machineNow()
let fakeDate: unknown
let fakeLagMs: Millis = 0

/**
 * The clock of caches. Tests often replace `Date` by one that begins in 1970: by it, all values would have expired for the other threads.
 * So a fake `Date` that is earlier than this process counts from the present, and passes as the test lets it pass.
 */
export function cacheWall(): Millis {
  const at = Date.now()
  return (at < loadedAt ? presentOf(at) : at) + (movedMs[0] as Millis)
}

/** Hits in one turn of the event loop before they share looks at the clock, and how many then take the time of one look. */
const exactHits = 32
const hitsALook = 7
/** A value whose time ends so soon is judged by a look of its own. */
const soonMs: Millis = 1_000
let hits = 0
let hitsLeft = 0
/** Without what tests have moved. */
let lookedAt: Millis = 0

/**
 * `cacheWall` for a hit of a value that expires at `end`. A look at the clock costs as much as all else of a hit, so in a run of hits without
 * a turn of the event loop one in eight looks. The others take its time, which is enough while `end` is far. Fake clocks are always looked at.
 */
export function hitWall(end: Millis): Millis {
  const at = lookedAt + (movedMs[0] as Millis)
  return --hitsLeft >= 0 && at + soonMs < end && Date.now === machineNow ? at : lookForHit()
}

function lookForHit(): Millis {
  const at = cacheWall()
  lookedAt = at - (movedMs[0] as Millis)
  if (++hits === exactHits) setImmediate(endRun)
  hitsLeft = hits >= exactHits ? hitsALook : 0
  return at
}

function endRun(): void {
  hits = 0
  hitsLeft = 0
}

function presentOf(early: Millis): Millis {
  if (fakeDate !== Date) fakeLagMs = 0
  fakeDate = Date
  fakeLagMs = Math.max(fakeLagMs, machineNow() - early)
  return early + fakeLagMs
}

/** Node keeps it for the thread, so that all copies of this module find the same memory: the package has several bundles. */
const memoryName = 'ringspun clock'

/** The memory of the clock that this thread follows. The thread that opens a cluster hands it to all others. */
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

/** `wall` for modules beside the bundle that has the cluster: they look up the memory that it follows. */
export function threadWall(): Millis {
  followClock(clockMemory())
  return wall()
}

/** Moves the wall clock of all threads that follow the same memory as this one. */
export function moveClock(ms: Millis): void {
  followClock(clockMemory())
  movedMs[0] = (movedMs[0] as Millis) + ms
}
