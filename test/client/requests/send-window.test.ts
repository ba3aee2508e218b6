// Tests the send window in virtual time: its limit, the order within a key, and lanes that get no response.

import { expect, test } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { SendWindow } from '../../../dist/client/requests/window/send-window.js'
import { windowInitial, windowMax, windowMin } from '../../../dist/client/requests/window/window-limit.js'
import { seeds } from '../../support/runs.js'

const MiB = 1024 * 1024

function start() {
  const deferred = []
  const state = { now: 10_000, sent: [], shed: [], inFlight: [] }
  const transmit = (request) => {
    request.sentAt = state.now
    state.sent.push(request)
    state.inFlight.push(request)
  }
  const window = new SendWindow({
    now: () => state.now,
    ring: () => undefined,
    defer: (run) => deferred.push(run),
    send: transmit,
    shed: (request) => state.shed.push(request),
    waiting: () => {},
  })
  const all = []
  const call = ({ bucket = 'b', hash = all.length + 1, bytes = 1, timeout = 5_000, ...rest } = {}) => {
    const put = { type: 'put', change: 'value', condition: 'none', n: 3, w: 2, dw: 1, pw: 0 }
    const message = { ...put, key: `${bucket}\0${hash}`, hash, value: { length: bytes }, ...rest }
    const request = { envelope: { message, deadline: state.now + timeout }, begunAt: state.now }
    request.place = window.enter(request)
    if (request.place === undefined) state.shed.push(request)
    else if (request.place.state === 'sent') transmit(request)
    all.push(request)
    return request
  }
  const settle = () => {
    while (deferred.length > 0) deferred.shift()()
  }
  /** Answers the requests in flight that `isAnswered` selects. */
  const answer = (isAnswered = () => true) => {
    const answered = new Set(state.inFlight.filter(isAnswered))
    state.inFlight = state.inFlight.filter((request) => !answered.has(request))
    for (const { place } of answered) {
      window.answered(place)
      window.leave(place)
    }
    settle()
  }
  /** Advances the time in steps of 10 ms, with the ticks and sweeps of the table of requests. */
  const pass = (ms, eachStep = () => {}) => {
    for (const end = state.now + ms; state.now < end; ) {
      state.now += 10
      eachStep()
      if (state.now % 100 !== 0) continue
      window.tick()
      for (const { place } of all) if (place) window.shedIfLate(place, state.now)
      settle()
    }
  }
  const calls = (count, options) => Array.from({ length: count }, () => call(options))
  return { state, window, call, calls, answer, pass, settle }
}

const isSent = ({ sentAt }) => sentAt !== undefined
const get = { type: 'get', r: 2, pr: 0, w: undefined }

test('requests beyond the limit wait, and are sent in call order', () => {
  const { state, calls, answer } = start()
  const requests = calls(1_000)
  expect(state.sent).toHaveLength(windowInitial)
  while (state.inFlight.length > 0) answer()
  expect(state.sent.every((request, at) => request === requests[at])).toBe(true)
  expect(state.sent).toHaveLength(1_000)
})

test('the limit grows while responses are quick, and starts over after a quiet second', () => {
  const { state, window, calls, answer, pass } = start()
  calls(13_000)
  while (state.inFlight.length > 0) answer()
  expect(window.limit.requests).toBe(windowMax)
  pass(1_100)
  expect(calls(1_000).filter(isSent)).toHaveLength(windowInitial)
})

test('the limit shrinks while requests queue at the nodes', () => {
  const { window, calls, answer, pass } = start()
  calls(2_000, { timeout: 60_000 })
  let smallest = windowInitial
  pass(5_000, () => {
    answer((_, at) => at < 2)
    smallest = Math.min(smallest, window.limit.requests)
  })
  expect(smallest).toBe(windowMin)
})

