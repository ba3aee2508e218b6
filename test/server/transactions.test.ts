// Tests MULTI and EXEC on the fake cluster, which can delay or fail operations. It covers the order of
// effects, what other clients see, and that an aborted transaction has changed nothing.

import { expect, test, vi } from 'vitest'
import { RingspunError } from '../../dist/base/errors.js'
import { limits } from '../../dist/base/limits.js'
import { Client, request, startServer } from './harness.js'

const abort = '-EXECABORT Transaction discarded because of previous errors.\r\n'

/** Encodes the commands as one chunk, like a client's pipeline. */
const pipeline = (...lines: readonly string[]): Buffer =>
  Buffer.concat(lines.map((line) => request(...line.split(' '))))

test('commands on different keys run concurrently, and other clients see only the result', async () => {
  const { server, cluster } = await startServer()
  const client = await Client.open(server)
  const other = await Client.open(server)
  let release = () => {}
  cluster.before = (operation, key) =>
    operation === 'put' && key === 'b' ? new Promise((resolve) => (release = resolve)) : undefined
  const lines = ['SET a 0', 'MULTI', 'SET a 1', 'SET b 1', 'GET b', 'SET c 1', 'EXEC', 'GET c']
  const answered = client.ask(pipeline(...lines))
  await vi.waitFor(() => expect(cluster.history).toContain('put c'))
  const seen = other.command('MGET', 'a', 'b', 'c')
  release()
  expect(await seen).toBe(`*3\r\n${'$1\r\n1\r\n'.repeat(3)}`)
  expect(await answered).toBe(
    `+OK\r\n+OK\r\n${'+QUEUED\r\n'.repeat(4)}*4\r\n+OK\r\n+OK\r\n$1\r\n1\r\n+OK\r\n$1\r\n1\r\n`,
  )
})

test('a command with several keys or none waits for all earlier commands, and blocks all later ones', async () => {
  const { server, cluster } = await startServer()
  const client = await Client.open(server)
  for (const between of ['MSET x 1 y 1', 'DEL x y', 'MGET x y', 'DBSIZE', 'KEYS *', 'SCAN 0', 'SELECT 0']) {
    cluster.history.length = 0
    let mayEnd = () => {}
    const others = new Promise<void>((resolve) => (mayEnd = resolve))
    // The slow write finishes after every command that may run concurrently with it.
    cluster.before = (_operation, key) => {
      if (key === 'slow') return others
      if (key === 'fast') setImmediate(mayEnd)
    }
    await client.ask(
      pipeline('MULTI', 'SET first 1', 'SET slow 1', 'SET fast 1', between, 'SET last 1', 'EXEC'),
    )
    expect(cluster.history.slice(0, 3)).toEqual(['put first', 'put fast', 'put slow'])
    expect(cluster.history.at(-1)).toBe('put last')
  }
})

test('an unsupported command or invalid argument aborts the transaction before anything runs', async () => {
  const { server, cluster } = await startServer()
  const client = await Client.open(server)
  const tooLarge = 'x'.repeat(cluster.options.valueBytesMax + 1)
  const refused: readonly [string[], RegExp][] = [
    [['LPUSH', 'n', 'x'], /^-ERR NOTSUPPORTED 'lpush' /],
    [['EVAL', 'return 1', '0'], /^-ERR NOTSUPPORTED 'eval' /],
    [['FUNCTION', 'LOAD', 'x'], /^-ERR NOTSUPPORTED 'function load' /],
    [['CLIENT', 'REPLY', 'OFF'], /^-ERR Command not allowed inside a transaction/],
    [['SET', '', 'v'], /^-ERR key-empty: /],
    [['DEL', 'a', 'k'.repeat(65_537)], /^-ERR key-too-large: /],
    [['SET', 'k', tooLarge], /^-ERR value-too-large: /],
    [['MSET', 'a', '1', 'b', tooLarge], /^-ERR value-too-large: /],
  ]
  for (const [parts, reply] of refused) {
    await client.askQueued(request('MULTI'))
    expect(await client.askQueued(request('SET', 'a', '1'))).toBe('+QUEUED\r\n')
    expect(await client.askQueued(request(...parts))).toMatch(reply)
    expect(await client.askQueued(request('SET', 'a', '2'))).toBe('+QUEUED\r\n')
    expect(await client.command('EXEC')).toBe(abort)
  }
  expect(cluster.history).toEqual([])
})

