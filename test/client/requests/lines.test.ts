// Tests in virtual time when the line of a key moves its calls' deadlines, and when it refuses a call.

import { describe, expect, test } from 'vitest'
import { CallDeadline } from '../../../dist/client/requests/window/deadline.js'
import { Line } from '../../../dist/client/requests/window/line.js'
import { KeyQueue } from '../../../dist/client/requests/write-queue.js'
import { TransactionAdmission } from '../../../dist/client/transactions/admission.js'
import { elastic, start } from './virtual-window.js'

function startLine() {
  const virtual = start()
  const { state, deadlines, pass } = virtual
  const line = new Line()
  const waiting = []
  const ended = { refused: 0, expired: 0, served: 0, longestMs: 0 }
  const join = (to = line) => {
    const deadline = Object.assign(new CallDeadline(deadlines, 5_000, 'elastic'), { line: to })
    if (!deadline.joinLine(state.now)) ended.refused++
    else if (to === line) waiting.push(deadline)
    return deadline
  }
  /** A period of 0 stands for never. */
  const run = (ms: number, arriveEveryMs: number, serveEveryMs: number) =>
    pass(ms, () => {
      if (state.now % arriveEveryMs === 0) join()
      for (; waiting[0]?.endsAt(state.now) <= state.now; ended.expired++) waiting.shift().end(false)
      if (state.now % serveEveryMs !== 0 || waiting.length === 0) return
      ended.longestMs = Math.max(ended.longestMs, state.now - waiting[0].begunAt)
      ended.served++
      waiting.shift().end(true)
    })
  return { ...virtual, line, join, run, ended, waiting }
}

describe('a line', () => {
  test.each([
    [180, 250],
    [240, 250],
    [10, 20],
    [440, 600],
  ])('with a call every %i ms and a success every %i ms refuses the excess, and serves the rest', (a, b) => {
    const { run, ended } = startLine()
    run(200_000, a, b)
    expect(ended.refused).toBeGreaterThan(0)
    expect([ended.expired, ended.served >= 200_000 / b - 2]).toEqual([0, true])
    expect(ended.longestMs).toBeLessThan(8_000)
  })

  test('does not keep growing if some of its calls have a longer timeout', () => {
    const { state, deadlines, line, waiting, run, ended } = startLine()
    for (let round = 0; round < 100; round++) {
      run(2_000, 250, 400)
      const patient = Object.assign(new CallDeadline(deadlines, 60_000, 'fixed'), { line })
      expect(patient.joinLine(state.now)).toBe(true)
      waiting.push(patient)
    }
    expect(ended.expired).toBe(0)
    expect(ended.longestMs).toBeLessThan(8_000)
  })

  test('serves a burst whole, also beside steady calls', () => {
    const { join, run, ended } = startLine()
    for (let count = 0; count < 200; count++) join()
    run(110_000, 500, 250)
    expect([ended.refused, ended.expired]).toEqual([0, 0])
  })

  // Each step adds workers and a burst, and then lets the line serve a call every 50 ms.
  test.each([
    ['smaller bursts that have drained', [40, 0, 0, 0, 0], [0, 10, 20, 30, 40], 6_000],
    ['growth that has left it short', [16, 3, 3, 3, 3], [0, 0, 0, 0, 0], 6_000],
    ['growth that has long ended', [40, 4, 4, 4, 4], [0, 0, 0, 0, 0], 15_000],
  ])('with a pool of workers serves a burst whole after %s', (_, added, bursts, stepMs) => {
    const { join, pass, state, ended, waiting } = startLine()
    const workers = new Set()
    for (const [step, size] of [...bursts, 200].entries()) {
      for (let count = 0; count < (added[step] ?? 0); count++) workers.add(join())
      for (let count = 0; count < size; count++) join()
      pass(stepMs, () => {
        if (state.now % 50 !== 0) return
        const served = waiting.shift()
        served.end(true)
        if (workers.delete(served)) workers.add(join())
      })
    }
    expect(ended.refused).toBe(0)
  })

  test('serves a job whole that arrives in five batches, if the thread blocks between two of them', () => {
    const { join, run, block, ended } = startLine()
    run(3_000, 0, 0)
    for (let batch = 1; batch <= 5; batch++) {
      for (let count = 0; count < 40; count++) join()
      run(1_200, 0, 100)
      if (batch === 2) block(3_000)
    }
    expect(ended.refused).toBe(0)
  })

  test('refuses no worker that returns, after a growing number of them has made it long', () => {
    const { join, run, ended } = startLine()
    for (let workers = 0; workers < 16; workers++) {
      join()
      run(900, 300, 300)
    }
    run(60_000, 300, 300)
    expect([ended.refused, ended.expired]).toEqual([0, 0])
  })

  test('refuses no worker that returns after an abort', () => {
    const { join, run, ended, waiting } = startLine()
    for (let workers = 0; workers < 30; workers++) join()
    for (let aborts = 0; aborts < 100; aborts++) {
      run(600, 300, 300)
      waiting.pop().end(false)
      join()
    }
    expect([ended.refused, ended.expired]).toEqual([0, 0])
  })

  test('refuses nothing while it stands, nor when it moves again', () => {
    const { run, ended } = startLine()
    run(7_000, 100, 0)
    run(3_000, 100, 10)
    expect(ended).toMatchObject({ refused: 0, expired: 20 })
  })

  test('does not move the calls of another key, nor a call that has left it', () => {
    const { state, join, run } = startLine()
    const [other, left] = [join(new Line()), join()]
    left.leaveLine(false)
    left.end = () => {}
    run(3_000, 100, 100)
    expect([other.endsAt(state.now), left.endsAt(state.now)]).toEqual([other.earliestEnd, left.earliestEnd])
  })

  test('moves while its first call waits in a lane that moves', () => {
    const { state, line, join, calls, serve, pass } = startLine()
    calls(3_000, elastic).at(-1).deadline.line = line
    const behind = join()
    pass(8_000, () => serve(2))
    expect(behind.endsAt(state.now)).toBe(state.now + 5_000)
  })

  test('moves with the batch that has reserved its first place', () => {
    const [queue, batch] = [new KeyQueue(undefined, 'b\0k', 1), new Line()]
    queue.add({ isReady: false, isSettled: false, batch })
    batch.advance(7)
    expect(queue.movedAt).toBe(7)
  })
})

