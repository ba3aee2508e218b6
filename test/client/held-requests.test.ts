// The open requests of a thread: while the process with the nodes has ended and another has not begun, and at their limit.

import { expect, test } from 'vitest'
import { limits } from '../../src/base/limits.js'
import { Meter } from '../../src/client/requests/meter.js'
import { Requests } from '../../src/client/requests/requests.js'
import type { Envelope } from '../../src/core/protocol/envelope.js'
import { Counters, createCounters } from '../../src/runtime/shared/counters.js'

function open(thread: number) {
  const sent: Envelope[] = []
  const path = {
    deliver: (envelope: Envelope) => void sent.push(envelope),
    gateway: () => thread,
    ended: () => {},
  }
  const requests = new Requests(thread, new Meter(new Counters(createCounters()), thread), path)
  return { requests, sent }
}

const get = (key: string) => ({
  type: 'get',
  key: `b\0${key}`,
  hash: 1,
  conflicts: 'siblings',
  n: 3,
  r: 2,
  pr: 0,
})
const put = (key: string) => ({ ...get(key), type: 'put', change: 'value' })
const send = ({ requests }: ReturnType<typeof open>, message: object, timeoutMs = 5_000) =>
  requests.send(message as never, timeoutMs, undefined).then(
    () => 'answered',
    ({ code }) => code,
  )
const keysOf = (sent: readonly Envelope[]) => sent.map(({ message }) => (message as { key?: string }).key)

test('a write that was sent may have happened; everything else goes to the next nodes, in order', async () => {
  const [last, next] = [open(70), open(71)]
  const written = send(last, put('sent'))
  const read = send(last, get('read'))
  last.requests.hold()
  const waiting = [send(last, put('first')), send(last, get('second'))]
  expect(keysOf(last.sent)).toEqual(['b\0sent', 'b\0read'])
  expect(last.requests.unanswered).toBe(2)
  last.requests.abandonSent()
  expect(await written).toBe('coordinator-lost')
  last.requests.moveTo(next.requests, (message) => message)
  expect(keysOf(next.sent)).toEqual(['b\0first', 'b\0second', 'b\0read'])
  // A listing or a batch that has begun before goes on.
  waiting.push(send(last, get('late')))
  expect(keysOf(next.sent)).toHaveLength(4)
  for (const { from, to, request } of next.sent) {
    expect([from.node, to.node]).toEqual([71, 71])
    next.requests.receive({ to: from, from: to, request, deadline: 0, message: { type: 'pong' } as never })
  }
  expect(await Promise.all([read, ...waiting])).toEqual(Array(4).fill('answered'))
})

test('when no nodes come in time, a request that was never sent is refused', async () => {
  const last = open(70)
  last.requests.hold()
  expect(await send(last, put('k'), 1)).toBe('expired')
})

test('the end of the cluster ends what waits, as refused', async () => {
  const last = open(70)
  last.requests.hold()
  const waiting = send(last, put('k'))
  last.requests.close()
  expect(await waiting).toBe('closed')
})

test('one request too many is refused, and the error says how to write many', async () => {
  const last = open(70)
  const waiting = Array.from({ length: limits.requestsInFlightMax }, () => send(last, put('k')))
  const refused = last.requests.send(put('k') as never, 5_000, undefined)
  await expect(refused).rejects.toMatchObject({
    code: 'overloaded',
    message: expect.stringContaining('or use putMany'),
  })
  last.requests.close()
  expect(new Set(await Promise.all(waiting))).toEqual(new Set(['coordinator-lost']))
})