test('a disk that takes half a second for any number of writes does not lower the limit', () => {
  const { state, calls, answer, pass } = start()
  const requests = calls(5_000)
  pass(4_000, () => state.now % 500 === 0 && answer(({ sentAt }) => sentAt <= state.now - 500))
  expect(requests.every(isSent)).toBe(true)
})

test('pauses of the sending thread do not lower the limit', () => {
  const { state, window, calls, answer } = start()
  calls(20_000, { timeout: 60_000 })
  answer((_, at) => at === 0)
  for (let round = 0; round < 4; round++) {
    state.now += 500
    window.tick()
    answer()
  }
  expect(window.limit.requests).toBeGreaterThan(2 * windowInitial)
})

test('a burst gets through although the thread is then blocked for a second at a time', () => {
  const { state, window, calls, answer } = start()
  const requests = calls(4_000)
  answer((_, at) => at === 0)
  for (let round = 0; round < 3; round++) {
    state.now += 1_000
    window.tick()
    answer()
  }
  expect(requests.every(isSent)).toBe(true)
})

test('pauses during a flood do lower the limit', () => {
  const { state, window, calls, answer } = start()
  calls(1_000)
  answer((_, at) => at === 0)
  for (let round = 0; round < 3; round++) {
    calls(1_000)
    state.now += 800
    window.tick()
    answer()
  }
  expect(window.limit.requests).toBeLessThan(windowInitial)
})

test('while every round trip is long, no request is sent too late to finish', () => {
  const { state, calls, answer, pass } = start()
  const requests = calls(3_000, { timeout: 6_200 })
  answer((_, at) => at === 0)
  pass(7_000, () => answer(({ sentAt }) => sentAt <= state.now - 1_500))
  expect(state.shed.length).toBeGreaterThan(0)
  const timesLeft = requests.filter(isSent).map(({ envelope, sentAt }) => envelope.deadline - sentAt)
  expect(Math.min(...timesLeft)).toBeGreaterThan(3_000)
})

test('the steady latency of a slow disk needs no margin', () => {
  const { state, calls, answer, pass } = start()
  const requests = calls(1_500, { timeout: 8_000 })
  pass(8_000, () => answer(({ sentAt }) => sentAt <= state.now - 1_500))
  expect(requests.every(isSent)).toBe(true)
})

test('a request is shed before its deadline, and one with a longer timeout keeps waiting', () => {
  const { state, calls, call, pass, answer } = start()
  const requests = calls(1_000)
  const patient = call({ timeout: 60_000 })
  pass(3_000)
  expect(state.shed).toHaveLength(0)
  pass(1_600)
  expect(requests.filter((request) => isSent(request) === state.shed.includes(request))).toHaveLength(0)
  answer()
  expect(isSent(patient)).toBe(true)
})

test('an overloaded lane refuses on arrival, but only until its queue has emptied', () => {
  const { state, calls, call, pass, answer } = start()
  pass(5_000, () => calls(20))
  expect(call().place).toBeUndefined()
  expect(call({ timeout: 60_000 }).place).toBeDefined()
  expect(isSent(call({ bucket: 'other' }))).toBe(true)
  while (state.inFlight.length > 0) answer()
  expect(calls(10_000).filter(({ place }) => place === undefined)).toHaveLength(0)
})

test.each([
  ['another quorum', { w: 3 }, {}],
  ['another bucket', { bucket: 'blocked' }, {}],
  ['large values', { w: 3, bytes: 10_000 }, { bytes: 10_000 }],
])('unanswered writes with %s leave the window to the others', (_name, blocked, healthy) => {
  const { state, calls, answer, pass } = start()
  const stuck = new Set(calls(3_000, { ...blocked, timeout: 60_000 }))
  pass(1_000)
  const others = calls(2_000, healthy)
  expect(isSent(others[0])).toBe(true)
  pass(400, () => answer((request) => !stuck.has(request)))
  expect(others.every(isSent)).toBe(true)
  expect(state.inFlight.length).toBeLessThan(1_000)
})

