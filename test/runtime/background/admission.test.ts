// Tests admission control for background work. The number of time slices drops as soon as requests are late
// on any node, is unlimited when none are late, and is never zero. Tasks receive slices in FIFO order.

import { describe, expect, it } from 'vitest'
import type { Millis } from '../../../dist/base/units.js'
import { Admission, type Lateness, type Work } from '../../../dist/runtime/background/admission.js'

const stepMs = 5

class Host {
  now: Millis = 1_000
  /** Requests count as late on some node until this time. */
  lateUntil: Millis = 0
  readonly nodes: Admission[]
  /** The start times of each node's tasks. */
  readonly begun: Millis[][]
  /** The number of waiting tasks per node. */
  private readonly waiting: number[]

  constructor(nodes = 1) {
    const clock = () => this.now
    const host = this
    const lateness: Lateness = {
      get lateUntil() {
        return host.lateUntil
      },
      declareLate(until) {
        host.lateUntil = until
      },
    }
    this.nodes = Array.from({ length: nodes }, () => new Admission(clock, lateness))
    this.begun = this.nodes.map(() => [])
    this.waiting = this.nodes.map(() => 0)
  }

  /**
   * Advances the clock. In each step, every node tops up to ten waiting tasks, and the first node receives
   * `requests` requests that have waited for `waitedMs`.
   */
  run(ms: Millis, requests: number, waitedMs: Millis): void {
    for (const end = this.now + ms; this.now < end; this.now += stepMs) {
      this.nodes[0]?.noteRequests(requests, waitedMs)
      this.nodes.forEach((node, at) => {
        for (let more = 10 - (this.waiting[at] as number); more > 0; more--) this.ask(node, at)
        node.pump(this.now)
      })
    }
  }

  private ask(node: Admission, at: number): void {
    this.waiting[at] = (this.waiting[at] as number) + 1
    node.schedule(() => {
      this.waiting[at] = (this.waiting[at] as number) - 1
      this.begun[at]?.push(this.now)
    })
  }

  /** Returns the number of slices that each node has started since the last call. */
  taken(): number[] {
    return this.begun.map((times) => times.splice(0).length)
  }
}

describe('time slices for background work', () => {
  it('are unlimited while there are no requests', () => {
    const host = new Host()
    const [node] = host.nodes as [Admission]
    let begun = 0
    for (let at = 0; at < 1_000; at++) node.schedule(() => void begun++)
    expect(begun).toBe(1_000)
  })

  it('are throttled on every node within half a second of late requests, but never to zero', () => {
    const host = new Host(3)
    host.run(4_000, 10, 0.1)
    host.run(500, 10, 20)
    host.taken()
    host.run(5_000, 10, 20)
    for (const taken of host.taken()) {
      expect(taken).toBeGreaterThanOrEqual(190)
      expect(taken).toBeLessThanOrEqual(210)
    }
    host.run(1_000, 10, 0.1)
    for (const taken of host.taken()) expect(taken).toBeGreaterThan(40)
    host.run(1_000, 10, 0.1)
    for (const taken of host.taken()) expect(taken).toBeGreaterThan(300)
    for (const node of host.nodes) expect(node.slices).toBe(Number.POSITIVE_INFINITY)
  })

  it('stay unlimited when only a single request, or one in a hundred, is late', () => {
    const host = new Host()
    for (let round = 0; round < 40; round++) {
      host.run(95, 20, 0.1)
      host.run(5, round % 2 === 0 ? 3 : 1, 50)
    }
    expect(host.nodes[0]?.slices).toBe(Number.POSITIVE_INFINITY)
  })

  it('are granted to all waiting tasks in order, before their ten-second timeout', () => {
    const host = new Host()
    const [node] = host.nodes as [Admission]
    host.run(1_000, 10, 20)
    const begun: number[] = []
    for (let at = 0; at < 5_000; at++) node.schedule(() => void begun.push(at))
    host.run(6_000, 10, 20)
    expect(begun).toHaveLength(5_000)
    expect(begun).toEqual(begun.toSorted((a, b) => a - b))
  })

  it('start throttled for a task that arrives during requests, but the first is granted at once', () => {
    const host = new Host()
    const [node] = host.nodes as [Admission]
    for (let at = 0; at < 5; at++) {
      node.noteRequests(10, 0.1)
      node.pump(host.now)
      host.now += 100
    }
    let begun = 0
    for (let at = 0; at < 10; at++) node.schedule(() => void begun++)
    expect(begun).toBe(1)
    expect(node.nextDue()).toBeGreaterThan(host.now)
  })
})

describe('the rows that tasks get per second', () => {
  /** Runs tasks that always want more for 20 seconds, with ten requests in each turn. */
  function rowsPerSecond(work: Work, { tasks = 1, turnMs = 1, isLate = true } = {}): number {
    let now = 0
    let rows = 0
    const lateness = { lateUntil: isLate ? Number.POSITIVE_INFINITY : 0, declareLate: () => {} }
    const admission = new Admission(() => now, lateness)
    for (; now < 21_000; now += turnMs) {
      admission.noteRequests(10, 0)
      admission.pump(now)
      for (let more = tasks - admission.tasksWaiting; more > 0; more--)
        admission.schedule((slice) => {
          if (now >= 1_000) rows += slice.rows
        }, work)
    }
    return rows / 20
  }

  it.each([
    ['read', 10_240],
    ['write', 2_560],
    ['delete', 1_280],
  ] as const)('to %s are %i while requests are late, even with many tasks or slow turns', (work, budget) => {
    for (const options of [{}, { tasks: 64 }, { tasks: 200 }, { turnMs: 50 }])
      expect(rowsPerSecond(work, options) / budget).toBeCloseTo(1, 1)
  })

  it('stay the same when a long queue needs more slices', () => {
    expect(rowsPerSecond('write', { tasks: 400 }) / 2_560).toBeCloseTo(1, 1)
  })

  it('are limited only for deletions while requests are on time', () => {
    expect(rowsPerSecond('delete', { isLate: false })).toBe(3_200)
    expect(rowsPerSecond('write', { isLate: false })).toBeGreaterThan(100_000)
  })
})
