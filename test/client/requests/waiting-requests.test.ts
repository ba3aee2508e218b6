// Tests the requests that wait for room in the send window. They have had no effect, and whatever ends them
// must say so.

import { expect, onTestFinished, test } from 'vitest'
import { Meter } from '../../../dist/client/requests/meter.js'
import { sendForAll } from '../../../dist/client/requests/queued-write.js'
import { Requests } from '../../../dist/client/requests/requests.js'
import { exemptMax } from '../../../dist/client/requests/window/send-window.js'
import { windowInitial } from '../../../dist/client/requests/window/window-limit.js'
import { Counters, createCounters } from '../../../dist/runtime/shared/counters.js'
import { now } from '../../../dist/runtime/threads/clock.js'

const thread = 70
const capacity = exemptMax + windowInitial
let lastHash = 0

function put(key) {
  const needs = { n: 3, w: 2, dw: 1, pw: 0, condition: 'none' }
  return {
    type: 'put',
    change: 'value',
    key: `b\0${key}`,
    hash: ++lastHash,
    value: Buffer.alloc(1),
    ...needs,
  }
}

function open() {
  const sent = []
  const route = { gateway: thread, startCount: 1 }
  const path = {
    deliver: (envelope) => void sent.push(envelope),
    gateway: () => route.gateway,
    startCountOf: () => route.startCount,
    ended: () => {},
    passLock: () => new Promise(() => {}),
  }
  const counters = new Counters(createCounters())
  const requests = new Requests(thread, new Meter(counters, thread), path)
  onTestFinished(() => requests.close())
  const write = (key, { timeout = 60_000, signal } = {}) =>
    requests.sendWrite(put(key), timeout, signal, { onResponse: () => 'stored' }).catch((error) => error)
  const respond = async (envelopes, message = { type: 'put-answered' }) => {
    for (const { from, to, request } of envelopes)
      requests.receive({ to: from, from: to, request, deadline: 0, message })
    await new Promise(setImmediate)
  }
  const fill = () => {
    for (let at = 0; at < capacity; at++) void write(`filler-${at}`)
    return sent.splice(0)
  }
  const keys = () => sent.map(({ message }) => message.key.slice(2))
  return { requests, sent, route, counters, write, respond, fill, keys }
}

test('an aborted write is refused, and is never sent', async () => {
  const { write, fill, respond, keys } = open()
  const fillers = fill()
  const controller = new AbortController()
  const aborted = write('aborted', { signal: controller.signal })
  void write('kept')
  controller.abort()
  expect(await aborted).toMatchObject({ code: 'aborted', outcome: 'refused' })
  await respond(fillers)
  expect(keys()).toEqual(['kept'])
})

test('a write that runs out of time is shed and counted, and its remedy names putMany and timeout', async () => {
  const { write, fill, keys, counters } = open()
  fill()
  const late = write('late', { timeout: 50 })
  expect(counters.total('requestsWaiting')).toBe(1)
  const { stackTraceLimit } = Error
  expect(await late).toMatchObject({
    code: 'overloaded',
    outcome: 'refused',
    message: expect.stringMatching(/^put "late" in b: .*\(no effect\)$/),
    remedy: expect.stringMatching(/putMany.*timeout/),
  })
  expect(Error.stackTraceLimit).toBe(stackTraceLimit)
  expect([counters.total('requestsWaiting'), counters.total('requestsShed'), keys()]).toEqual([0, 1, []])
})

test("the counters show the window's limit and its stalled lanes", async () => {
  const { requests, fill, respond, sent, counters } = open()
  const fillers = fill()
  await new Promise((resolve) => setTimeout(resolve, 120))
  void requests.sendWrite({ ...put('other'), w: 1 }, 60_000, undefined, { onResponse: () => {} })
  await respond(sent)
  await expect.poll(() => counters.total('stalledLanes')).toBe(1)
  expect(counters.total('windowLimit')).toBe(windowInitial + 1)
  await respond(fillers)
  await expect.poll(() => counters.total('stalledLanes')).toBe(0)
})

test('waiting writes move to the next holder in call order', async () => {
  const [last, next] = [open(), open()]
  last.fill()
  const written = [last.write('first'), last.write('second')]
  last.requests.hold()
  written.push(last.write('third'))
  expect(last.requests.outstanding).toBe(capacity)
  last.requests.abandonSent()
  last.requests.moveTo(next.requests, (message) => message)
  expect([last.keys(), next.keys()]).toEqual([[], ['first', 'second', 'third']])
  await next.respond(next.sent)
  expect(await Promise.all(written)).toEqual(['stored', 'stored', 'stored'])
})

test('closing refuses a waiting write, but a graceful shutdown sends it first', async () => {
  const [closed, draining] = [open(), open()]
  closed.fill()
  const refused = closed.write('refused')
  closed.requests.close()
  expect(await refused).toMatchObject({ code: 'closed', outcome: 'refused' })
  const fillers = draining.fill()
  void draining.write('sent')
  draining.requests.refuseNew()
  await draining.respond(fillers)
  expect([closed.keys(), draining.keys(), draining.requests.isBusy]).toEqual([[], ['sent'], true])
})

test("a waiting write survives the loss of its gateway's node, and goes to another one", async () => {
  const { requests, route, sent, write, fill, respond } = open()
  route.gateway = 1
  fill()
  const written = write('moved')
  route.gateway = 2
  requests.nodeLost(1, 1)
  await expect.poll(() => sent.map(({ to }) => to.node)).toEqual([2])
  await respond(sent)
  expect(await written).toBe('stored')
})

test('the exit of a node fails its own writes, but not those that its next incarnation will run', async () => {
  const { requests, route, sent, write, respond } = open()
  route.gateway = 1
  const lost = write('lost')
  route.startCount = 2
  const kept = write('kept')
  requests.nodeLost(1, 1)
  await respond(sent)
  expect([(await lost).code, await kept]).toEqual(['coordinator-lost', 'stored'])
})

test('writes that wait for a locked key leave the window', async () => {
  const { fill, respond } = open()
  await respond(fill(), { type: 'put-failed', code: 'condition-failed', details: { locked: true } })
  expect(fill()).toHaveLength(capacity)
})

test('locks, transactions and the replicator pass a full window', () => {
  const { requests, fill, keys } = open()
  fill()
  requests.sendRaw(put('unlock'), now() + 60_000).catch(() => {})
  requests.background.sendFor(put('merge'), 60_000, undefined, () => {}).catch(() => {})
  expect(keys()).toEqual(['unlock', 'merge'])
})

test('a combined write is not sent if one of its calls has given up while it waited', async () => {
  const { requests, fill, respond, keys } = open()
  const fillers = fill()
  let isLive = true
  const caller = (isLiveAt) => ({
    requests,
    deadline: requests.deadlineOf({}, { timeoutMs: 60_000 }),
    sentUntil: 0,
    isLiveAt,
  })
  const calls = [caller(() => true), caller(() => isLive)]
  const outcome = sendForAll(calls, put('combined'))
  isLive = false
  await respond(fillers)
  expect([await outcome, keys(), calls.map(({ sentUntil }) => sentUntil)]).toEqual([undefined, [], [0, 0]])
})
