// A thread with a long backlog still shows that it is running, so that no other thread takes it for hung.

import { expect, onTestFinished, test, vi } from 'vitest'
import { Inbox } from '../../../dist/runtime/inbox.js'
import { Router } from '../../../dist/runtime/router.js'
import { now } from '../../../dist/runtime/threads/clock.js'
import { HeartbeatTimer } from '../../../dist/runtime/threads/heartbeat-timer.js'

const from = { kind: 'gateway', node: 0 }
const typesOf = (envelopes) => envelopes.map(({ message }) => message.type)

test('a probe is handled ahead of the backlog, whose order stays the same', () => {
  const router = new Router({ thread: 1, now: () => 0, wall: () => 0 })
  for (const type of ['put', 'fetch', 'replicate', 'put', 'fetch'])
    router.receive({ from, message: { type } })
  router.inbox.take(1)
  router.receive({ from, message: { type: 'probe' } })
  expect(typesOf(router.inbox.take(9))).toEqual(['probe', 'fetch', 'replicate', 'put', 'fetch'])
})

test("the copies of a replication batch count toward a turn's limit", () => {
  const inbox = new Inbox()
  for (let count = 0; count < 5; count++)
    inbox.push({ message: { type: 'replicate-run', levels: Array(100) } })
  expect([inbox.takeWork(128).length, inbox.takeWork(1).length, inbox.length]).toEqual([2, 1, 2])
})

test('a thread that does not yield sends heartbeats between its turns, but not after each one', () => {
  const beat = vi.fn()
  const timer = new HeartbeatTimer({ isIdle: false }, beat)
  onTestFinished(() => timer.stop())
  for (const until = now() + 110; now() < until;);
  timer.betweenTurns()
  timer.betweenTurns()
  expect(beat).toHaveBeenCalledOnce()
})
