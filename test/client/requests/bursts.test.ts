// Tests in virtual time which queues count as a burst, whose wait the default timeout excuses, and which
// count as an overload, which is shed.

import { describe, expect, test } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import { seededRandom } from '../../../dist/base/random.js'
import { overloadWaitingMax } from '../../../dist/client/requests/window/send-window.js'
import { elastic, get, isSent, start } from './virtual-window.js'

const longestWait = (requests) =>
  requests.reduce((most, each) => Math.max(most, each.shedAfterMs ?? each.sentAt - each.begunAt), 0)

describe('a burst', () => {
  test('is sent whole with the default timeout, and each request has nearly all of its timeout left', () => {
    const { calls, serve, pass, deadlines } = start()
    const burst = calls(3_000, elastic)
    pass(16_000, () => serve(2))
    expect(burst.every(({ leftMs }) => leftMs > 4_900 && leftMs <= 5_000)).toBe(true)
    expect(deadlines.backlogs.size).toBe(0)
  })

  test('does not extend a timeout that the application has passed, nor suffer from its refusal', () => {
    const { calls, call, serve, pass } = start()
    const burst = calls(2_000, elastic)
    const fixed = call()
    pass(11_000, () => serve(2))
    expect(fixed.shedAfterMs).toBe(4_600)
    expect(burst.every(isSent)).toBe(true)
  })

  test.each([
    ['steady calls of its own bucket', 2, elastic],
    ['an overload of another bucket', 8, { bucket: 'other' }],
  ])('is sent whole beside %s', (_name, perStep, options) => {
    const { calls, serve, pass } = start()
    const burst = calls(3_000, elastic)
    pass(16_000, () => calls(perStep, options) && serve(4))
    expect(burst.every(isSent)).toBe(true)
  })

  test('is sent whole although responses come three seconds apart', () => {
    const { state, calls, answer, serve, pass } = start()
    const burst = calls(900, elastic)
    serve(1)
    pass(30_000, () => state.now % 3_000 === 1_000 && answer())
    expect(burst.every(isSent)).toBe(true)
  })

  test('is sent whole although the nodes take longer than the timeout for its first window', () => {
    const { state, calls, serve, pass } = start()
    const burst = calls(400, elastic)
    pass(10_000, () => state.now % 20 === 0 && serve(1))
    expect(burst.every(isSent)).toBe(true)
  })

  test('is sent whole if its calls are spread over three seconds', () => {
    const { state, calls, serve, pass } = start()
    pass(3_000, () => calls(20, elastic) && serve(4))
    pass(13_000, () => serve(4))
    expect(state.sent).toHaveLength(6_000)
  })

  test('is sent whole although a larger one follows', () => {
    const { state, calls, serve, pass } = start()
    calls(2_000, elastic)
    pass(6_000, () => serve(2))
    calls(3_000, elastic)
    pass(20_000, () => serve(2))
    expect(state.sent).toHaveLength(5_000)
  })

  test('is sent whole if it joins a short queue that has stood for long', () => {
    const { state, calls, serve, pass } = start()
    calls(400, elastic)
    pass(7_000, () => calls(8, elastic) && serve(8))
    calls(6_000, elastic)
    pass(9_000, () => serve(8))
    expect(state.shed).toHaveLength(0)
  })

  test.each([
    [2, 0],
    [8, 0],
    [2, 200],
    [8, 200],
  ])('is sent whole if its items have %i steps, %i ms apart on average', (steps, delayMs) => {
    for (const seed of [1, 2]) {
      const { state, call, calls, serve, pass } = start()
      const random = seededRandom(seed)
      const stepOf = new Map(calls(1_500, elastic).map((request) => [request, 1]))
      let delayed = []
      pass(steps * 7_500 + 3_000, () => {
        const served = state.inFlight.slice(0, Math.floor(random() * 5))
        serve(served.length)
        for (const step of served.map((request) => stepOf.get(request) + 1))
          if (step <= steps) delayed.push({ step, at: state.now - Math.log(1 - random()) * delayMs })
        for (const { step, at } of delayed) if (at <= state.now) stepOf.set(call(elastic), step)
        delayed = delayed.filter(({ at }) => at > state.now)
      })
      expect([state.sent.length, state.shed.length], `seed ${seed}`).toEqual([steps * 1_500, 0])
    }
  })

  test("is sent whole if its items' second step is in a bucket that gets fewer turns", () => {
    const { state, calls, serve, pass } = start()
    for (const w of [1, 2, 3]) calls(1_000, { ...elastic, w })
    pass(16_000, () => {
      const firstSteps = state.inFlight.slice(0, 4).filter(({ message }) => message.key === 'b\0')
      serve(4)
      calls(firstSteps.length, { ...elastic, bucket: 'second' })
    })
    expect([state.sent.length, state.shed.length]).toEqual([6_000, 0])
  })

  test('waits no longer than burstMsMax', () => {
    const { state, calls, answer, pass } = start()
    const burst = calls(400, { ...elastic, bytes: 8 * 1024 * 1024 })
    pass(limits.burstMsMax, () => state.now % 500 === 0 && answer())
    expect(burst.at(-1).shedAfterMs).toBeGreaterThan(limits.burstMsMax - 1_000)
  })

  test('is shed within a timeout once the nodes hang', () => {
    const { window, calls, serve, pass } = start()
    calls(3_000, elastic)
    pass(6_000, () => serve(2))
    pass(3_900)
    expect(window.waiting).toBe(0)
  })

  test('gains no time from responses that are failures', () => {
    const { window, calls, answer, pass } = start()
    calls(3_000, elastic)
    pass(5_000, () => answer((_, at) => at < 2, false))
    expect(window.waiting).toBe(0)
  })

  test('does not prolong the wait of a silent lane in its bucket', () => {
    const { calls, answer, pass } = start()
    calls(3_000, elastic)
    const stuck = calls(500, { ...elastic, w: 3 })
    pass(3_900, () => {
      let left = 2
      answer(({ message }) => message.w === 2 && left-- > 0)
    })
    expect(stuck.at(-1).shedAfterMs).toBe(3_800)
  })
})

