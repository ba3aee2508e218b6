// Tests that the default timeout excuses a pause or a burst wherever a call can wait: in the gateway's inbox,
// behind its key, and during a shutdown.

import { expect, onTestFinished, test } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import { QueuedPut, sendPut } from '../../../dist/client/bucket/queued-put.js'
import { finishCalls } from '../../../dist/client/requests/finish-calls.js'
import { Meter } from '../../../dist/client/requests/meter.js'
import { PausedReads } from '../../../dist/client/requests/paused-reads.js'
import { sendForAll } from '../../../dist/client/requests/queued-write.js'
import { Requests } from '../../../dist/client/requests/requests.js'
import { ShedRequests } from '../../../dist/client/requests/shed-requests.js'
import { KeyQueue } from '../../../dist/client/requests/write-queue.js'
import { Counters, createCounters } from '../../../dist/runtime/shared/counters.js'
import { now } from '../../../dist/runtime/threads/clock.js'

const timeoutMs = 400
const expired = { type: 'put-failed', code: 'expired', details: {} }
const block = (ms: number) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms))

function open(onPublished = (_envelope) => {}) {
  const sent = []
  const path = { deliver: (envelope) => sent.push(envelope), gateway: () => 70, ended: () => {} }
  const meter = new Meter(new Counters(createCounters()), 70)
  const requests = new Requests(70, meter, path, { started: onPublished, ended: () => {} })
  onTestFinished(() => requests.close())
  const [pausedReads, longWaits] = [new PausedReads(), { report() {} }]
  const core = { current: { requests, pausedReads, longWaits, timeoutMs, isTimeoutElastic: true } }
  const put = (hash: number, waits = {}) => {
    const write = { type: 'put', change: 'value', condition: 'none', conflicts: 'siblings', value: [] }
    const message = { ...write, key: `b\0${hash}`, hash }
    return sendPut(core, message, waits, { onResponse: () => 'stored' }, true).catch((error) => error)
  }
  const respond = (message: object = { type: 'put-answered' }) => {
    for (const { from, to, request } of sent.splice(0))
      requests.receive({ to: from, from: to, request, message })
  }
  return { core, requests, sent, put, respond }
}

test('a pause renews an unsent write with the default timeout, and is blamed for the failure of others', async () => {
  const published = []
  const inbox = open(({ deadline }) => published.push(deadline))
  const [refused, fixed] = [open(), open()]
  const closing = open(() => closing.sent.length > 0 && closing.requests.hold())
  for (const each of [inbox, closing]) void each.put(1)
  const resent = refused.put(1)
  const failed = [fixed.put(1, { timeout: timeoutMs }), fixed.put(1, { timeout: timeoutMs })]
  block(timeoutMs + 10)
  const at = now()

  const { deadline } = inbox.requests.afterPause(inbox.sent[0], at)
  expect(deadline).toBeGreaterThan(at + timeoutMs / 2)
  expect(published.at(-1)).toBe(deadline)

  expect(closing.requests.afterPause(closing.sent[0], at)).toBeUndefined()
  expect([closing.requests.inFlight, closing.requests.outstanding]).toEqual([1, 0])

  refused.respond(expired)
  refused.respond()
  expect(await resent).toBe('stored')

  expect(fixed.requests.afterPause(fixed.sent[0], at)).toBe(fixed.sent[0])
  fixed.respond(expired)
  for (const { code, message, remedy } of await Promise.all(failed))
    expect(`${code}: ${message}; ${remedy}`).toMatch(
      /^expired: .*thread was blocked for \d+ ms.*; await your/,
    )
})

test('a write that may have taken effect is never sent again after a pause', async () => {
  const { put, respond, sent } = open()
  const written = put(1)
  block(220)
  respond({ ...expired, code: 'deadline' })
  expect([(await written).outcome, sent]).toEqual(['indeterminate', []])
})

