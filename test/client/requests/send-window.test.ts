// Tests the send window in virtual time: its limit, the order within a key, and lanes that get no response.

import { expect, test } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { exemptMax } from '../../../dist/client/requests/window/send-window.js'
import { windowInitial, windowMax, windowMin } from '../../../dist/client/requests/window/window-limit.js'
import { seeds } from '../../support/runs.js'
import { elastic, get, isSent, start } from './virtual-window.js'

const MiB = 1024 * 1024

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

test('the limit stops growing once a doubled round trip would miss the deadline', () => {
  const { window, calls, answerAfter, pass } = start()
  calls(3_000)
  pass(3_500, () => answerAfter(1_500))
  const { requests } = window.limit
  expect(requests).toBeGreaterThan(windowInitial)
  pass(1_100, () => answerAfter(1_500))
  expect(window.limit.requests).toBe(requests)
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
  const requests = calls(4_000, elastic)
  answer((_, at) => at === 0)
  while (state.inFlight.length > 0) {
    state.now += 1_000
    window.tick()
    answer()
  }
  expect(requests.every(isSent)).toBe(true)
})

test('the limit does not grow while a round trip takes much of the timeout, whatever the cause', () => {
  const { window, calls, answer, block } = start()
  calls(2_000, elastic)
  block(2_000)
  answer()
  expect(window.limit.requests).toBe(windowInitial)
})

test('several short pauses of the thread within one round trip do not lower the limit', () => {
  const { window, calls, serve, answer, block } = start()
  calls(2_000, elastic)
  serve(1)
  for (let pauses = 0; pauses < 4; pauses++) block(200)
  answer()
  expect(window.limit.requests).toBeGreaterThan(windowInitial)
})

test('the limit changes only while it is in use', () => {
  const { window, calls, call, answer, pass } = start()
  call({ timeout: 60_000 })
  for (const latencyMs of [0, 400]) {
    calls(50)
    pass(latencyMs)
    answer((_, at) => at > 0)
    expect(window.limit.requests).toBe(windowInitial)
  }
})

test('the limit recovers after the disk has become slower', () => {
  const { window, calls, serve, answerAfter, pass } = start()
  calls(5_000, { timeout: 60_000 })
  serve(1)
  pass(6_000, () => answerAfter(500))
  expect(window.limit.requests).toBeGreaterThan(windowInitial)
})

test('the first small requests are exempt, unless others are waiting', () => {
  const { window, calls, call, serve } = start({ exemptions: exemptMax })
  calls(exemptMax)
  expect(window.isEmpty).toBe(true)
  serve(1)
  expect([call({ bytes: 2_000 }).isExempt, call().isExempt]).toEqual([undefined, true])
  expect(calls(1_000).filter(isSent)).toHaveLength(windowInitial - 1)
  serve(1)
  expect(isSent(call())).toBe(false)
})

test('a transaction counts by its weight, and goes first after it has given up its place', () => {
  const { state, window, calls, serve, settle } = start()
  const [slow] = calls(100, { type: 'call', kind: 0, weight: 8 })
  expect(state.sent).toHaveLength(windowInitial / 8)
  window.leave(state.inFlight.shift())
  settle()
  state.sent = []
  window.enter(slow, true)
  serve(1)
  expect(state.sent.indexOf(slow)).toBe(0)
})

test.each(['waiting', 'sent', 'bytes', 'stalledLanes', 'stalledSent', 'stalledBytes', 'exempt'])(
  'a tick notices a wrong total of %s',
  (total) => {
    const { window } = start()
    window[total]++
    expect(() => window.tick()).toThrow('invariant broken')
  },
)

test('one pause of the nodes does not count as their usual latency', () => {
  const { state, calls, serve, answer, pass } = start()
  calls(1_000)
  serve(1)
  pass(3_000)
  while (state.inFlight.length > 0) answer()
  expect(state.shed).toHaveLength(0)
})

test.each([
  [[1_000], true],
  [[1_000, 1_000], false],
])('after round trips of %j ms in a queue, two seconds are enough for a request: %s', (trips, isEnough) => {
  const { state, call, serve, pass } = start()
  call()
  serve(1)
  for (const ms of trips) {
    call()
    pass(ms)
    serve(1)
  }
  const { place } = call()
  expect(place.lane.canFinish(place, state.now + 3_000)).toBe(isEnough)
})

test('a steady latency that fills most of the timeout still lets new requests be tried', () => {
  const { calls, call, serve, answerAfter, answer, pass } = start()
  calls(500, { timeout: 60_000 })
  serve(1)
  pass(4_000, () => answerAfter(2_000))
  calls(windowMin, { timeout: 60_000 })
  const fresh = call()
  expect(isSent(fresh)).toBe(false)
  answer((_, at) => at === 0)
  pass(1_000, () => answer())
  expect(isSent(fresh)).toBe(true)
})

test('while every round trip is long, no request is sent too late to finish', () => {
  const { state, calls, answer, pass } = start()
  const requests = calls(3_000, { timeout: 6_200 })
  answer((_, at) => at === 0)
  pass(7_000, () => answer(({ sentAt }) => sentAt <= state.now - 1_500))
  expect(state.shed.length).toBeGreaterThan(0)
  const timesLeft = requests.filter(isSent).map(({ leftMs }) => leftMs)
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
  pass(6_000, () => calls(20))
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
  ['values that fill the limit on bytes', { w: 3, bytes: MiB }, { bytes: 10_000 }],
])('unanswered writes with %s leave the window to the others', (_name, blocked, healthy) => {
  const { state, window, calls, answer, pass } = start()
  const stuck = new Set(calls(3_000, { ...blocked, timeout: 60_000 }))
  pass(1_000)
  const others = calls(2_000, healthy)
  expect(isSent(others[0])).toBe(true)
  pass(400, () => answer((request) => !stuck.has(request)))
  expect(others.every(isSent)).toBe(true)
  expect(state.inFlight.length).toBeLessThan(1_000)
  expect(window.stalledLanes).toBe(1)
})