describe("while the application's function runs", () => {
  test('every pause is excused', async () => {
    const { state, join, block } = startLine()
    const deadline = join()
    const returned = Promise.resolve()
    deadline.duringFunction(returned)
    for (let turn = 0; turn < 10; turn++) block(1_110)
    expect(deadline.endsAt(state.now)).toBe(deadline.earliestEnd + 10_000)
    await returned
    for (let turn = 0; turn < 10; turn++) block(1_110)
    expect(deadline.endsAt(state.now)).toBe(deadline.earliestEnd + 11_000)
  })

  test('a call of a burst moves when an older function returns, and no other call does', async () => {
    const { state, join } = startLine()
    const [first, running, last, writing, single] = Array.from({ length: 5 }, () => join(new Line()))
    for (const deadline of [first, running, last, writing]) deadline.startWaiting('b\0k', state.now)
    const finish = [first, running, last, single].map((deadline) => {
      let resolve = () => {}
      deadline.duringFunction(new Promise((given) => (resolve = given)))
      return resolve
    })
    for (const at of [0, 2]) {
      state.now += 50
      await finish[at]()
    }
    const gained = [running, writing, single].map((each) => each.endsAt(state.now) - each.earliestEnd)
    expect(gained).toEqual([50, 0, 0])
  })

  test('one that hangs hides no progress from the later ones', async () => {
    const { state, join } = startLine()
    const calls = Array.from({ length: 5 }, () => join(new Line()))
    const finish = calls.map((deadline) => {
      deadline.startWaiting('b\0k', state.now)
      let resolve = () => {}
      deadline.duringFunction(new Promise((given) => (resolve = given)))
      return resolve
    })
    for (const at of [1, 3]) {
      state.now += 50
      await finish[at]()
    }
    expect([0, 2, 4].map((at) => calls[at].endsAt(state.now) - calls[at].earliestEnd)).toEqual([0, 50, 100])
  })
})

test('a transaction moves with all that it waits for, also through others, until it starts', () => {
  const { state, deadlines, window } = start({ exemptions: 2 })
  const begin = (...ahead) => {
    const deadline = new CallDeadline(deadlines, 5_000, 'elastic')
    const admission = new TransactionAdmission({ laneFor: () => 0, window }, ['b\0k'], deadline)
    admission.ticket.enter = () => {}
    if (ahead.length > 0) admission.queueBehind(ahead.map((each) => each.admission))
    return { admission, deadline }
  }
  const [a, b, unrelated] = [begin(), begin(), begin()]
  const last = begin(begin(a, b))
  a.admission.enter()
  state.now += 50
  b.deadline.end(true)
  const gained = [a, unrelated, last].map(({ deadline }) => deadline.endsAt(state.now) - deadline.earliestEnd)
  expect(gained).toEqual([0, 0, 50])
})