describe('an overload', () => {
  test.each([
    ['steadily', 10, 2_300],
    ['in a wave each second', 1_000, 3_000],
    ['in a wave every three seconds', 3_000, 5_000],
  ])('that arrives %s is shed, and its queue is gone soon after its end', (_name, everyMs, recoveryMs) => {
    const { state, window, calls, serve, pass } = start()
    pass(18_000, () => {
      if (state.now % everyMs === 0) calls(0.8 * everyMs, elastic)
      serve(4)
    })
    pass(recoveryMs, () => serve(4))
    expect(window.waiting).toBe(0)
    expect(state.sent.length).toBeGreaterThan(7_000)
    expect(longestWait(state.sent)).toBeLessThan(5_000 + 2 * everyMs)
  })

  test('whose queue grows by a fiftieth of the throughput is shed within a minute', () => {
    const { state, window, calls, serve, pass } = start()
    calls(3_000, elastic)
    pass(60_000, () => {
      serve(2)
      calls(state.now % 250 === 0 ? 3 : 2, elastic)
    })
    expect(window.waiting).toBeLessThan(500)
  })

  test('whose queue grows by a quarter of the throughput is shed soon after a timeout', () => {
    const { state, calls, serve, pass } = start()
    const first = calls(3_000, elastic)
    pass(7_000, () => {
      serve(2)
      calls(state.now % 20 === 0 ? 3 : 2, elastic)
    })
    expect(state.shed).toContain(first.at(-1))
  })

  test('is not hidden by a burst that has drained before it', () => {
    const { state, calls, serve, pass } = start()
    calls(10_000, { ...elastic, bucket: 'earlier' })
    pass(4_000, () => serve(40))
    pass(7_000, () => calls(8, elastic) && serve(4))
    expect(state.shed.some(({ shedAfterMs }) => shedAfterMs === 0)).toBe(true)
  })

  test('is refused on arrival, but only until its queue is short again', () => {
    const { state, calls, call, serve, pass, answer } = start()
    pass(7_000, () => calls(8, elastic) && serve(4))
    expect(call(elastic).shedAfterMs).toBe(0)
    expect(call({ timeout: 60_000 }).place).toBeDefined()
    expect(isSent(call({ bucket: 'other' }))).toBe(true)
    while (state.inFlight.length > 0) answer()
    const burst = calls(4_000, elastic)
    pass(10_000, () => serve(4))
    expect(burst.every(isSent)).toBe(true)
  })

  test('sends no request with less than a quarter of its timeout left, however busy it keeps the thread', () => {
    const { state, calls, serve, block } = start()
    for (let round = 0; round < 40; round++) {
      calls(500, elastic)
      block(300)
      serve(128)
    }
    const refusedAt = state.shed.find(({ shedAfterMs }) => shedAfterMs === 0).begunAt
    expect(longestWait(state.sent.filter(({ sentAt }) => sentAt > refusedAt))).toBeLessThanOrEqual(3_750)
  })

  test('is not over while its queue is short only because of recent refusals', () => {
    const { state, deadlines, calls, serve, answer, pass } = start()
    pass(7_000, () => calls(8, elastic) && serve(4))
    const [young] = calls(1, { timeout: 60_000 })
    while (state.inFlight.length > 1) answer((request) => request !== young)
    const isOverloadedAfter = (ms) => {
      pass(ms)
      calls(5_000, elastic)
      return deadlines.backlogs.get('b').isOverloaded
    }
    expect([isOverloadedAfter(0), isOverloadedAfter(2_000)]).toEqual([true, false])
  })

  test('that ends before its first refusal drains like a burst', () => {
    const { state, deadlines, calls, serve, pass } = start()
    calls(800, elastic)
    pass(7_000, () => calls(state.now % 50 === 0 ? 5 : 4, elastic) && serve(4))
    const [last] = calls(1, elastic)
    pass(1_000, () => serve(4))
    expect(deadlines.backlogs.get('b')).toMatchObject({ isSustained: true, isOverloaded: false })
    expect(last.deadline.endsAt(state.now)).toBe(state.now + 5_000)
  })

  test("leaves some of the thread's open requests to other buckets", () => {
    const { window, calls, serve, pass } = start()
    pass(7_000, () => calls(8) && serve(4))
    calls(overloadWaitingMax, { timeout: 60_000 })
    expect(window.waiting).toBe(overloadWaitingMax)
  })
})