test('requests that are stuck at a hung coordinator do not block their own lane for long', () => {
  const { state, calls, answer, pass } = start()
  const stuck = new Set(calls(windowInitial, { timeout: 60_000 }))
  const later = calls(2_000)
  pass(1_000, () => answer((request) => !stuck.has(request)))
  expect(later.every(isSent)).toBe(true)
  expect(state.shed).toHaveLength(0)
})

test('stuck requests stop counting once much later ones of their lane have been answered', () => {
  const { state, calls, answer, pass } = start()
  const stuck = new Set(calls(windowInitial, { timeout: 60_000 }))
  pass(1_100)
  calls(2_000)
  pass(100)
  answer((request) => !stuck.has(request))
  expect(state.inFlight.length).toBeGreaterThanOrEqual(2 * windowInitial)
})

test('old requests keep counting while late responses show a queue at their node', () => {
  const { calls, serve, answer, pass } = start()
  const queued = calls(150)
  serve(1)
  pass(1_100)
  const [quick] = calls(1)
  serve(1)
  answer((request) => request === quick)
  expect(queued.at(-1).place?.state).toBe('sent')
})

test('a silent lane sends no probe that cannot finish, and keeps it waiting', () => {
  const { calls, call, serve, pass } = start()
  for (const ms of [0, 1_000, 1_000]) {
    call()
    pass(ms)
    serve(1)
  }
  calls(windowInitial)
  const late = call({ timeout: 300 })
  pass(200)
  expect(late.place?.state).toBe('waiting')
})

test('no lane is stalled while all are silent, as they are with cold nodes', () => {
  const { window, calls, pass } = start()
  for (const bucket of ['a', 'b']) calls(500, { bucket })
  pass(500)
  expect(window.stalledLanes).toBe(0)
})

test('quick responses of two coordinators do not let requests pile up at a slow third one', () => {
  const { state, calls, answer, pass } = start()
  calls(6_000, elastic)
  pass(8_000, () => {
    let slowLeft = 2
    answer(({ message, sentAt }) => (message.hash % 3 === 0 ? slowLeft-- > 0 : sentAt <= state.now - 100))
  })
  expect(state.now - state.inFlight[0].sentAt).toBeLessThan(1_500)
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

test('silent nodes get few probes, however many lanes wait for them', () => {
  const { state, calls, pass } = start()
  for (let bucket = 0; bucket < 200; bucket++) calls(20, { bucket: `b${bucket}` })
  const sentAtOnce = state.sent.length
  pass(1_000)
  expect(state.sent.length - sentAtOnce).toBeLessThan(100)
})

test.each([
  ["an update's conditional put", { condition: 'unchanged' }],
  ["the replicator's merge", { change: 'merge' }],
])('%s does not wait for a burst of plain puts in its bucket', (_name, write) => {
  const { calls, call } = start()
  calls(1_000, { bytes: 2_000 })
  expect(isSent(call({ ...write, bytes: 2_000 }))).toBe(true)
})

test('a draining queue may use nearly all of a long timeout', () => {
  const { state, calls, answer, pass } = start()
  const requests = calls(116, { timeout: 60_000, bytes: 8 * MiB })
  pass(60_000, () => state.now % 500 === 0 && answer())
  expect(requests.every(isSent)).toBe(true)
})

test('a value above the limit on bytes is sent alone, and smaller ones do not starve it', () => {
  const { state, calls, call, answer } = start()
  calls(30, { bytes: MiB })
  expect(state.inFlight).toHaveLength(4)
  const huge = call({ bucket: 'files', bytes: 32 * MiB })
  expect(isSent(call())).toBe(true)
  for (let step = 0; step < 12 && !isSent(huge); step++) answer((_, at) => at === 0)
  expect(state.inFlight.filter(({ message }) => message.value.length > 1)).toEqual([huge])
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
  const hasEnded = (request) => !request?.place && !isInFlight(request)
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
    if (victim.place?.state === 'waiting') aborted.add(victim) && window.leave(victim)
    settle()
    answer(({ message }) => message.w !== 3 && message.r !== 3 && random() < 0.03)
    const bytes = state.inFlight
      .filter(({ place }) => place?.state === 'sent')
      .map(({ place }) => place.bytes)
    expect(bytes.reduce((sum, each) => sum + each, 0)).toBeLessThanOrEqual(8 * MiB)
  })
  while (state.inFlight.length > 0) answer()
  expect(window.waiting).toBe(0)
  expect(state.shed.length).toBeGreaterThan(0)
  expect(new Set([...state.sent, ...state.shed, ...aborted]).size).toBe(requests.length)
  expect(state.sent.length + state.shed.length + aborted.size).toBe(requests.length)
  const lastPutSent = new Map()
  for (const request of state.sent) {
    const { type, hash } = request.message
    const order = requests.indexOf(request)
    expect(order).toBeGreaterThan(lastPutSent.get(hash) ?? -1)
    if (type === 'put') lastPutSent.set(hash, order)
  }
})
