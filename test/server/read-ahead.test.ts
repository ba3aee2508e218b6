// Tests clients that send a whole pipeline before they read any reply, as redis-py does, or that read slowly.

import { setImmediate } from 'node:timers/promises'
import { describe, expect, onTestFinished, test, vi } from 'vitest'
import { Output } from '../../dist/server/output.js'
import { ReadAhead, ReadAheadBudget } from '../../dist/server/read-ahead.js'
import { ReadProgress } from '../../dist/server/read-progress.js'
import { ReplyBudget } from '../../dist/server/reply-budget.js'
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

test("the kernel's table of sockets is read only while a limit depends on it", () => {
  const queues = { bytesOf: vi.fn(() => 7) }
  const progress = new ReadProgress({} as never)
  for (let second = 0; second < 10; second++) progress.check(true, false, queues as never)
  expect(queues.bytesOf).not.toHaveBeenCalled()
  for (let second = 0; second < 3; second++) progress.check(true, true, queues as never)
  expect(progress.idleSeconds).toBe(2)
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
    onTestFinished(() => void vi.restoreAllMocks())
    const { client, check, lines } = await start({ readAheadBytesMax: MiB })
    client.send(pipeline)
    await expect.poll(() => push.mock.contexts[0]?.isOverBudget, quickly).toBe(true)
    for (let round = 0; round < 3; round++) {
      await readSlowly(check, 1, client)
      check(19)
    }
    expect(lines).toEqual([])
    client.socket.destroy()
  },
)

/** Runs the checks for this many seconds, and lets the clients read a little before each of them. */
async function readSlowly(check: (seconds: number) => void, seconds: number, ...clients: Client[]) {
  for (let second = 0; second < seconds; second++) {
    for (const { socket } of clients) {
      const before = socket.bytesRead
      // A socket asks the kernel for more only once its own buffer is nearly empty.
      while (socket.bytesRead === before && !socket.destroyed) {
        socket.read(Math.min(4_096, socket.readableLength))
        await setImmediate()
      }
    }
    check(1)
  }
}

describe.runIf(process.platform === 'linux')('beside a slow reader', () => {
  /** Hides completed writes, as if the client read too little for the kernel to accept another one. */
  function hideWrites(): void {
    const spy = vi.spyOn(ReadProgress.prototype, 'noteWrite').mockImplementation(() => {})
    onTestFinished(() => spy.mockRestore())
  }

  /** Starts a client whose one reply is larger than the budget, and another that waits for that memory. */
  async function startLargeReplies() {
    const started = await start({ replyBytesTotalMax: 4 * MiB, outputBytesMax: 64 * MiB })
    const other = await Client.open(started.server)
    await other.command('SET', 'big', Buffer.alloc(MiB, 'x'))
    const large = request('MGET', ...Array(24).fill('big'))
    const wait = vi.spyOn(ReplyBudget.prototype, 'waitForMemory')
    onTestFinished(() => wait.mockRestore())
    started.client.send(large)
    await expect.poll(() => started.client.socket.readableLength, quickly).toBeGreaterThan(0)
    wait.mockClear()
    other.send(large)
    await expect.poll(() => wait.mock.contexts.length, quickly).toBeGreaterThan(0)
    onTestFinished(() => void started.client.socket.destroy())
    hideWrites()
    return { ...started, other, budget: wait.mock.contexts[0] }
  }

  test('a reply that waits for its memory has a deadline, and the reader stays', async () => {
    const { client, check, lines } = await startLargeReplies()
    await readSlowly(check, 39, client)
    expect(lines).toEqual([])
    await readSlowly(check, 2, client)
    expect(lines).toEqual([expect.stringContaining('has waited 40 seconds for memory')])
  })

  test('a reply keeps waiting while the memory changes hands', async () => {
    const { client, check, lines, budget } = await startLargeReplies()
    await readSlowly(check, 25, client)
    budget.repayments++
    await readSlowly(check, 25, client)
    expect(lines).toEqual([])
  })

  test('a reply keeps waiting behind a reader whose writes complete', async () => {
    const { client, check, lines, budget } = await startLargeReplies()
    vi.spyOn(budget.overdrawn, 'isSlow', 'get').mockReturnValue(false)
    await readSlowly(check, 45, client)
    expect(lines).toEqual([])
  })

  test('a reader is disconnected once the budget is exhausted, so that others are served', async () => {
    const { client, check, lines, budget } = await startLargeReplies()
    await readSlowly(check, 5, client)
    expect(lines).toEqual([])
    budget.charge({ bytes: 0 }, 4 * MiB)
    await readSlowly(check, 1, client)
    expect(lines).toEqual([expect.stringContaining('has not read')])
  })

  test('a reader that stops is disconnected, and the waiting reply is sent', async () => {
    const { client, other, check, lines } = await startLargeReplies()
    await readSlowly(check, 5, client)
    await expect.poll(() => check(1) && lines.join(), quickly).toMatch(/has not read \d+ bytes of replies/)
    expect((await other.receive(24 * MiB)).length).toBeGreaterThanOrEqual(24 * MiB)
  })

  /** Starts a slow reader that holds all read-ahead memory, and a client that needs more than the reserve. */
  async function startPipelines() {
    const push = vi.spyOn(ReadAhead.prototype, 'push')
    onTestFinished(() => push.mockRestore())
    const started = await start({ readAheadBytesMax: 32 * MiB })
    for (let copy = 0; copy < 2; copy++) started.client.send(pipeline)
    await expect.poll(() => push.mock.contexts[0]?.isOverBudget, quickly).toBe(true)
    const blocking = await Client.open(started.server)
    const sent = { isDone: false }
    blocking.socket.pause().write(pipeline, () => (sent.isDone = true))
    onTestFinished(() => void started.client.socket.destroy())
    return { ...started, blocking, sent }
  }

  test('a blocking pipeline gets as much memory as it would alone', async () => {
    const { client, blocking, sent, check, lines } = await startPipelines()
    for (let second = 0; second < 25 && !sent.isDone; second++) {
      await readSlowly(check, 1, client)
      await vi.waitUntil(() => sent.isDone, { timeout: second < 5 ? 1 : 1_000, interval: 5 }).catch(() => {})
    }
    expect(sent.isDone).toBe(true)
    blocking.socket.resume()
    expect((await blocking.receive(replies.length)) === replies).toBe(true)
    expect(lines).toEqual([])
  })
})