test('writes behind their key outlast the default timeout while it drains, and a shutdown waits', async () => {
  const [draining, hung] = [open(), open()]
  const written = Array.from({ length: 30 }, () => draining.put(1))
  const fixed = draining.put(1, { timeout: timeoutMs })
  void hung.put(1, { timeout: 60_000 })
  const stuck = hung.put(1)
  const areBusyAfterShutdown = [draining, hung].map(({ requests }) =>
    finishCalls(requests.writes, () => !requests.isBusy, timeoutMs).then(() => requests.isBusy),
  )
  for (; draining.requests.isBusy; await sleep(20)) draining.respond()
  expect(new Set(await Promise.all(written))).toEqual(new Set(['stored']))
  expect([(await fixed).code, (await stuck).code]).toEqual(['expired', 'expired'])
  expect(await Promise.all(areBusyAfterShutdown)).toEqual([false, true])
})

test('a sent call keeps its deadline when an overload begins, but a shorter timeout still ends it', async () => {
  const { core, requests, respond } = open()
  const put = { type: 'put', change: 'value', condition: 'none', key: 'b\0k', hash: 1, value: [] }
  const [elastic, fixed] = [new QueuedPut(core, put, {}), new QueuedPut(core, put, { timeout: timeoutMs })]
  const [stored, failed] = [elastic, fixed].map((call) => call.begin().catch(({ code }) => code))
  elastic.deadline.startWaiting(put.key, now())
  elastic.deadline.advance(now() + 60_000)
  void sendForAll([elastic, fixed], put).then(() => elastic.resolve('stored'))
  elastic.deadline.backlog.noteRefusal(now())
  expect(await failed).toBe('deadline')
  await sleep(20)
  respond()
  expect([await stored, requests.isBusy]).toEqual(['stored', false])
})

test.each([
  [60_000, 10_000, 20_000],
  [10_000, 60_000, 20_000],
  [10_000, 20_000, 60_000],
])('a merged write has the latest deadline of its calls: timeouts %i, %i and %i', async (...timeouts) => {
  const { core, sent, respond } = open()
  const put = { type: 'put', change: 'value', condition: 'none', key: 'b\0k', hash: 1, value: [] }
  const calls = timeouts.map((timeout) => new QueuedPut(core, put, { timeout }))
  const written = sendForAll(calls, put)
  const deadlines = sent.map(({ deadline }) => deadline)
  respond()
  await written
  expect(deadlines).toEqual([calls[timeouts.indexOf(60_000)].deadline.begunAt + 60_000])
})

test('shed requests are rejected in parts, which keep up with a flood', async () => {
  const shed = new ShedRequests()
  for (let turn = 0; turn < 20; turn++) {
    for (let count = 0; count < 3_000; count++) shed.add({ rejectAsShed() {} }, true)
    await new Promise(setImmediate)
    expect(shed.size).toBeGreaterThan(0)
  }
  expect(shed.size).toBeLessThan(10_000)
})

test('one attempt to send a merged write fails all of its late calls', async () => {
  const checked = new Set()
  const calls = Array.from({ length: 100 }, (_, at) => ({ isLiveAt: () => !checked.add(at) }))
  expect([await sendForAll(calls, {}), checked.size]).toEqual([undefined, 100])
})

test('writes that are put back keep their order, and a settled one leaves at once', () => {
  const queue = new KeyQueue(undefined, 'b\0k', 1)
  const writes = Array.from({ length: 10 }, (_, id) => ({ id, isReady: true, isSettled: false }))
  for (const write of writes) queue.add(write)
  const take = (count: number, group = []) => {
    queue.takeWhile(group, () => group.length < count)
    return group
  }
  for (const count of [5, 2, 7]) queue.putBack(take(count))
  writes[1].isSettled = true
  queue.remove(writes[1])
  queue.putBack([writes[1]])
  expect(queue.waiting.size).toBe(9)
  expect(take(10).map(({ id }) => id)).toEqual([0, 2, 3, 4, 5, 6, 7, 8, 9])
})

test("a key's queue that has taken its share of the open requests leaves the rest to other keys", async () => {
  const { put, sent } = open()
  const waits = { timeout: 60_000 }
  for (let count = 0; count < 0.875 * limits.requestsInFlightMax; count++) void put(1, waits)
  expect(await put(1, waits)).toMatchObject({
    code: 'overloaded',
    message: expect.stringContaining('other keys'),
  })
  void put(2, waits)
  expect(sent.map(({ message }) => message.hash)).toEqual([1, 2])
})
