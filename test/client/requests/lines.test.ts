// Tests in virtual time when a key's line moves its calls' deadlines, and when a call gets no turn.

import { describe, expect, test } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import { hasRoom } from '../../../dist/client/requests/refusals.js'
import { CallDeadline } from '../../../dist/client/requests/window/deadline.js'
import { Line } from '../../../dist/client/requests/window/line.js'
import { KeyQueue } from '../../../dist/client/requests/write-queue.js'
import { KeyLines, TransactionLines } from '../../../dist/client/transactions/lines.js'
import { KeyedMutex } from '../../../dist/transactions/keyed-mutex.js'
import { elastic, start } from './virtual-window.js'

function startLine() {
  const virtual = start()
  const { state, deadlines, pass } = virtual
  const line = new Line()
  const waiting = []
  const ended = { expired: 0, served: 0, longestMs: 0 }
  const join = (to = line) => {
    const deadline = Object.assign(new CallDeadline(deadlines, 5_000, 'elastic'), { line: to })
    if (to === line) waiting.push(deadline)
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
  test('that keeps growing serves its calls for two minutes', () => {
    const { run, ended } = startLine()
    run(230_000, 100, 200)
    expect([ended.expired, ended.longestMs > 100_000]).toEqual([0, true])
    run(30_000, 100, 200)
    expect([ended.expired > 0, ended.longestMs <= limits.burstMsMax]).toEqual([true, true])
  })

  test('that stands lets its calls time out, and serves the rest when it moves again', () => {
    const { run, ended, waiting } = startLine()
    run(7_000, 100, 0)
    run(3_000, 0, 10)
    expect([ended.expired, ended.served, waiting.length]).toEqual([20, 50, 0])
  })

  test('does not move the calls of another key, nor a call that has left it', () => {
    const { state, join, run } = startLine()
    const [other, left] = [join(new Line()), join()]
    left.leaveLine()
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

describe("a call's turn", () => {
  /**
   * Takes turns of these lengths, and returns whether a call with a timeout of a second may then start.
   * `othersMs` are the timeouts of the calls that have just arrived behind it.
   */
  function mayStart(turnsMs: number[], leftMs: number, callsPerTurn = 1, othersMs = [1_000]): boolean {
    const { state, deadlines, line, join } = startLine()
    for (const ms of turnsMs) {
      const calls = Array.from({ length: callsPerTurn }, () => join())
      for (const call of calls) call.beginTurn(state.now)
      state.now += ms
      for (const call of calls) call.end(true)
    }
    const arrive = (timeoutMs: number) => {
      const call = Object.assign(new CallDeadline(deadlines, timeoutMs, 'fixed'), { line })
      line.expectTurn(call)
      return call
    }
    const [call] = [arrive(1_000), arrive(1_000)]
    const at = state.now + 1_000 - leftMs
    for (const timeoutMs of othersMs) {
      line.expectTurn(Object.assign(new CallDeadline(deadlines, timeoutMs, 'fixed', at), { line }))
    }
    return call.beginTurn(at)
  }

  test('goes to a later call unless the recent turns would fit in the time that is left', () => {
    expect([mayStart([200, 200], 350), mayStart([200, 200], 190)]).toEqual([true, false])
  })

  test('goes to a later call even if the last arrival has a short timeout', () => {
    expect(mayStart([200, 200], 190, 1, [1_000, 1])).toBe(false)
  })

  test('starts until just before the deadline if no call behind it has enough time either', () => {
    expect([mayStart([200, 200], 190, 1, []), mayStart([200, 200], 5, 1, [])]).toEqual([true, false])
  })

  test('starts after a single slow turn, even if many calls have shared it', () => {
    expect([mayStart([900], 50), mayStart([2, 900], 50), mayStart([900], 50, 10)]).toEqual([true, true, true])
  })

  test('starts if the call has hardly waited, however slow the others were', () => {
    expect(mayStart([3_000, 3_000], 800)).toBe(true)
  })
})

test('overloaded keys leave room for other keys in the count of open calls', () => {
  const fill = (keys: number) => {
    let queued = 0
    while (hasRoom(keys * queued, queued)) queued++
    return keys * queued
  }
  expect(fill(1)).toBe(0.875 * limits.requestsInFlightMax)
  for (const keys of [1, 2, 10]) expect(hasRoom(fill(keys), 100)).toBe(true)
  expect([hasRoom(limits.requestsInFlightMax - 1, 0), hasRoom(limits.requestsInFlightMax, 0)]).toEqual([
    true,
    false,
  ])
})

describe("while the application's function runs", () => {
  test('a retry does not move with the function of a later call', async () => {
    const { state, join } = startLine()
    const [retried, later] = [join(new Line()), join(new Line())]
    for (const deadline of [retried, later]) deadline.startWaiting('b\0k', state.now)
    await retried.duringFunction(Promise.resolve())
    let finish = () => {}
    later.duringFunction(new Promise((resolve) => (finish = resolve)))
    retried.duringFunction(new Promise(() => {}))
    state.now += 50
    await finish()
    expect(retried.endsAt(state.now)).toBe(retried.earliestEnd)
  })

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

describe('a transaction', () => {
  function startTransactions() {
    const { state, deadlines } = start()
    const [mutex, thread] = [new KeyedMutex(), new TransactionLines(() => state.now)]
    const begin = (...keys: string[]) => {
      const deadline = new CallDeadline(deadlines, 5_000, 'elastic')
      const ticket = mutex.join(keys)
      const lines = new KeyLines(thread, ticket.places)
      deadline.line = lines
      if (ticket.ready === undefined) deadline.stopWaiting()
      else lines.startWaiting()
      const end = (isSuccess = true) => {
        deadline.end(isSuccess)
        lines.stopWaiting()
        ticket.leave()
      }
      return { end, ticket, gainedMs: () => deadline.endsAt(state.now) - deadline.earliestEnd }
    }
    return { state, mutex, begin }
  }

  test('moves with all that it waits for, also through a long chain of others, until it starts', () => {
    const { state, begin } = startTransactions()
    const [first, running, unrelated] = [begin('0'), begin('r'), begin('u')]
    begin('0', 'r', '1')
    const chain = Array.from({ length: 20_000 }, (_, at) => begin(`${at + 1}`, `${at + 2}`))
    state.now += 50
    first.end()
    expect([running, unrelated, chain.at(-1)].map(({ gainedMs }) => gainedMs())).toEqual([0, 0, 50])
  })

  test('does not move with one that is merely linked to it by a later one', () => {
    const { state, begin } = startTransactions()
    begin('a')
    const [waiting, other, later] = [begin('a'), begin('b'), begin('a', 'b')]
    state.now += 50
    other.end()
    expect([waiting.gainedMs(), later.gainedMs()]).toEqual([0, 50])
  })

  test('frees its other keys as soon as it gives up', async () => {
    const { mutex, begin } = startTransactions()
    const [first, failed, next, behind] = [begin('shop'), begin('shop', 'ann'), begin('ann'), begin('shop')]
    const started = []
    for (const [name, { ticket }] of Object.entries({ next, behind }))
      void ticket.ready.then(() => started.push(name))
    failed.end(false)
    await failed.ticket.leave()
    expect([started, mutex.longestQueue(['shop', 'ann'])]).toEqual([['next'], 2])
    await first.end()
    expect(started).toEqual(['next', 'behind'])
  })
})
