// Tests the Redis tier's invalidation log against a stream in memory, whose replies a test can hold back.

import { setImmediate as turn } from 'node:timers/promises'
import { expect, test } from 'vitest'
import type { Argument } from '../../dist/adapters/redis-tier/client.js'
import {
  entriesMax,
  type Invalidation,
  InvalidationLog,
} from '../../dist/adapters/redis-tier/invalidation-log.js'

class Stream {
  entries: [id: number, fields: Buffer[]][] = []
  time = 1_000
  /** The number of entries in the reply to each XRANGE. */
  readonly replies: number[] = []
  /** If set, it receives a function for each XRANGE that delivers the reply. */
  held: (() => void)[] | undefined

  async send([name]: readonly Argument[], _key: Buffer, args: readonly Argument[] = []): Promise<unknown> {
    if (name === 'XADD')
      return this.entries.push([++this.time, args.slice(4).map((each) => Buffer.from(each))])
    const from = Number.parseInt(String(args[0]), 10) || 0
    const reply = this.entries.filter(([id]) => id >= from).map(([id, fields]) => [`${id}-0`, fields])
    this.replies.push(reply.length)
    const { held } = this
    if (held !== undefined) await new Promise<void>((resolve) => held.push(resolve))
    return reply
  }

  open(writer: string, timeout = 60_000) {
    const reported: (Invalidation['tags'] | 'lost')[] = []
    const log = new InvalidationLog(this, Buffer.from('log'), Buffer.from(writer), timeout, (entry) =>
      reported.push(entry === undefined ? 'lost' : entry.tags),
    )
    return { log, reported }
  }
}

async function twoHosts(timeout?: number) {
  const stream = new Stream()
  const [{ log, reported }, { log: other }] = [stream.open('one', timeout), stream.open('other')]
  await log.read()
  return { stream, log, reported, invalidate: (tag: string) => other.append({ tags: [tag], how: 'gone' }) }
}

test('concurrent calls on a new host download the invalidation log once', async () => {
  const { stream, invalidate } = await twoHosts()
  for (let id = 1; id < 500; id++) await invalidate(`tag-${id}`)
  stream.replies.length = 0
  const { log } = stream.open('new')
  await Promise.all(Array.from({ length: 1_000 }, () => log.read()))
  expect(stream.replies).toEqual([500, 1])
})

test('a call does not share a read of the log that began before it', async () => {
  const { stream, log, invalidate } = await twoHosts()
  const value = { epoch: log.epoch, tags: ['lamps'] }
  stream.held = []
  void log.read()
  await invalidate('lamps')
  const later = log.read()
  stream.held[0]?.()
  stream.held = undefined
  await later
  expect(log.isVoid(value)).toBe(true)
})

test('an overdue read of the log neither blocks later reads nor undoes them', async () => {
  const { stream, log, reported, invalidate } = await twoHosts(1)
  const held: (() => void)[] = []
  stream.held = held
  void log.read()
  stream.held = undefined
  await invalidate('lamps')
  await log.read()
  const { epoch } = log
  held[0]?.()
  await turn()
  expect([log.epoch, reported]).toEqual([epoch, [['lamps']]])
})

test.each([
  ['later', 5_000],
  ['earlier', 990],
])('values from before a lost log are invalid if its successor has %s IDs', async (_, time) => {
  const { stream, log, reported, invalidate } = await twoHosts()
  const value = { epoch: log.epoch, tags: ['lamps'] }
  await invalidate('lamps')
  Object.assign(stream, { entries: [], time })
  const { log: started } = stream.open('new')
  await started.read()
  stream.time += 100
  await invalidate('desks')
  for (const each of [started, log]) {
    await each.read()
    expect(each.isVoid(value)).toBe(true)
    expect(each.isVoid({ epoch: each.epoch, tags: ['lamps', 'desks'] })).toBe(false)
  }
  expect(reported).toEqual(['lost', [], ['desks']])
})

test('a running host keeps a value valid through more invalidations than the log holds', async () => {
  const { stream, log, invalidate } = await twoHosts()
  const { epoch } = log
  for (let round = 0; round < 2; round++) {
    for (let count = 0; count < 0.51 * entriesMax; count++) await invalidate('desks')
    await log.read()
    stream.entries = stream.entries.slice(-entriesMax)
  }
  expect(['lamps', 'desks'].map((tag) => log.isVoid({ epoch, tags: [tag] }))).toEqual([false, true])
})

test('a read fails if Redis evicts the log as soon as it is started', async () => {
  const log = new InvalidationLog(
    { send: async () => [] },
    Buffer.from('log'),
    Buffer.from('one'),
    1,
    () => {},
  )
  await expect(log.read()).rejects.toMatchObject({ code: 'tier-failed' })
})
