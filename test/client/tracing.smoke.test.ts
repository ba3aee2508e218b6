// Tracers see the calls of counters, maps and sets, and never get a value in place of a key.

import { tracingChannel } from 'node:diagnostics_channel'
import { expect, onTestFinished, test } from 'vitest'
import { openShared } from './helpers.js'

const cluster = await openShared({ threads: 0 })
const users = cluster.bucket('users', { conflicts: 'last-write-wins' })

/** Returns the messages of the calls that complete from now on. */
function listen(): object[] {
  const messages: object[] = []
  const subscribers = { asyncEnd: (message: object) => messages.push(message) }
  const requests = tracingChannel('ringspun:request')
  requests.subscribe(subscribers)
  onTestFinished(() => requests.unsubscribe(subscribers))
  return messages
}

test.each(['counter', 'map', 'set'])('every method of a %s is published once, with its key', async (type) => {
  const handle = users[type](type)
  const given = { 'counter.add': [2], 'map.put': [{ a: 1 }], 'map.add': ['n'], 'map.addTo': ['s', 'x'] }
  const internal = ['constructor', 'encodeFields']
  const names = Object.getOwnPropertyNames(Object.getPrototypeOf(handle))
  const messages = listen()
  for (const name of names.filter((each) => !internal.includes(each))) {
    const operation = `${type}.${name}`
    const usual = /counter|all|size/.test(operation) ? [] : name === 'deleteFrom' ? ['s', 'x'] : ['a']
    const result = await handle[name](...(given[operation] ?? usual))
    expect(messages.splice(0)).toEqual([{ operation, bucket: 'users', key: type, result }])
  }
})

test('a failed call of a counter is published with its error', async () => {
  const messages = listen()
  await expect(users.counter('limited').add(2, { max: 1 })).rejects.toThrow()
  expect(messages).toMatchObject([{ operation: 'counter.add', error: expect.any(Error) }])
})

test('putMany publishes its keys without values, even if an entry is invalid', async () => {
  const messages = listen()
  await users.putMany([['ann', 'secret']])
  await users.putMany(new Map([['bob', 'secret']]).entries())
  await expect(users.putMany([{ key: 'cy', value: 'secret' }, 'secret'])).rejects.toThrow()
  expect(messages.map(({ keys }) => keys)).toEqual([['ann'], undefined, []])
  expect((await users.get('bob')).value).toBe('secret')
})
