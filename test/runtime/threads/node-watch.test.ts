// Tests the monitoring of nodes. A stalled node is logged once, and so is its recovery. Also tests when the
// cluster becomes idle.

import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { loggedEvents } from '../../../dist/client/operator/logged-events.js'
import type { StatusTable } from '../../../dist/runtime/shared/status-table.js'
import type { MachineEvents, NodeIncarnation } from '../../../dist/runtime/threads/machine-options.js'
import type { StoreRepairs } from '../../../dist/runtime/threads/store-repairs.js'

// NodeWatch uses Node's own timers, which a test cannot advance. A path from the root refers to the source
// file itself, which Vitest can mock.
vi.mock('/src/runtime/threads/clock.js', () => ({
  now: () => Date.now(),
  setInterval: (...call: Parameters<typeof setInterval>) => setInterval(...call),
  clearInterval: (timer: NodeJS.Timeout) => clearInterval(timer),
}))
// Other test files in this process may already have loaded NodeWatch with the real timers.
vi.resetModules()
// biome-ignore lint/style/noRestrictedImports: Vitest cannot mock a module that Node loads from dist/.
const { NodeWatch } = await import('/src/runtime/threads/node-watch.js')

beforeEach(() => void vi.useFakeTimers())
afterEach(() => void vi.useRealTimers())

function watchNode() {
  const lines: string[] = []
  const told: string[] = []
  const heart = { stoodAt: Number.POSITIVE_INFINITY }
  const asked = { at: Number.POSITIVE_INFINITY }
  const status = {
    lastBeat: () => Math.min(heart.stoodAt, Date.now()),
    isIdle: false,
    get isAwake() {
      return !this.isIdle
    },
    endWaking() {},
    greatest: () => Math.min(asked.at, Date.now()),
    counter: () => 0,
    isComplete: () => true,
    state: () => 'up',
  }
  const events = {
    ...loggedEvents((level, text) => lines.push(`${level}: ${text}`)),
    slow: () => told.push('slow'),
    responsive: () => told.push('responsive'),
  }
  const lives = new Map([
    [2, { hasStarted: true, isEnding: false, killed: undefined } as unknown as NodeIncarnation],
  ])
  const damages = { check() {} } as unknown as StoreRepairs
  const watch = new NodeWatch(
    status as unknown as StatusTable,
    lives,
    events as unknown as MachineEvents,
    damages,
  )
  return { lines, told, heart, watch, asked, status }
}

test('a stalled node is logged once, and so is its recovery', () => {
  const { lines, told, heart, watch } = watchNode()
  for (const seconds of [5, 3]) {
    vi.advanceTimersByTime(10_000)
    expect(lines).toEqual([])
    heart.stoodAt = Date.now()
    vi.advanceTimersByTime(seconds * 1_000)
    expect(lines.splice(0)).toEqual([expect.stringMatching(/^warn: node 2 is slow: .* for 10\d\d ms$/)])
    heart.stoodAt = Number.POSITIVE_INFINITY
    vi.advanceTimersByTime(10_000)
    expect(lines.splice(0)).toEqual([
      expect.stringMatching(`^info: node 2 is responsive again: .* blocked for ${seconds}0\\d\\d ms$`),
    ])
  }
  expect(told).toEqual(['slow', 'responsive', 'slow', 'responsive'])
  watch.stop()
})

test.each([false, true])('a pause of the whole process makes no node slow (idle: %s)', (isIdle) => {
  const { lines, told, heart, watch, status } = watchNode()
  status.isIdle = isIdle
  vi.advanceTimersByTime(2_000)
  heart.stoodAt = Date.now()
  vi.setSystemTime(Date.now() + 22_000)
  // The watching thread resumes before the node does.
  vi.advanceTimersByTime(100)
  heart.stoodAt = Number.POSITIVE_INFINITY
  vi.advanceTimersByTime(2_000)
  expect([told, lines]).toEqual([[], []])
  watch.stop()
})

test('a thread whose checks are all late detects a hung node at the third check', () => {
  const { told, heart, watch } = watchNode()
  vi.advanceTimersByTime(1_000)
  heart.stoodAt = Date.now()
  const check = () => {
    vi.setSystemTime(Date.now() + 500)
    vi.advanceTimersToNextTimer()
    return told.length
  }
  expect([check(), check(), check()]).toEqual([0, 0, 1])
  watch.stop()
})

test('a short pause is not logged, and neither is the recovery of a restarted node', () => {
  const { lines, told, heart, watch } = watchNode()
  heart.stoodAt = Date.now()
  vi.advanceTimersByTime(800)
  heart.stoodAt = Number.POSITIVE_INFINITY
  vi.advanceTimersByTime(1_000)
  expect(told).toEqual(['slow', 'responsive'])
  expect(lines).toEqual([])
  heart.stoodAt = Date.now()
  vi.advanceTimersByTime(2_000)
  watch.forget(2)
  heart.stoodAt = Number.POSITIVE_INFINITY
  vi.advanceTimersByTime(1_000)
  expect(lines).toHaveLength(1)
  watch.stop()
})

test('the cluster becomes idle a quarter of a second after a request, unless a node is catching up', () => {
  const { watch, asked, status } = watchNode()
  const isIdleAfter = (ms: number) => vi.advanceTimersByTime(ms) && status.isIdle
  const request = () => {
    asked.at = Date.now()
    status.isIdle = false
    watch.heartbeatTimer.adjust()
  }
  expect(isIdleAfter(100_000)).toBe(false)
  request()
  expect([isIdleAfter(250), isIdleAfter(100), isIdleAfter(5_000)]).toEqual([false, true, true])
  request()
  expect([isIdleAfter(250), isIdleAfter(100)]).toEqual([false, true])
  status.isComplete = () => false
  request()
  expect(isIdleAfter(100_000)).toBe(false)
  watch.stop()
})

test('a node that hung while the cluster was idle is slow within 300 ms of the next request', () => {
  const { watch, asked, status, heart, told, lines } = watchNode()
  asked.at = Date.now()
  vi.advanceTimersByTime(10_000)
  heart.stoodAt = Date.now()
  vi.advanceTimersByTime(900)
  expect([status.isIdle, told]).toEqual([true, []])
  status.isIdle = false
  watch.heartbeatTimer.adjust()
  vi.advanceTimersByTime(300)
  expect(told).toEqual(['slow'])
  // No heartbeat was due before the request, so this may be a short pause.
  expect(lines).toEqual([])
  vi.advanceTimersByTime(800)
  expect(lines).toHaveLength(1)
  watch.stop()
})

test('the heartbeat timer of an idle cluster fires once a second, and once soon after a turn', () => {
  const { watch, asked, status } = watchNode()
  asked.at = Date.now()
  vi.advanceTimersByTime(10_000)
  const checks = vi.spyOn(status, 'endWaking')
  vi.advanceTimersByTime(10_000)
  expect(checks).toHaveBeenCalledTimes(10)
  watch.heartbeatTimer.adjust()
  for (const ms of [50, 900]) {
    vi.advanceTimersByTime(ms)
    expect(checks).toHaveBeenCalledTimes(11)
  }
  watch.stop()
})

test('the cluster does not become idle while a node is about to be marked as slow', () => {
  const { watch, asked, status, heart, told } = watchNode()
  vi.advanceTimersByTime(100_000)
  asked.at = Date.now()
  heart.stoodAt = Date.now() + 90
  vi.advanceTimersByTime(500)
  expect([status.isIdle, told]).toEqual([false, ['slow']])
  watch.stop()
})
