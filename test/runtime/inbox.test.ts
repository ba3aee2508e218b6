// An inbox is a queue, for any sequence of additions and removals.

import fc from 'fast-check'
import { expect, test } from 'vitest'
import type { Envelope } from '../../dist/core/protocol/envelope.js'
import { Inbox } from '../../dist/runtime/inbox.js'

const envelope = (request: number) => ({ request }) as Envelope

test('every message comes out once, in FIFO order', () => {
  const step = fc.record({ pushed: fc.nat(40), taken: fc.integer({ min: 1, max: 20 }) })
  fc.assert(
    fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
      const inbox = new Inbox()
      const waiting: number[] = []
      let last = 0
      for (const { pushed, taken } of steps) {
        for (let i = 0; i < pushed; i++) {
          inbox.push(envelope(++last))
          waiting.push(last)
        }
        expect(inbox.length).toBe(waiting.length)
        expect(inbox.take(taken).map(({ request }) => request)).toEqual(waiting.splice(0, taken))
        expect(inbox.length).toBe(waiting.length)
      }
    }),
  )
})

test('taken messages stay valid while others are added', () => {
  const inbox = new Inbox()
  inbox.push(envelope(1))
  const taken = inbox.take(10)
  inbox.push(envelope(2))
  expect(taken).toEqual([envelope(1)])
})
