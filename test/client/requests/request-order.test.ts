// Tests how one thread's requests end, and in which order its writes and deferred requests are sent.

import { describe, expect, onTestFinished, test } from 'vitest'
import { bucketPrefix } from '../../../dist/base/internal-key.js'
import { sendPut } from '../../../dist/client/bucket/queued-put.js'
import type { ReadinessGate } from '../../../dist/client/requests/deferred-requests.js'
import { Meter } from '../../../dist/client/requests/meter.js'
import { PausedReads } from '../../../dist/client/requests/paused-reads.js'
import { Requests } from '../../../dist/client/requests/requests.js'
import type { Envelope } from '../../../dist/core/protocol/envelope.js'
import { Counters, createCounters } from '../../../dist/runtime/shared/counters.js'
import { nextTurn } from '../catalog/helpers.js'

interface Waits {
  readonly timeout?: number
  readonly signal?: AbortSignal
}

const soon = { interval: 2, timeout: 10_000 }
const outcomeOf = (call: Promise<unknown>) =>
  call.then(
    () => 'ok',
    ({ code }) => code,
  )

function blockFor(ms: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms)
}

function open(gate?: ReadinessGate) {
  const sent: Envelope[] = []
  const deliver = (envelope: Envelope) => void (envelope.message.type !== 'hurry' && sent.push(envelope))
  const path = { deliver, gateway: () => 70, ended: () => {}, gate }
  const requests = new Requests(70, new Meter(new Counters(createCounters()), 70), path as never)
  onTestFinished(() => requests.close())
  const pausedReads = new PausedReads()
  const core = { current: { requests, pausedReads, longWaits: { report() {} }, timeoutMs: 60_000 } } as never
  const write = {
    type: 'put',
    hash: 1,
    change: 'value',
    condition: 'none',
    conflicts: 'siblings',
    expires: 0,
  }
  /** Puts are not merged unless `fields` makes them last-write-wins. */
  const put = (key: string, value: string, waits: Waits = {}, fields = {}) => {
    const message = { ...write, key, value: Buffer.from(value), ...fields }
    return outcomeOf(sendPut(core, message as never, waits, { onResponse: () => {} }, true))
  }
  const get = (key: string, { timeout = 60_000, signal }: Waits = {}) =>
    outcomeOf(requests.send({ type: 'get', key, hash: 1, value: key } as never, timeout, signal))
  const respond = async (at: number) => {
    const { from, to, request } = sent[at]
    const type = sent[at].message.type === 'put' ? 'put-answered' : 'get-answered'
    const message = { type, context: { clock: [], stamp: 1 } } as never
    requests.receive({ to: from, from: to, request, deadline: 0, message })
    await nextTurn()
  }
  const values = () => sent.map(({ message }) => String((message as { value: unknown }).value))
  return { requests, pausedReads, put, get, respond, values }
}

describe('a request', () => {
  test('ends with its response, after which a second response and an abort change nothing', async () => {
    const { requests, get, respond } = open()
    const controller = new AbortController()
    const read = get('b\0k', { signal: controller.signal })
    await respond(0)
    expect(requests.inFlight).toBe(0)
    await respond(0)
    controller.abort()
    expect([await read, requests.inFlight, requests.isBusy]).toEqual(['ok', 0, false])
  })

  test('ends when it is aborted, or shortly after its deadline', async () => {
    const { requests, get } = open()
    const controller = new AbortController()
    const reads = [get('b\0k', { signal: controller.signal }), get('b\0k', { timeout: 1 })]
    controller.abort()
    expect([...(await Promise.all(reads)), requests.inFlight]).toEqual(['aborted', 'deadline', 0])
  })
})

