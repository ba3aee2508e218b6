// Tests which messages a thread's loop reports to admission control as requests.

import { expect, onTestFinished, test, vi } from 'vitest'
import { createDoorbells } from '../../../dist/runtime/threads/doorbell.js'
import { Loop } from '../../../dist/runtime/threads/loop.js'

test("the pages of the replicator's scan do not count as requests, which would throttle that scan", () => {
  const messages = [
    { type: 'fetch-page', since: 0 },
    { type: 'fetch-page', since: 1 },
  ]
  const transport = {
    startCount: 1,
    status: { setCounter: vi.fn() },
    keepAwake: vi.fn(),
    close: vi.fn(),
    gather(receive: (envelope: unknown) => void) {
      for (const message of messages) receive({ from: { kind: 'gateway' }, message })
    },
  }
  const dispatcher = { receive: vi.fn(), noteRequests: vi.fn() }
  const loop = new Loop(
    { bells: createDoorbells() } as never,
    1,
    dispatcher as never,
    transport as never,
    vi.fn(),
  )
  onTestFinished(() => loop.stop())
  loop['gather']()
  messages.shift()
  loop['gather']()
  expect(dispatcher.noteRequests.mock.calls.map(([requests]) => requests)).toEqual([1, 0])
  // The scan still keeps the cluster from going idle, so that a hung node is noticed.
  expect(transport.keepAwake).toHaveBeenCalledTimes(2)
})