test('requests that are stuck at a hung coordinator do not block their own lane for long', () => {
  const { state, calls, answer, pass } = start()
  const stuck = new Set(calls(windowInitial, { timeout: 60_000 }))
  const later = calls(2_000)
  pass(1_000, () => answer((request) => !stuck.has(request)))
  expect(later.every(isSent)).toBe(true)
  expect(state.shed).toHaveLength(0)
})

test('silent nodes get few further requests, even while gets are answered from memory', () => {
  const { state, calls, call, answer, pass } = start()
  calls(20_000)
  pass(2_000, () => {
    const read = call(get)
    answer((request) => request === read)
  })
  expect(state.inFlight.length).toBeLessThan(2 * windowInitial)
})

test('a value above the limit on bytes is sent alone, and smaller ones do not starve it', () => {
  const { state, calls, call, answer } = start()
  calls(30, { bytes: MiB })
  expect(state.inFlight).toHaveLength(4)
  const huge = call({ bucket: 'files', bytes: 32 * MiB })
  expect(isSent(call())).toBe(true)
  for (let step = 0; step < 12 && !isSent(huge); step++) answer((_, at) => at === 0)
  expect(state.inFlight.filter(({ envelope }) => envelope.message.value.length > 1)).toEqual([huge])
})

test('a get does not wait for a blocked put of its key, unless the bucket is exact', () => {
  const { calls, call } = start()
  calls(windowInitial, { w: 3 })
  call({ w: 3, hash: 7_001 })
  call({ w: 3, hash: 7_002 })
  expect(isSent(call({ ...get, hash: 7_002, w: 2 }))).toBe(false)
  expect(isSent(call({ ...get, hash: 7_001 }))).toBe(true)
})

test.each(seeds(1, 40))('no write overtakes a request of its key, and none is lost (seed %i)', (seed) => {
  const { state, window, call, answer, pass, settle } = start()
  const random = seededRandom(seed)
  const pick = (...choices) => choices[Math.floor(random() * choices.length)]
  const requests = []
  const aborted = new Set()
  const lastPuts = new Map()
  const hasEnded = (request) => !request?.place || (request.place.state === 'gone' && !isInFlight(request))
  const isInFlight = (request) => state.inFlight.includes(request)
  pass(3_000, () => {
    for (let count = 0; count < 15; count++) {
      const hash = 1 + Math.floor(random() * 600)
      // The queue of a key lets only one of its writes into the window.
      const isPut = random() < 0.5 && hasEnded(lastPuts.get(hash))
      const kind = isPut ? { w: pick(1, 2, 3), bytes: pick(1, 1, 1, 50_000) } : { ...get, r: pick(1, 2, 3) }
      requests.push(call({ ...kind, hash, timeout: pick(800, 5_000) }))
      if (isPut) lastPuts.set(hash, requests.at(-1))
    }
    const victim = requests[Math.floor(random() * requests.length)]
    if (victim.place?.state === 'waiting') aborted.add(victim) && window.leave(victim.place)
    settle()
    answer(({ envelope: { message } }) => message.w !== 3 && message.r !== 3 && random() < 0.03)
    const bytes = state.inFlight.filter(({ place }) => place.state === 'sent').map(({ place }) => place.bytes)
    expect(bytes.reduce((sum, each) => sum + each, 0)).toBeLessThanOrEqual(8 * MiB)
  })
  while (state.inFlight.length > 0) answer()
  expect(window.waiting).toBe(0)
  expect(state.shed.length).toBeGreaterThan(0)
  expect(new Set([...state.sent, ...state.shed, ...aborted]).size).toBe(requests.length)
  expect(state.sent.length + state.shed.length + aborted.size).toBe(requests.length)
  const lastPutSent = new Map()
  for (const request of state.sent) {
    const { type, hash } = request.envelope.message
    const order = requests.indexOf(request)
    expect(order).toBeGreaterThan(lastPutSent.get(hash) ?? -1)
    if (type === 'put') lastPutSent.set(hash, order)
  }
})
