// Tests clients that send a whole pipeline before they read any reply, as redis-py does, or that read slowly.

import { expect, onTestFinished, test, vi } from 'vitest'
import { SendQueues } from '../../dist/base/system/send-queues.js'
import { Output } from '../../dist/server/output.js'
import { ReadAhead, ReadAheadBudget } from '../../dist/server/read-ahead.js'
import { Client, request, startServer } from './harness.js'

const MiB = 1024 * 1024
/** Together, these exceed the buffers of the kernel in both directions. */
const values = Array.from({ length: 320 }, (_, at) => `${at}`.padEnd(100_000))
const pipeline = Buffer.concat(values.map((value) => request('ECHO', value)))
const replies = values.map((value) => `$${value.length}\r\n${value}\r\n`).join('')
const quickly = { interval: 5, timeout: 20_000 }

/** The test runs the server's checks of its connections, which are otherwise a second apart. */
async function start(limits = {}) {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] })
  onTestFinished(() => void vi.useRealTimers())
  const started = await startServer({ limits })
  const client = await Client.open(started.server)
  client.socket.pause()
  const received = async (bytes: number) => {
    while (started.server.statistics.bytesIn < bytes) await new Promise((resolve) => setTimeout(resolve, 5))
  }
  return { ...started, client, received, check: (seconds: number) => vi.advanceTimersByTime(1_000 * seconds) }
}

test('a client that reads only after it has sent everything gets all replies in order', async () => {
  const { client, received, check, lines } = await start()
  client.socket.end(pipeline)
  await received(pipeline.length)
  check(60)
  client.socket.resume()
  expect((await client.receiveAll()) === replies).toBe(true)
  expect(lines).toEqual([])
})

test('a pipeline beyond the budget is disconnected with a reason, and its memory is returned', async () => {
  const push = vi.spyOn(ReadAhead.prototype, 'push')
  onTestFinished(() => push.mockRestore())
  const { server, client, check, lines } = await start({ readAheadBytesMax: MiB })
  client.send(pipeline)
  await expect.poll(() => push.mock.contexts[0]?.isOverBudget, quickly).toBe(true)
  const [{ budget }] = push.mock.contexts
  expect(await (await Client.open(server)).command('PING')).toBe('+PONG\r\n')
  expect(budget.bytes).toBeLessThan(1.1 * MiB)
  check(20)
  expect(lines).toEqual([])
  await expect.poll(() => check(1) && lines.join(), quickly).toMatch(/disconnected .* Send shorter pipelines/)
  expect(budget).toMatchObject({ bytes: 0, holders: 0 })
})

test('a half-closed client keeps its connection however late it reads', async () => {
  const { server, client, received, check, lines } = await start()
  const send = vi.spyOn(Output.prototype, 'send')
  onTestFinished(() => send.mockRestore())
  client.socket.end(pipeline)
  await received(pipeline.length)
  await expect.poll(() => send.mock.contexts[0].socket.readableEnded, quickly).toBe(true)
  for (let minute = 0; minute < 3; minute++) {
    vi.setSystemTime(Date.now() + 60_000)
    check(1)
  }
  expect([server.connections, lines]).toEqual([1, []])
  client.socket.resume()
  expect((await client.receiveAll()) === replies).toBe(true)
})

test('the connection of a half-closed client ends only once the kernel has its last reply', async () => {
  const { client } = await start()
  const send = vi.spyOn(Output.prototype, 'send')
  onTestFinished(() => send.mockRestore())
  client.send(request('PING'))
  await expect.poll(() => send.mock.contexts.length, quickly).toBe(1)
  const [{ socket }] = send.mock.contexts
  // A corked socket holds back its writes, as it does while the kernel's buffer is full.
  socket.cork()
  client.socket.end(request('PING'))
  await expect.poll(() => socket.readableEnded, quickly).toBe(true)
  expect(socket.writableEnded).toBe(false)
  socket.uncork()
  client.socket.resume()
  expect(await client.receiveAll()).toBe('+PONG\r\n+PONG\r\n')
})

test.runIf(process.platform === 'linux')(
  'a client that reads too slowly to complete a write is kept',
  async () => {
    const push = vi.spyOn(ReadAhead.prototype, 'push')
    const send = vi.spyOn(Output.prototype, 'send')
    onTestFinished(() => void vi.restoreAllMocks())
    const { client, check, lines } = await start({ readAheadBytesMax: MiB })
    client.send(pipeline)
    await expect.poll(() => push.mock.contexts[0]?.isOverBudget, quickly).toBe(true)
    const queued = () => new SendQueues().bytesOf(send.mock.contexts[0].socket)
    for (let round = 0; round < 3; round++) {
      check(20)
      const before = queued()
      await expect
        .poll(() => {
          client.socket.read(16_384)
          return queued()
        }, quickly)
        .not.toBe(before)
    }
    expect(lines).toEqual([])
    client.socket.destroy()
  },
)

test('only a client that has stopped reading is read ahead, and only the largest are over budget', async () => {
  const budget = new ReadAheadBudget(MiB)
  const [small, large] = [new ReadAhead(budget, () => {}), new ReadAhead(budget, () => {})]
  small.watch(1)
  expect(small.wantsInput).toBe(false)
  await expect.poll(() => small.wantsInput, quickly).toBe(true)
  small.push(Buffer.alloc(1_000))
  large.push(Buffer.alloc(MiB))
  expect([small.wantsInput, small.isOverBudget, large.isOverBudget]).toEqual([true, false, true])
  expect(budget.hasRoomFor(large.bytes)).toBe(false)
  large.push(Buffer.alloc(MiB / 2))
  expect(small.wantsInput).toBe(false)
  large.shift()
  expect(small.wantsInput).toBe(true)
  small.watch(2)
  expect(small.wantsInput).toBe(false)
})
