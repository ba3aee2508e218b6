// Tests how many consumers a watch requests, because NATS takes about a second to create one for a host
// that is far behind in a stream of a million keys.

import { expect, onTestFinished, test, vi } from 'vitest'
import { StreamWatch } from '../../dist/adapters/jetstream-home/stream-watch.js'

/** Starts a watch on a server that responds only to the first request for a consumer. */
async function startWatch(deliver = () => {}) {
  const add = vi.fn(() => new Promise(() => {})).mockResolvedValueOnce({ name: 'c', num_pending: 1 })
  const connection = { subscribe: vi.fn(), publish: vi.fn(), isClosed: () => false }
  const manager = { getOptions: () => ({}), consumers: { add, delete: async () => {} } }
  const link = { changes: 0, pending: 0, session: async () => ({ connection, manager }) }
  const watch = new StreamWatch(link, 'shop-0', 0, deliver, () => {})
  onTestFinished(() => watch.close())
  await watch.begin()
  const [[, { callback }]] = connection.subscribe.mock.calls
  return {
    add,
    publish: connection.publish,
    sendEntry: (pending) => callback(null, { reply: `$JS.ACK.s.c.1.1.1.0.${pending}`, data: Buffer.of(1) }),
    sendStatus: (code, reply, fields = {}) =>
      callback(null, { reply, headers: { code, get: (name) => fields[name] ?? '' } }),
  }
}

test('only a watch that is nearly up to date repeats its request for a consumer quickly', async () => {
  const [behind, current] = [await startWatch(), await startWatch()]
  behind.sendEntry(10_000_000)
  current.sendEntry(0)
  for (const each of [behind, current]) each.sendStatus(409)
  await expect.poll(() => current.add.mock.calls.length).toBeGreaterThan(3)
  expect(behind.add).toHaveBeenCalledTimes(2)
})

test('a watch keeps its consumer under backpressure, and asks for more once it has caught up', async () => {
  let makeRoom = () => {}
  const { add, publish, sendEntry, sendStatus } = await startWatch(
    () => new Promise((resolve) => (makeRoom = resolve)),
  )
  sendEntry(9)
  sendStatus(100, 'more')
  sendStatus(100, '', { 'Nats-Consumer-Stalled': 'more' })
  expect(publish).not.toHaveBeenCalled()
  makeRoom()
  await new Promise(setImmediate)
  expect(publish.mock.calls).toEqual([['more']])
  expect(add).toHaveBeenCalledOnce()
})