describe('the writes to one key', () => {
  test('are in flight one at a time and in call order, while other keys with the same hash go ahead', async () => {
    const { put, respond, values } = open()
    const writes = [put('b\0k', '1'), put('b\0k', '2'), put('b\0other', 'x'), put('b\0k', '3')]
    await respond(1)
    expect(values()).toEqual(['1', 'x'])
    await respond(0)
    writes.push(put('b\0k', '4'))
    await nextTurn()
    expect(values()).toEqual(['1', 'x', '2'])
    for (const at of [2, 3, 4]) await respond(at)
    expect(values()).toEqual(['1', 'x', '2', '3', '4'])
    expect(new Set(await Promise.all(writes))).toEqual(new Set(['ok']))
  })

  test('keep their order across a clear of the bucket', async () => {
    const { put, respond, values } = open()
    void put(`${bucketPrefix('b')}k`, '1')
    void put(`${bucketPrefix('b', 1)}k`, '2')
    expect(values()).toEqual(['1'])
    await respond(0)
    expect(values()).toEqual(['1', '2'])
  })

  test('wait for a write that was aborted in flight', async () => {
    const { put, respond, values } = open()
    const controller = new AbortController()
    const first = put('b\0k', '1', { signal: controller.signal })
    void put('b\0k', '2')
    controller.abort()
    await nextTurn()
    expect([await first, values()]).toEqual(['aborted-in-flight', ['1']])
    await respond(0)
    expect(values()).toEqual(['1', '2'])
  })
})

describe('a waiting write', () => {
  const mergeable = { conflicts: 'last-write-wins' }

  test('that is aborted or times out is refused, and is never sent', async () => {
    const { put, respond, values } = open()
    const controller = new AbortController()
    void put('b\0k', '1')
    const refused = [put('b\0k', '2', { signal: controller.signal }), put('b\0k', '3', { timeout: 1 })]
    void put('b\0k', '4')
    controller.abort()
    expect(await Promise.all(refused)).toEqual(['aborted', 'expired'])
    await respond(0)
    expect(values()).toEqual(['1', '4'])
  })

  test.each([{}, mergeable])(
    'is not sent after its deadline, even if its timer is late (%o)',
    async (fields) => {
      const { put, respond, values } = open()
      void put('b\0k', '1', {}, fields)
      void put('b\0k', '2', fields === mergeable ? {} : { timeout: 1 }, fields)
      const late = put('b\0k', 'late', { timeout: 1 }, fields)
      blockFor(3)
      await respond(0)
      expect([await late, values()]).toEqual(['expired', fields === mergeable ? ['1', '2'] : ['1']])
    },
  )

  test('is indeterminate if it is aborted after it was sent together with others', async () => {
    const { put, respond, values } = open()
    const controller = new AbortController()
    void put('b\0k', '1', {}, mergeable)
    const merged = put('b\0k', '2', { signal: controller.signal }, mergeable)
    void put('b\0k', '3', {}, mergeable)
    await respond(0)
    controller.abort()
    expect([await merged, values()]).toEqual(['aborted-in-flight', ['1', '3']])
  })
})

test('a write first finishes the paused reads, which then do not run again', async () => {
  const { pausedReads, put, values } = open()
  const seen: unknown[] = []
  const read = pausedReads.pause((mayPause) => void seen.push([mayPause, values()]))
  void put('b\0k', '1')
  expect(seen).toEqual([[false, []]])
  await read
  await nextTurn()
  expect(seen).toHaveLength(1)
})

describe('the requests of a bucket that is catching up with its home', () => {
  function openCatchingUp() {
    const state = { isCatchingUp: true }
    const gate = {
      bucketOf: (message: object) => (message as { key: string }).key.split('\0')[0],
      isCatchingUp: (bucket: string) => bucket === 'b' && state.isCatchingUp,
      refusalOf: () => undefined,
      progress: () => 'downloading',
    }
    return { ...open(gate), state }
  }

  test('are sent in call order, even if the bucket becomes ready between two calls', async () => {
    const { state, get, values } = openCatchingUp()
    for (const key of ['b\0first', 'other\0k', 'b\0second']) void get(key)
    state.isCatchingUp = false
    void get('b\0third')
    expect(values()).toEqual(['other\0k'])
    await expect.poll(values, soon).toEqual(['other\0k', 'b\0first', 'b\0second', 'b\0third'])
  })

  test('are not sent after their deadline', async () => {
    const { state, put, values } = openCatchingUp()
    const late = put('b\0k', '1', { timeout: 1 })
    state.isCatchingUp = false
    expect([await late, values()]).toEqual(['home-not-ready', []])
  })
})