test('after a refused WATCH the next EXEC fails and no other command does', async () => {
  const { server } = await startServer()
  const client = await Client.open(server)
  expect(await client.command('WATCH', 'a')).toMatch(/^-ERR NOTSUPPORTED 'watch' /)
  expect(await client.command('SET', 'a', '1')).toBe('+OK\r\n')
  expect(await client.ask(pipeline('MULTI', 'SET a 2', 'EXEC'))).toBe(`+OK\r\n+QUEUED\r\n${abort}`)
  expect(await client.command('GET', 'a')).toBe('$1\r\n1\r\n')
  expect(await client.ask(pipeline('MULTI', 'SET a 2', 'EXEC'))).toBe('+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n')
  // A client that cancels its watch may write.
  for (const lifted of ['UNWATCH', 'RESET']) {
    await client.command('WATCH', 'a')
    await client.command(lifted)
    expect(await client.ask(pipeline('MULTI', 'SET a 3', 'EXEC'))).toBe('+OK\r\n+QUEUED\r\n*1\r\n+OK\r\n')
  }
})

test("a refusal of the first write aborts the transaction, but a later refusal is only that command's reply", async () => {
  const { server, cluster } = await startServer()
  const client = await Client.open(server)
  let failing = 'a'
  cluster.before = (operation, key) => {
    if (operation === 'put' && key === failing) throw new RingspunError('unavailable', 'too few nodes are up')
  }
  const lines = pipeline('MULTI', 'GET c', 'SELECT 2', 'SET a 1', 'SET b 1', 'EXEC')
  const queued = `+OK\r\n${'+QUEUED\r\n'.repeat(4)}`
  expect(await client.ask(lines)).toMatch(
    /-EXECABORT Transaction discarded because of: UNAVAILABLE unavailable: too few nodes are up \([^\r\n]*\)\r\n$/,
  )
  expect(cluster.history).toEqual(['get c'])
  // The connection's selected database is unchanged.
  expect(await client.command('CLIENT', 'INFO')).toContain(' db=0 ')
  failing = 'b'
  const reply = await client.ask(lines)
  expect(reply.slice(0, queued.length)).toBe(queued)
  expect(reply.slice(queued.length)).toMatch(
    /^\*4\r\n\$-1\r\n\+OK\r\n\+OK\r\n-UNAVAILABLE unavailable: [^\r\n]*\r\n$/,
  )
})

test('an indeterminate write never causes the transaction to be reported as aborted', async () => {
  const { server, cluster } = await startServer()
  const client = await Client.open(server)
  cluster.before = (_operation, key) => {
    if (key === 'a') throw new RingspunError('deadline', 'no answer in time')
  }
  const reply = await client.ask(pipeline('MULTI', 'SET a 1', 'SET b 1', 'EXEC'))
  expect(reply).toMatch(/\*2\r\n-INDETERMINATE deadline: [^\r\n]*\r\n\+OK\r\n$/)
})

test('a transaction is limited in commands and in bytes', async () => {
  const { server, cluster } = await startServer()
  const client = await Client.open(server)
  const ping = request('PING')
  const most = limits.transactionCommandsMax
  const replies = await client.ask(
    Buffer.concat([request('MULTI'), ...Array<Buffer>(most + 1).fill(ping), request('EXEC')]),
  )
  const limited = replies.slice('+OK\r\n'.length + most * '+QUEUED\r\n'.length)
  expect(limited).toMatch(
    /^-ERR batch-too-large: a transaction must have at most 100000 commands \(split the batch into smaller batches\)\r\n-EXECABORT /,
  )

  const long = request('SET', 'k', 'x'.repeat(cluster.options.valueBytesMax))
  const fitting = Math.floor(limits.transactionBytesMax / long.length)
  const heard = await client.askQueued(
    Buffer.concat([request('MULTI'), ...Array<Buffer>(fitting + 1).fill(long)]),
  )
  expect(heard.slice('+OK\r\n'.length + fitting * '+QUEUED\r\n'.length)).toMatch(
    /^-ERR batch-too-large: the commands of a transaction must have at most 67108864 bytes /,
  )
  expect(await client.command('EXEC')).toBe(abort)
  expect(cluster.history).toEqual([])
})
