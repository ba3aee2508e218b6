// Tests how a socket client's cache calls are batched, ordered and encoded.

import { setImmediate } from 'node:timers/promises'
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import { declined, noBytes } from '../../../dist/runtime/relay/call-codec.js'
import { CallServer, RelayedCalls } from '../../../dist/runtime/relay/relayed-calls.js'
import { RelayedLeases } from '../../../dist/runtime/relay/relayed-leases.js'

const lease = { at: 1_230, turn: 7, isOwn: true }
const read = (text: string) => ({ type: 'read', cache: 'pages', text, isOutcome: false, terms: undefined })

/** Connects both sides. `deliver` hands the holder the oldest message that the client has posted. */
function connect(run = () => ({ type: 'no' })) {
  const [posted, seen, released] = [[], [], []]
  const leases = new RelayedLeases(
    async () => undefined,
    (each) => released.push(each),
  )
  const client = new RelayedCalls(leases, (message) =>
    posted.push({ ...message, bytes: message.bytes && Buffer.from(message.bytes) }),
  )
  const server = new CallServer({
    run: (call) => seen.push(call) && run(call),
    post: (bytes) => client.receive(Buffer.from(bytes)),
    leased() {},
  })
  const deliver = async () => {
    await Promise.resolve()
    const { type, bytes } = posted.shift()
    if (type === 'relay-calls') server.receive(bytes)
    else seen.push({ type })
  }
  return { client, leases, posted, seen, released, deliver }
}

test('every kind of call and result arrives unchanged', async () => {
  const [text, entry] = ['k\0\xe9y', Buffer.from('entry')]
  const terms = { key: { low: 2 ** 32 - 1, high: 5 }, msMax: 1.5, stallMs: 2, refreshStallMs: 3, wall: 4e12 }
  const deadline = { endsAt: 9.25, timeoutMs: 5_000, isElastic: true }
  const calls = [
    { ...read(text), terms },
    { ...read(text), isOutcome: true },
    { type: 'store', cache: 'a', text, entry, lease, isOutcome: false, releases: true, removesOutcome: true },
    { type: 'change', cache: 'b', text, entry, deadline, scopeSlots: [3], renumbers: true, isRare: false },
    {
      type: 'change',
      cache: 'b',
      text,
      entry: noBytes,
      deadline,
      scopeSlots: [3, 70_000],
      renumbers: false,
      isRare: true,
    },
  ]
  const results = [
    { type: 'found', entry, lease },
    declined,
    { type: 'yes' },
    { type: 'failed', failure: entry },
    { type: 'no' },
  ]
  const { client, leases, seen, released, deliver } = connect(() => results[seen.length - 1])
  const sent = Promise.all(calls.map((call) => client.send(call)))
  await deliver()
  expect([seen, await sent]).toEqual([calls, results])
  // The store has released the lease that the read took.
  leases.release(lease)
  expect(released).toEqual([])
})

test('a burst leaves a few batches at a time, which a read passes and an invalidation does not', async () => {
  const { client, posted, seen, deliver } = connect()
  const deadline = { endsAt: 0, timeoutMs: 1, isElastic: false }
  const remove = (text: string) =>
    client.send({ ...read(text), type: 'change', entry: noBytes, deadline, scopeSlots: [] })
  const count = 10 * limits.turnMessagesMax
  for (let at = 0; at < count; at++) void remove(`${at}`)
  await Promise.resolve()
  expect(posted).toHaveLength(4)
  client.postInOrder({ type: 'relay-invalidate' })
  void remove('last')
  void client.send(read('read'))
  while (client.isAwaiting) await deliver()
  const order = seen.map(({ text, type }) => text ?? type)
  expect(order.indexOf('read')).toBe(4 * limits.turnMessagesMax)
  expect(order.slice(count)).toEqual([`${count - 1}`, 'relay-invalidate', 'last'])
})