describe('a pause of the thread', () => {
  test.each([
    ['beyond the default timeout', 60_000, elastic],
    ['within a timeout that was passed', 4_400, {}],
  ])('%s refuses nothing', (_name, pauseMs, options) => {
    const { state, calls, answer, block } = start()
    calls(1_000, options)
    block(pauseMs)
    while (state.inFlight.length > 0) answer()
    expect(state.sent).toHaveLength(1_000)
  })

  test.each([300, 500, 1_000, 2_000])('of %i ms in every turn is excused once while the nodes hang', (ms) => {
    const { window, calls, call, block } = start({ exemptions: 1 })
    const exactGet = call({ ...get, w: 2 })
    const burst = calls(1_000, elastic)
    while (window.waiting > 0) {
      block(ms)
      window.answered(exactGet, true)
    }
    expect(burst.at(-1).shedAfterMs).toBeLessThan(5_000 + 2 * ms)
    expect(burst.at(-1).shedAfterMs).toBeGreaterThan(4_500)
  })

  test.each([1, 5_000])('is excused once beside %i gets of another lane that are answered', (gets) => {
    const { window, state, call, calls, block } = start()
    const { deadline, begunAt } = call(elastic)
    for (let turn = 0; turn < 10; turn++) {
      calls(gets, { ...get, ...elastic })
      block(1_110)
      const answered = state.inFlight.pop()
      window.answered(answered, true)
      window.leave(answered)
    }
    expect(deadline.endsAt(state.now)).toBe(begunAt + 6_000)
  })

  test.each([
    ['once if only later', 'pop', 6_000],
    ['every time while earlier', 'shift', 15_990],
  ])('is excused %s requests of its lane are answered', (_name, take, endsAfterMs) => {
    const { state, call, calls, answer, block } = start()
    const earlier = calls(10, elastic)
    const { deadline, begunAt } = call(elastic)
    const others = [...earlier, ...calls(10, elastic)]
    for (let turn = 0; turn < 10; turn++) {
      block(1_110)
      const other = others[take]()
      answer((request) => request === other)
    }
    expect(deadline.endsAt(state.now)).toBe(begunAt + endsAfterMs)
  })

  test("is excused every time during the call's own steps that are answered", () => {
    const { state, deadlines, call, block } = start()
    const { deadline, begunAt } = call(elastic)
    for (let step = 0; step < 2; step++) {
      const pausedBefore = deadlines.pauses.pausedMs(state.now)
      for (let turn = 0; turn < 5; turn++) block(1_110)
      deadline.noteResponse(pausedBefore)
    }
    expect(deadline.endsAt(state.now)).toBe(begunAt + 15_000)
  })

  test('is excused both before the requests are sent and before their responses are received', () => {
    const { state, calls, answer, block } = start()
    calls(1_000, elastic)
    block(6_000)
    block(6_000)
    while (state.inFlight.length > 0) answer()
    expect(state.sent).toHaveLength(1_000)
  })

  test('is excused for the calls that it meets, although an earlier one was longer', () => {
    const { state, call, block, pass } = start()
    block(20_110)
    const { deadline, begunAt } = call(elastic)
    for (const ms of [610, 2_110, 610]) block(ms)
    pass(500)
    expect(deadline.endsAt(state.now)).toBe(begunAt + 7_000)
  })

  test('does not extend a timeout that was passed, and is named as the cause', () => {
    const { state, calls, block } = start()
    const last = calls(1_000).at(-1)
    block(6_000)
    expect([last.shedAfterMs, last.deadline.blockedMs(state.now)]).toEqual([6_000, 5_890])
  })

  test('is not named as the cause if it was short', () => {
    const { state, call, block, pass } = start()
    const { deadline } = call()
    block(1_000)
    pass(4_000)
    expect(deadline.blockedMs(state.now)).toBe(0)
  })

  test('is not named as the cause during an overload', () => {
    const { state, calls, call, serve, pass, block } = start()
    pass(7_000, () => calls(8, elastic) && serve(4))
    const { deadline } = call({ timeout: 60_000 })
    block(1_000)
    expect(deadline.blockedMs(state.now)).toBe(0)
  })

  test('in which the calls are made is no sustained overload', () => {
    const { state, calls, serve, pass } = start()
    for (; state.now < 18_000; state.now += 10) calls(4, elastic)
    pass(9_000, () => serve(4))
    expect(state.sent).toHaveLength(3_200)
  })

  test('does not turn a slowly growing queue into an overload', () => {
    const { state, calls, serve, pass, block } = start()
    calls(800, elastic)
    pass(7_000, () => calls(state.now % 50 === 0 ? 5 : 4, elastic) && serve(4))
    block(6_000)
    pass(3_000, () => calls(4, elastic) && serve(4))
    expect(state.shed).toHaveLength(0)
  })

  test('gives no time to later calls, and idle time is no pause', () => {
    const { state, deadlines, call, block } = start()
    block(6_000)
    const { deadline, begunAt } = call(elastic)
    deadlines.pauses.stop(state.now)
    expect(deadline.endsAt(state.now + 9_000)).toBe(begunAt + 5_000)
  })
})
