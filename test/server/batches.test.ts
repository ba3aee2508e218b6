// Compares random MULTI/EXEC batches with a model that runs the commands sequentially. The fake cluster
// responds in any order and refuses some keys. If redis-server is installed, its replies must match the model
// too.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import { RingspunError } from '../../dist/base/errors.js'
import { runs } from '../support/runs.js'
import { Client, request, startServer } from './harness.js'
import { startRedis } from './real-redis.js'

/** The key for which no node is available. */
const unreachable = 'down'
const refusal = '-UNAVAILABLE\r\n'

const bulk = (text) => (text === undefined ? '$-1\r\n' : `$${text.length}\r\n${text}\r\n`)
const array = (replies) => `*${replies.length}\r\n${replies.join('')}`

/** The model of each command, with Redis semantics. */
const commands = {
  SET: ({ keys }, key, value) => keys.set(key, value) && '+OK\r\n',
  SETNX: ({ keys }, key, value) => (keys.has(key) ? ':0\r\n' : keys.set(key, value) && ':1\r\n'),
  GET: ({ keys }, key) => bulk(keys.get(key)),
  GETSET: ({ keys }, key, value) => {
    const before = keys.get(key)
    keys.set(key, value)
    return bulk(before)
  },
  STRLEN: ({ keys }, key) => `:${keys.get(key)?.length ?? 0}\r\n`,
  PERSIST: () => ':0\r\n',
  DEL: ({ keys }, ...names) => `:${names.filter((name) => keys.delete(name)).length}\r\n`,
  EXISTS: ({ keys }, ...names) => `:${names.filter((name) => keys.has(name)).length}\r\n`,
  MGET: ({ keys }, ...names) => array(names.map((name) => bulk(keys.get(name)))),
  MSET: ({ keys }, ...pairs) => {
    for (let at = 0; at < pairs.length; at += 2) keys.set(pairs[at], pairs[at + 1])
    return '+OK\r\n'
  },
  DBSIZE: ({ keys }) => `:${keys.size}\r\n`,
  FLUSHDB: ({ keys }) => {
    keys.clear()
    return '+OK\r\n'
  },
  PING: () => '+PONG\r\n',
  SELECT: (model, index) => {
    model.keys = model.databases[Number(index)]
    return '+OK\r\n'
  },
}
const writes = ['SET', 'SETNX', 'GETSET', 'PERSIST', 'DEL', 'MSET', 'FLUSHDB']

/** Returns the expected reply to EXEC, and the contents of both databases afterwards. */
function expected(batch) {
  const model = { databases: [new Map(), new Map()], keys: undefined }
  model.keys = model.databases[0]
  const replies = []
  let hasWritten = false
  for (const [name, ...parts] of batch) {
    if (parts[0] === unreachable) {
      if (!hasWritten) return { reply: '-EXECABORT\r\n', databases: [new Map(), new Map()] }
      replies.push(refusal)
    } else {
      replies.push(commands[name](model, ...parts))
      hasWritten ||= writes.includes(name)
    }
  }
  return { reply: array(replies), databases: model.databases }
}

const key = fc.constantFrom('a', 'b', 'c')
const value = fc.nat(99).map(String)
const ofOneKey = fc.tuple(
  fc.constantFrom('SET', 'SET', 'GET', 'GET', 'SETNX', 'GETSET', 'STRLEN', 'PERSIST', 'DEL', 'EXISTS'),
  fc.oneof({ weight: 30, arbitrary: key }, { weight: 1, arbitrary: fc.constant(unreachable) }),
  value,
)
const command = fc.oneof(
  {
    weight: 12,
    arbitrary: ofOneKey.map(([name, ...parts]) => [name, ...parts.slice(0, /SET/.test(name) ? 2 : 1)]),
  },
  { weight: 2, arbitrary: fc.tuple(fc.constantFrom('DEL', 'EXISTS', 'MGET'), key, key) },
  { weight: 1, arbitrary: fc.tuple(fc.constant('MSET'), key, value, key, value) },
  {
    weight: 1,
    arbitrary: fc.constantFrom(['DBSIZE'], ['FLUSHDB'], ['PING'], ['SELECT', '0'], ['SELECT', '1']),
  },
)

async function run(client, batch) {
  const replies = await client.ask(
    Buffer.concat([
      request('FLUSHALL'),
      request('SELECT', '0'),
      request('MULTI'),
      ...batch.map((parts) => request(...parts)),
      request('EXEC'),
    ]),
  )
  return replies
    .slice('+OK\r\n'.length * 3 + '+QUEUED\r\n'.length * batch.length)
    .replace(/-(UNAVAILABLE|EXECABORT)[^\r]*/g, '-$1')
}

async function stored(client) {
  const databases = []
  for (const index of ['0', '1']) {
    await client.command('SELECT', index)
    databases.push(await client.command('MGET', 'a', 'b', 'c'))
  }
  return databases
}

const redis = await startRedis()

test('a batch has the same replies and effects as its commands run sequentially', async () => {
  const { server, cluster } = await startServer()
  const client = await Client.open(server)
  const real = redis === undefined ? undefined : await Client.open(redis)
  await fc.assert(
    fc.asyncProperty(
      fc.array(command, { maxLength: 40 }),
      fc.infiniteStream(fc.nat(3)),
      async (batch, delays) => {
        cluster.before = async (_operation, name) => {
          for (let left = delays.next().value; left > 0; left--) await new Promise(setImmediate)
          if (name === unreachable) throw new RingspunError('unavailable', 'too few nodes are up')
        }
        const { reply, databases } = expected(batch)
        const left = databases.map((keys) => array(['a', 'b', 'c'].map((name) => bulk(keys.get(name)))))
        expect(await run(client, batch)).toBe(reply)
        expect(await stored(client)).toEqual(left)
        if (real === undefined || batch.some((parts) => parts[1] === unreachable)) return
        expect(await run(real, batch)).toBe(reply)
        expect(await stored(real)).toEqual(left)
      },
    ),
    { numRuns: runs(300) },
  )
})
