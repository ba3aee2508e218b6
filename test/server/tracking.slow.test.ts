// Tests client tracking without a server: the state that it retains, and its behavior while a node is
// unresponsive.

import { afterEach, expect, test, vi } from 'vitest'
import type { Command, Session, TrackingOptions } from '../../dist/server/commands/command.js'
import { setCommands } from '../../dist/server/commands/sets.js'
import { Tracking } from '../../dist/server/tracking.js'
import { fakeCluster } from './fake-cluster.js'

const options: TrackingOptions = { broadcast: undefined, skipsOwn: false, opts: undefined, redirect: 0 }
const get = { name: 'get', keys: [1, 1, 1], flags: ['readonly'] } as unknown as Command
const call = ['get', 'k'].map((text) => Buffer.from(text))

function connect(sessions: Map<number, Session>, id: number): Session {
  const bucket = { name: 'default' }
  const session = { id, database: 0, bucket, tracking: undefined, select() {} }
  sessions.set(id, session as unknown as Session)
  return session as unknown as Session
}

afterEach(() => void vi.useRealTimers())

test('closed connections are cleaned up even if the key that they read is never written', async () => {
  const sessions = new Map<number, Session>()
  const tracking = new Tracking(fakeCluster(), sessions)
  await tracking.start(connect(sessions, 1), options)
  for (let id = 2; id < 200; id++) {
    const session = connect(sessions, id)
    await tracking.start(session, options)
    if (session.tracking !== undefined) tracking.noteRead(session, session.tracking, get, call)
    tracking.stop(session)
    sessions.delete(id)
  }
  expect(tracking.counts.readers).toBeGreaterThan(0)
  expect(tracking.counts.readers).toBeLessThan(30)
})

test('CLIENT TRACKING times out if a node does not respond', async () => {
  vi.useFakeTimers()
  const cluster = fakeCluster()
  cluster.core.current.events.watch = () => new Promise(() => {})
  const sessions = new Map<number, Session>()
  const tracking = new Tracking(cluster, sessions)
  const session = connect(sessions, 1)
  const failed = expect(tracking.start(session, options)).rejects.toMatchObject({ code: 'unavailable' })
  await vi.advanceTimersByTimeAsync(10_000)
  await failed
  expect(session.tracking).toBeUndefined()
  expect(tracking.counts.clients).toBe(0)
})

test.each([
  ['2 a b LIMIT 1', 2],
  ['9 a b', 2],
  ['x a', 0],
  ['-1 a', 0],
])('SINTERCARD %s tracks %i keys', async (text, keys) => {
  const sessions = new Map<number, Session>()
  const tracking = new Tracking(fakeCluster(), sessions)
  const session = connect(sessions, 1)
  await tracking.start(session, options)
  const command = setCommands.find(({ name }) => name === 'sintercard')!
  const args = `sintercard ${text}`.split(' ').map((word) => Buffer.from(word))
  tracking.noteRead(session, session.tracking!, command, args)
  expect(tracking.counts.keys).toBe(keys)
})
