// Tests how a host recognizes its own puts when the watch delivers them.

import { expect, it } from 'vitest'
import type { Home, Revision } from '../../dist/replication/home.js'
import { OwnPuts } from '../../dist/replication/own-puts.js'
import { VirtualTime } from './virtual-time.js'

const put = { key: 'carts\0ann', bytes: Buffer.from('milk'), diesAt: 7 }
const entryOf = (revision: Revision, text = 'milk') => ({
  revision,
  bytes: Uint8Array.from(Buffer.from(text)),
})

function begin(answer: Home['put']) {
  const time = new VirtualTime()
  const now = () => time.now
  const own = new OwnPuts({ put: answer }, { now, wall: now, after: (ms, run) => time.after(ms, run) })
  return { own, time }
}

it('an acknowledged put is recognized exactly once', async () => {
  const { own } = begin(async () => 5)
  expect(await own.put('name', put, 0)).toBe(5)
  expect(own.match('other', entryOf(5))).toBeUndefined()
  expect(own.match('name', entryOf(5))).toMatchObject({ key: 'carts\0ann', diesAt: 7 })
  expect(own.match('name', entryOf(5))).toBeUndefined()
})

it('the watch acknowledges a put if the home does not respond', async () => {
  const { own, time } = begin(() => new Promise(() => {}))
  const [told, silent] = [own.put('name', put, 0), own.put('silent', put, 0)]
  expect(own.match('name', entryOf(4, 'eggs'))).toBeUndefined()
  expect(own.match('name', entryOf(5))).toBeDefined()
  expect(await told).toBe(5)
  expect(own.bytesInFlight).toBe(4)
  const failed = expect(silent).rejects.toThrow('the home did not respond to a put')
  await time.pass(6_000)
  await failed
  expect(own.bytesInFlight).toBe(0)
})

it.each([
  ['the home has given the revision to another host', entryOf(5, 'eggs')],
  ['another host has since uploaded the same object', entryOf(6)],
])("an entry is not mistaken for the host's own put if %s", async (_why, entry) => {
  const { own } = begin(async () => 5)
  await own.put('name', put, 0)
  expect(own.match('name', entry)).toBeUndefined()
})

it.each([
  ['was refused', async () => 'changed' as const],
  ['has failed', () => Promise.reject(new Error('no connection'))],
])("an entry is not recognized as the host's own put if that put %s", async (_how, answer) => {
  const { own } = begin(answer)
  await own.put('name', put, 0).catch(() => {})
  expect(own.match('name', entryOf(5))).toBeUndefined()
})
