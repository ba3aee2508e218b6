// Tests a thread's pending requests between the exit of one holder process and the start of the next, and at
// the in-flight limit.

import { expect, test } from 'vitest'
import { limits } from '../../dist/base/limits.js'
import { Meter } from '../../dist/client/requests/meter.js'
import { Requests } from '../../dist/client/requests/requests.js'
import type { Envelope } from '../../dist/core/protocol/envelope.js'
import { Counters, createCounters } from '../../dist/runtime/shared/counters.js'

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
const put = (key: string) => ({ ...get(key), type: 'put', change: 'value', value: Buffer.alloc(1) })
const send = ({ requests }: ReturnType<typeof open>, message: object, timeoutMs = 5_000) =>
  requests.send(message as never, timeoutMs, undefined).then(
    () => 'answered',
    ({ code }) => code,
  )
const keysOf = (sent: readonly Envelope[]) => sent.map(({ message }) => (message as { key?: string }).key)

test('a write that was sent is indeterminate, and all other requests go to the new nodes in order', async () => {
  const [last, next] = [open(70), open(71)]
  const written = send(last, put('sent'))
  const read = send(last, get('read'))
  last.requests.hold()
  const waiting = [send(last, put('first')), send(last, get('second'))]
  expect(keysOf(last.sent)).toEqual(['b\0sent', 'b\0read'])
  expect(last.requests.outstanding).toBe(2)
  last.requests.abandonSent()
  expect(await written).toBe('coordinator-lost')
  last.requests.moveTo(next.requests, (message) => message)
  expect(keysOf(next.sent)).toEqual(['b\0first', 'b\0second', 'b\0read'])
  // A listing or batch that started earlier continues with the new nodes.
  waiting.push(send(last, get('late')))
  expect(keysOf(next.sent)).toHaveLength(4)
  for (const { from, to, request } of next.sent) {
    expect([from.node, to.node]).toEqual([71, 71])
    next.requests.receive({ to: from, from: to, request, deadline: 0, message: { type: 'pong' } as never })
  }
  expect(await Promise.all([read, ...waiting])).toEqual(Array(4).fill('answered'))
})

test('an unsent request is refused if no nodes become available in time', async () => {
  const last = open(70)
  last.requests.hold()
  expect(await send(last, put('k'), 1)).toBe('expired')
})

test('closing the cluster refuses the held requests', async () => {
  const last = open(70)
  last.requests.hold()
  const waiting = send(last, put('k'))
  last.requests.close()
  expect(await waiting).toBe('closed')
})

test('a request beyond the in-flight limit is refused, and the error suggests putMany', async () => {
  const last = open(70)
  const waiting = Array.from({ length: limits.requestsInFlightMax }, () => send(last, put('k')))
  const refused = last.requests.send(put('k') as never, 5_000, undefined)
  await expect(refused).rejects.toMatchObject({
    code: 'overloaded',
    message: expect.stringContaining('or use putMany'),
  })
  last.requests.close()
  const codes = await Promise.all(waiting)
  expect(new Set(codes.slice(0, last.sent.length))).toEqual(new Set(['coordinator-lost']))
  expect(new Set(codes.slice(last.sent.length))).toEqual(new Set(['closed']))
})

test('only the late writes that block another write, or that a transaction can repeat, are hurried', async () => {
  const { requests, sent } = open(70)
  const write = (key: string) => {
    const message = { ...put(key), exact: true }
    const queue = requests.writes.create(message.key, message.hash).occupy({})
    requests.sendWrite(message, 60_000, undefined, { onResponse() {} }, queue).catch(() => {})
    return queue
  }
  write('alone')
  const [passed, timedOut] = [write('before a write that has timed out'), { isSettled: true }]
  passed.add(timedOut)
  passed.remove(timedOut)
  write('before a waiting write').add({ isSettled: false })
  requests.sendRaw({ ...put('in a transaction'), exact: true }, sent[0].deadline).catch(() => {})
  await expect
    .poll(() => new Set(sent.at(-1)?.message.requests))
    .toEqual(new Set([sent[2].request, sent[3].request]))
  requests.close()
})
