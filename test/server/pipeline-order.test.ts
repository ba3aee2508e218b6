// A pipeline must give the same replies, and leave the same data, as its commands sent one at a time. The
// fake cluster delays earlier operations longer than later ones, so it reverses concurrent ones.

import { setImmediate } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { randomBelow, seededRandom } from '../../dist/base/random.js'
import { commandTable } from '../../dist/server/commands/table.js'
import { runs } from '../support/runs.js'
import { Client, request, startServer, words } from './harness.js'

const list = (text: string) => text.trim().split(/\s*[,\n]\s*/)

/** Each collection has one member, so that the commands with random replies are deterministic. */
const setUp = 'FLUSHALL;SET a 1 PXAT 9000000000000;SET b 2;HSET h f 1;SADD s x;SADD t y;SADD u x'
/** How to read each key. The key n does not exist at first. */
const readOf = {
  a: 'GET a;PEXPIRETIME a',
  b: 'GET b;PEXPIRETIME b',
  n: 'GET n',
  h: 'HGETALL h',
  s: 'SMEMBERS s',
  t: 'SMEMBERS t',
  u: 'SMEMBERS u',
}
const allKeys = Object.keys(readOf) as (keyof typeof readOf)[]

const samples = list(`
  GET a, STRLEN a, GETRANGE a 0 1, SUBSTR a 0 1, MGET a b, EXISTS a b, TOUCH a b, TYPE a, RS.GET default a
  TTL a, PTTL a, EXPIRETIME a, PEXPIRETIME a
  SET a 3, SETNX n 4, SETEX a 555555 5, PSETEX a 555555555 6, GETSET a 7, GETDEL a, GETEX a PERSIST
  MSET a 8 b 9, INCR a, DECR a, INCRBY a 2, DECRBY a 2, INCRBYFLOAT a 3, APPEND a 1, SETRANGE a 0 5
  RS.INCRBY default a 4, RS.PUT default a 6, RS.DEL default a, DEL a b, UNLINK a b
  EXPIRE b 555555, PEXPIRE b 555555555, EXPIREAT b 7000000000, PEXPIREAT b 7000000000000, PERSIST a
  HGET h f, HEXISTS h f, HSTRLEN h f, HMGET h f, HGETALL h, HVALS h, HKEYS h, HLEN h, HRANDFIELD h, HSCAN h 0
  HSET h f 2, HMSET h f 3, HSETNX h g 4;HDEL h f, HDEL h f, HINCRBY h f 1, HINCRBYFLOAT h f 2
  SMEMBERS s, SCARD s, SISMEMBER s x, SMISMEMBER s x, SRANDMEMBER s, SSCAN s 0
  SUNION s t, SINTER s u, SDIFF s u, SINTERCARD 2 s u, SADD t z, SREM s x, SPOP s
`)
/** These concern every key. */
const globalSamples = list(`
  DBSIZE, KEYS *, SCAN 0, FLUSHDB, FLUSHALL, MULTI;INCR a;GET b;EXEC, SELECT 1;SET a 0;GET a;SELECT 0
`)

const encode = (lines: string) => Buffer.concat(lines.split(';').map((line) => request(...words(line))))

/** Masks the contexts, and all but the leading digit of times. They differ between two runs. */
const masked = (replies: string) =>
  replies.replace(/\$\d+\r\nc[\d.]+/g, 'context').replace(/:(\d)\d{5,}/g, ':$1...')

/** Returns a function that runs the steps as one pipeline and one by one, and compares the outcomes. */
async function startComparing() {
  const { server, cluster } = await startServer()
  const client = await Client.open(server)
  const readAll = encode(Object.values(readOf).join(';'))
  const outcomeOf = async (run: () => Promise<string>) => {
    await client.ask(encode(setUp))
    const replies = await run()
    cluster.before = undefined
    return masked(replies + (await client.ask(readAll)))
  }
  return async (...steps: string[]) => {
    const inTurn = await outcomeOf(async () => {
      let replies = ''
      for (const step of steps) replies += await client.ask(encode(step))
      return replies
    })
    const pipelined = await outcomeOf(() => {
      let turns = 2 * steps.length + 2
      cluster.before = async () => {
        for (let left = turns--; left > 0; left--) await setImmediate()
      }
      return client.ask(encode(steps.join(';')))
    })
    expect(pipelined, steps.join(';')).toBe(inTurn)
    return inTurn
  }
}

test('every command that orders itself by key has a sample', () => {
  const sampled = new Set(samples.map((sample) => words(sample)[0]?.toLowerCase()))
  const ordered = [...commandTable().values()].filter(({ order }) => order === 'read' || order === 'write')
  expect(ordered.map(({ name }) => name).filter((name) => !sampled.has(name))).toEqual([])
})

test('no command overtakes an earlier read or write of its keys, and none is overtaken', async () => {
  const compare = await startComparing()
  for (const sample of [...samples, ...globalSamples]) {
    expect(await compare(sample), sample).not.toMatch(/^-[A-Z]/m)
    const named = allKeys.filter((key) => sample.split(/[ ;]/).includes(key))
    for (const key of named.length > 0 ? named : (['a'] as const)) {
      for (const other of [readOf[key], key === 'n' ? 'SET n 0' : `DEL ${key}`]) {
        await compare(other, sample)
        await compare(sample, other)
      }
    }
  }
})

test('random pipelines have the same outcome as their commands in turn', async () => {
  const compare = await startComparing()
  const random = seededRandom(1)
  // A second member would make the replies of SPOP and the like random.
  const all = [...samples.filter((sample) => !/^(SADD|HSETNX)/.test(sample)), ...globalSamples]
  for (let run = runs(400); run > 0; run--)
    await compare(...Array.from({ length: 12 }, () => all[randomBelow(random, all.length)] as string))
})