test('a pipeline that is denied memory has a deadline, but a paused client without input has none', async () => {
  const room = vi.spyOn(ReadAheadBudget.prototype, 'hasRoomFor').mockReturnValue(false)
  onTestFinished(() => room.mockRestore())
  const { server, client, check, lines } = await start({ outputBytesMax: 64 * MiB })
  const paused = await Client.open(server)
  await paused.command('SET', 'big', Buffer.alloc(MiB, 'x'))
  paused.socket.pause()
  paused.send(Buffer.concat(Array(40).fill(request('GET', 'big'))))
  await expect.poll(() => room.mock.calls.length, quickly).toBeGreaterThan(0)
  client.send(pipeline)
  await expect.poll(() => check(10) && lines.join(), quickly).toMatch(/has waited 40 seconds for memory/)
  check(100)
  await expect.poll(() => server.connections, quickly).toBe(1)
  expect(lines).toHaveLength(1)
  paused.socket.destroy()
})

test('slow readers are shed from an exhausted budget until half of it is free', () => {
  const budget = new ReplyBudget(4 * MiB)
  const [fast, ...slow] = [false, true, true, true].map((isSlow) => ({ bytes: 0, isSlow, wake: () => {} }))
  const shed = () => [fast, ...slow].filter((each) => budget.mustShed(each) && !budget.charge(each, 0)).length
  for (const each of slow) budget.charge(each, MiB)
  expect(shed()).toBe(0)
  budget.charge(fast, MiB)
  expect(shed()).toBe(2)
  budget.charge(fast, 2 * MiB)
  expect(shed()).toBe(0)
})

test('the memory of readers does not count against blocking clients, but the total is bounded', () => {
  const budget = new ReadAheadBudget(MiB)
  const [reader, blocking] = [new ReadAhead(budget, () => {}), new ReadAhead(budget, () => {})]
  reader.push(Buffer.alloc(1_400_000))
  blocking.push(Buffer.alloc(900_000))
  expect(budget.hasRoomFor(blocking.bytes)).toBe(false)
  reader.setReading(true)
  expect([budget.hasRoomFor(blocking.bytes), budget.hasRoomFor(0, true)]).toEqual([true, false])
  expect(blocking.isOverBudget).toBe(false)
  reader.push(Buffer.alloc(900_000))
  expect(budget.hasRoomFor(0)).toBe(false)
  for (const each of [reader, blocking]) each.close()
  expect(budget).toMatchObject({ bytes: 0, holders: 0, readerBytes: 0, readers: 0 })
})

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