test('a call has moved up only if a batch has left without it', async () => {
  const { client, deliver } = connect()
  const send = (count: number) => {
    for (let at = 0; at < count; at++) void client.send(read(`${at}`))
    return client.progress()
  }
  const [near, far] = [send(1), send(10 * limits.turnMessagesMax)]
  expect(far()).toBe(false)
  await deliver()
  expect([near(), far(), far()]).toEqual([false, true, false])
})

test('a withdrawn change leaves the backlog, and the calls around it keep their order', async () => {
  const { client, seen, deliver } = connect()
  const deadline = { endsAt: 0, timeoutMs: 1, isElastic: false }
  const [sent, ...waiting] = ['sent', 'a', 'b', 'c', 'd'].map((text) => ({
    ...read(text),
    type: 'change',
    entry: noBytes,
    deadline,
    scopeSlots: [],
  }))
  const result = client.send(sent)
  const withdrawSent = client.withdrawal()
  await Promise.resolve()
  const withdrawals = waiting.map((call) => {
    void client.send(call)
    return client.withdrawal()
  })
  for (const withdraw of [withdrawSent, withdrawals[0], withdrawals[2], withdrawals[2]]) withdraw()
  client.postInOrder({ type: 'relay-invalidate' })
  for (let messages = 0; messages < 3; messages++) await deliver()
  expect(seen.map(({ text, type }) => text ?? type)).toEqual(['sent', 'b', 'd', 'relay-invalidate'])
  expect([await result, client.isAwaiting]).toEqual([{ type: 'no' }, false])
})

test('a change that has been sent does not keep its value until the holder responds', async () => {
  setFlagsFromString('--expose-gc')
  const { client, deliver } = connect()
  const entry = new WeakRef(Buffer.alloc(1))
  const deadline = { endsAt: 0, timeoutMs: 1, isElastic: false }
  const result = client.send({ ...read('a'), type: 'change', entry: entry.deref(), deadline, scopeSlots: [] })
  await setImmediate()
  runInNewContext('gc')()
  expect(entry.deref()).toBeUndefined()
  await deliver()
  expect(await result).toEqual({ type: 'no' })
})

test('a call that waits in the holder delays no later one', async () => {
  let finish = (_result: object) => {}
  const slow = new Promise((resolve) => {
    finish = resolve
  })
  const { client, deliver } = connect(({ text }) => (text === 'slow' ? slow : { type: 'no' }))
  const first = client.send(read('slow'))
  await deliver()
  const second = client.send(read('quick'))
  await deliver()
  expect(await second).toEqual({ type: 'no' })
  finish({ type: 'yes' })
  expect(await first).toEqual({ type: 'yes' })
})

test('the holder runs no more reads of a batch once its results are large', async () => {
  const { client, deliver } = connect(() => ({
    type: 'found',
    entry: Buffer.alloc(600_000),
    lease: undefined,
  }))
  const sent = Promise.all(['a', 'b', 'c'].map((text) => client.send(read(text))))
  await deliver()
  expect((await sent).map(({ type }) => type)).toEqual(['found', 'found', 'batch-full'])
})

test('when the holder shuts down, sent calls are answered and the others declined', async () => {
  const { client, deliver } = connect()
  const first = client.send(read('sent'))
  await Promise.resolve()
  const second = client.send(read('waiting'))
  client.hold()
  await deliver()
  expect(await Promise.all([first, second, client.send(read('later'))])).toEqual([
    { type: 'no' },
    declined,
    declined,
  ])
})

test('a waiting call moves up when the holder responds, but not when a batch merely leaves', async () => {
  const { client, posted, deliver } = connect()
  for (let at = 0; at < 6 * limits.turnMessagesMax; at++) void client.send(read(`k${at}`))
  const hasMoved = client.progress()
  await setImmediate()
  expect([posted.length, hasMoved()]).toEqual([4, false])
  await deliver()
  expect([hasMoved(), hasMoved()]).toEqual([true, false])
})
