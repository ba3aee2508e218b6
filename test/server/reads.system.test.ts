// Tests GET on real threads, where it is served directly from shared memory, after each kind of write, expiry
// and deletion.

import { connect } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { Connection, serve, temporary } from '../cli/helpers.js'
import { request } from './harness.js'

test.each(['2', '1'])(
  "GET sees the effect of the connection's previous command, with r = w = %s",
  async (quorum) => {
    const sizes = ['--nodes', '3', '--partitions', '16', '--memory', '32']
    const serving = await serve(
      '--dir',
      temporary(),
      ...sizes,
      '--conflicts',
      'last-write-wins',
      '--r',
      quorum,
      '--w',
      quorum,
    )
    const connection = await Connection.open(serving.port)
    const say = (line: string) => connection.say(...line.split(' '))
    const steps: readonly (readonly [line: string, value: unknown])[] = [
      ['SET k first', 'first'],
      ['SET k second EX 100', 'second'],
      ['SET k third PX 1', null],
      ['SET k fourth', 'fourth'],
      ['PERSIST k', 'fourth'],
      ['DEL k', null],
      ['SET k fifth', 'fifth'],
      ['FLUSHDB', null],
      ['SELECT 3', null],
      ['SET k sixth', 'sixth'],
      ['SELECT 0', null],
    ]
    for (const [line, value] of steps) {
      await say(line)
      if (line.includes('PX')) await new Promise((resolve) => setTimeout(resolve, 5))
      // Two pipelined GETs, so that the second starts while the first is in flight if the read needs
      // messages.
      expect([line, ...(await Promise.all([say('GET k'), say('GET k')]))]).toEqual([line, value, value])
    }
    await say('HSET h field value')
    await expect(say('GET h')).rejects.toThrow('WRONGTYPE')
    expect(await say('INFO stats')).toMatch(/keyspace_hits:13\r\nkeyspace_misses:10\r\n/)
    expect((await serving.end('SIGTERM')).status).toBe(0)
  },
)

test('in a pipeline that arrives as one chunk, each GET sees the effects of the commands before it', async () => {
  const serving = await serve('--dir', temporary(), '--nodes', '3', '--partitions', '16', '--memory', '32')
  const steps: readonly (readonly [line: string, reply: string])[] = [
    ['SET a 1', '+OK'],
    ['SET b 2', '+OK'],
    ['GET a', '$1,1'],
    ['GET b', '$1,2'],
    ['SET a 3', '+OK'],
    ['GET a', '$1,3'],
    ['DEL b', ':1'],
    ['GET b', '$-1'],
    ['GET a', '$1,3'],
    ['FLUSHDB', '+OK'],
    ['GET a', '$-1'],
    ['GET b', '$-1'],
    ['SET a 4', '+OK'],
    ['SELECT 1', '+OK'],
    ['GET a', '$-1'],
    ['SELECT 0', '+OK'],
    ['GET a', '$1,4'],
    ['PING', '+PONG'],
  ]
  const socket = connect(serving.port, '127.0.0.1')
  onTestFinished(() => void socket.destroy())
  const pipeline = Buffer.concat(steps.map(([line]) => request(...line.split(' '))))
  for (let round = 0; round < 5; round++) {
    socket.write(Buffer.concat([request('FLUSHDB'), pipeline]))
    let heard = ''
    while (!heard.endsWith('PONG\r\n')) heard += await new Promise((resolve) => socket.once('data', resolve))
    expect(heard.trimEnd().split('\r\n').join()).toBe(['+OK', ...steps.map(([, reply]) => reply)].join())
  }
  expect((await serving.end('SIGTERM')).status).toBe(0)
})

test('INFO counts each expired key once, whatever its number of replicas', async () => {
  const serving = await serve('--dir', temporary(), '--nodes', '3', '--partitions', '16', '--memory', '32')
  const connection = await Connection.open(serving.port)
  const say = (line: string) => connection.say(...line.split(' '))
  const expired = async () => /expired_keys:(\d+)/.exec(String(await say('INFO stats')))?.[1]
  expect(await expired()).toBe('0')
  await say('RS.BUCKET @1 N 1 R 1 W 1 DW 1')
  for (const database of [0, 1]) {
    await say(`SELECT ${database}`)
    for (const line of ['SET lasting v EX 1000', 'SET deleted v', 'DEL deleted']) await say(line)
    for (let key = 0; key < 10; key++) await say(`SET k${key} v PX 1000`)
  }
  await expect.poll(expired).toBe('20')
})
