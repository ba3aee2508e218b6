// Drives a send window in virtual time. The test plays the nodes.

import { CallDeadline, Deadlines } from '../../../dist/client/requests/window/deadline.js'
import { PauseClock } from '../../../dist/client/requests/window/pause-clock.js'
import { exemptMax, SendWindow } from '../../../dist/client/requests/window/send-window.js'

export const isSent = ({ sentAt }) => sentAt !== undefined
export const get = { type: 'get', r: 2, pr: 0, w: undefined }
/** The options of a call for which the application has passed no timeout. */
export const elastic = { isElastic: true }

function createWindow() {
  const deferred = []
  const state = { now: 10_000, sent: [], shed: [], inFlight: [] }
  const deadlines = new Deadlines(() => state.now, new PauseClock())
  const window = new SendWindow(deadlines.pauses, {
    now: () => state.now,
    ring: () => undefined,
    defer: (run) => deferred.push(run),
    send: (request) => {
      request.sentAt = state.now
      request.leftMs = request.deadline.endsAt(state.now) - state.now
      state.sent.push(request)
      state.inFlight.push(request)
    },
    shed: (request) => {
      request.shedAfterMs = state.now - request.begunAt
      request.deadline.end(false)
      state.shed.push(request)
    },
    waiting: () => {},
  })
  const tick = () => {
    deadlines.pauses.tick(state.now)
    window.tick()
  }
  return { deferred, state, deadlines, window, tick }
}

/** `exemptions` are the exempt places that stay free. Requests that never end take the others. */
export function start({ exemptions = 0 } = {}) {
  const { deferred, state, deadlines, window, tick } = createWindow()
  let lastHash = 0
  const call = ({
    bucket = 'b',
    hash = ++lastHash,
    bytes = 1,
    timeout = 5_000,
    isElastic = false,
    ...rest
  } = {}) => {
    const [key, value] = [`${bucket}\0`, { length: bytes }]
    const message = {
      type: 'put',
      change: 'value',
      condition: 'none',
      n: 3,
      w: 2,
      dw: 1,
      pw: 0,
      key,
      hash,
      value,
      ...rest,
    }
    const request = {
      message,
      deadline: new CallDeadline(deadlines, timeout, isElastic ? 'elastic' : 'fixed'),
      begunAt: state.now,
    }
    window.enter(request)
    return request
  }
  const calls = (count, options) => Array.from({ length: count }, () => call(options))
  const settle = () => {
    while (deferred.length > 0) deferred.shift()()
  }
  /** Answers the requests in flight that `isAnswered` selects. */
  const answer = (isAnswered = () => true, isSuccess = true) => {
    const answered = new Set(state.inFlight.filter(isAnswered))
    state.inFlight = state.inFlight.filter((request) => !answered.has(request))
    for (const request of answered) {
      window.answered(request, isSuccess)
      window.leave(request)
      request.deadline.end(isSuccess)
    }
    settle()
  }
  /** Answers the oldest requests. In each step of `pass`, 1 amounts to 100 requests a second. */
  const serve = (count) => answer((_, at) => at < count)
  /** Answers the requests that have been in flight for this long. */
  const answerAfter = (ms) => answer(({ sentAt }) => sentAt <= state.now - ms)
  /** Advances the time in steps of 10 ms, with the window's ticks. */
  const pass = (ms, eachStep = () => {}) => {
    for (const end = state.now + ms; state.now < end;) {
      state.now += 10
      eachStep()
      if (state.now % 100 !== 0) continue
      tick()
      settle()
    }
  }
  /** Advances the time while the thread is blocked. */
  const block = (ms) => {
    state.now += ms
    tick()
  }
  tick()
  calls(exemptMax - exemptions)
  state.sent = []
  state.inFlight = []
  return { state, window, deadlines, call, calls, answer, answerAfter, serve, pass, block, settle }
}
