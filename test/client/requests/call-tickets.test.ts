// Tests in virtual time when an update or a transaction holds a place in the window for calls.

import { expect, test } from 'vitest'
import { CallTicket } from '../../../dist/client/requests/call-window.js'
import { pace } from '../../../dist/client/requests/pace.js'
import { stopTicks } from '../../../dist/client/requests/ticker.js'
import { CallDeadline } from '../../../dist/client/requests/window/deadline.js'
import { windowInitial } from '../../../dist/client/requests/window/window-limit.js'
import { isSent, start } from './virtual-window.js'

function startCalls() {
  const virtual = start()
  const calls = { window: virtual.window, onTick: () => stopTicks(calls.onTick) }
  const tickets = (length: number) =>
    Array.from({ length }, () => {
      const deadline = new CallDeadline(virtual.deadlines, 5_000, 'elastic')
      const ticket = new CallTicket(calls, { type: 'call', key: 'b\0k', kind: 0, weight: 1 }, deadline)
      void ticket.enter()
      return ticket
    })
  return { ...virtual, tickets }
}

test('a function that waits gives up its place within one turn, and one that has returned keeps it', async () => {
  const [waiting, returned] = startCalls().tickets(2)
  void waiting.awaitFunction(new Promise(() => {}))
  void returned.awaitFunction(Promise.resolve())
  await pace.nextTurn()
  expect([waiting.place, returned.place?.state]).toEqual([undefined, 'sent'])
})

test('a call whose function has run gets the next place, even while new calls are refused', async () => {
  const { state, tickets, serve, pass } = startCalls()
  const [slow] = tickets(1)
  void state.inFlight.pop().awaitFunction(new Promise(() => {}))
  await pace.nextTurn()
  pass(7_000, () => tickets(8) && serve(4))
  expect(tickets(1)[0].place).toBeUndefined()
  void slow.enter()
  expect(slow.place.lane.waiting.first === slow.place).toBe(true)
})

test('calls that write nothing keep their lane moving, but do not raise the limit', () => {
  const { state, window, tickets, pass, settle } = startCalls()
  const burst = tickets(1_000)
  pass(8_500, () => {
    const ticket = state.inFlight.shift()
    ticket.leave('moved-on')
    ticket.deadline.end(true)
    settle()
  })
  expect([burst.every(isSent), window.limit.requests]).toEqual([true, windowInitial])
})

test('calls that write raise the limit', () => {
  const { window, tickets } = startCalls()
  tickets(windowInitial)[0].leave('written')
  expect(window.limit.requests).toBe(windowInitial + 1)
})
