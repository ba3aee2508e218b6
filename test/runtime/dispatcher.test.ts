// Tests a dispatcher in isolation. It responds on behalf of the recipient to every request that cannot be
// delivered or has expired. A turn handles a bounded number of messages, and timers fire without messages.

import { describe, expect, it } from 'vitest'
import { limits } from '../../dist/base/limits.js'
import { type Address, singleAddress, vnodeAddress } from '../../dist/core/protocol/address.js'
import type { Envelope, Message } from '../../dist/core/protocol/envelope.js'
import { createRing, hashOf } from '../../dist/core/ring/ring.js'
import { NodeDispatcher } from '../../dist/runtime/node-dispatcher.js'
import type { NodePorts, Posted } from '../../dist/runtime/ports.js'
import { handDriven, key } from './hand-driven.js'

const ring = createRing({ epoch: 1, partitions: 4, copies: 2, nodes: [1, 2], hash: 'halfsip', seed: [1, 2] })
const client = singleAddress('client', 1)
const here = singleAddress('gateway', 1)
const hash = hashOf(ring, key('k'))
const get = { type: 'get', key: key('k'), hash, conflicts: 'siblings', n: 2, r: 2, pr: 0 } as const
const fetchMessage = { type: 'fetch', key: key('k'), hash, n: 3 } as const

interface Bench {
  readonly host: NodeDispatcher
  readonly outside: Envelope[]
  readonly posted: Envelope[]
  readonly clock: { now: number }
  readonly say: (to: Address, from: Address, message: Message, deadline?: number) => void
  readonly run: () => void
}

function bench(post: (envelope: Envelope) => Posted = () => 'sent'): Bench {
  const driven = handDriven()
  const ports: NodePorts = {
    ...driven.ports,
    post: (envelope) => {
      driven.posted.push(envelope)
      return post(envelope)
    },
  }
  const host = new NodeDispatcher(ports)
  let request = 0
  const say: Bench['say'] = (to, from, message, deadline = 0) =>
    host.receive({ to, from, request: ++request, deadline, message })
  const run = () => {
    do host.step()
    while (host.hasWork())
  }
  const self = singleAddress('host', 1)
  say(self, self, { type: 'ring-changed', ring })
  const nodes = [1, 2].map((node) => ({ node, state: 'up', generation: 1 }) as const)
  say(self, self, { type: 'nodes-changed', version: 1, nodes })
  run()
  return { host, outside: driven.outside, posted: driven.posted, clock: driven.clock, say, run }
}

describe('an undeliverable message', () => {
  it('to a dead node fails immediately on behalf of that node', () => {
    const { say, run, outside } = bench(() => 'dead')
    say(here, client, get)
    run()
    expect(outside).toMatchObject([
      {
        to: client,
        message: { type: 'get-failed', code: 'unavailable', details: { needed: 2, reached: 1 } },
      },
    ])
  })

  it('to a full mailbox counts as a failed replica', () => {
    const { say, run, outside } = bench(() => 'full')
    say(here, client, { ...get, r: 1 })
    run()
    expect(outside).toMatchObject([{ message: { type: 'get-answered', object: undefined } }])
  })

  it('is dropped without a refusal if it is a response', () => {
    const { say, run, posted } = bench(() => 'dead')
    say(vnodeAddress(1, 0), singleAddress('gateway', 2), fetchMessage)
    run()
    expect(posted.map(({ message }) => message.type)).toEqual(['fetched'])
  })
})

describe('deadlines', () => {
  const elsewhere = singleAddress('gateway', 2)

  it.each([
    { message: fetchMessage, response: 'fetch-failed' },
    {
      message: { type: 'replicate', key: key('k'), hash, object: Buffer.from('x'), level: 'os' },
      response: 'replicate-failed',
    },
    {
      message: {
        type: 'fetch-page',
        prefix: '',
        after: '',
        limit: 1,
        begunAt: 0,
        since: 0,
        form: 'versions',
        n: 1,
        asOf: 0,
      },
      response: 'page-failed',
    },
  ] as const)('an expired $message.type is not executed, and receives $answer', ({ message, response }) => {
    const { say, run, posted, clock } = bench()
    say(vnodeAddress(1, 0), elsewhere, message, clock.now - 1)
    run()
    expect(posted).toMatchObject([
      { to: elsewhere, from: vnodeAddress(1, 0), message: { type: response, code: 'expired' } },
    ])
  })

  it('a request is still executed exactly at its deadline', () => {
    const { say, run, posted, clock } = bench()
    say(vnodeAddress(1, 0), elsewhere, fetchMessage, clock.now)
    run()
    expect(posted).toMatchObject([{ message: { type: 'fetched' } }])
  })

  it('a timer alone fails a request that has no response by its deadline', () => {
    const { host, say, run, outside, clock } = bench()
    say(here, client, get, clock.now + 100)
    run()
    expect(outside).toEqual([])
    for (let i = 0; i < 20 && outside.length === 0; i++) {
      clock.now = host.nextDue() as number
      run()
    }
    expect(outside).toMatchObject([
      { message: { type: 'get-failed', code: 'deadline', details: { needed: 2, reached: 1 } } },
    ])
    expect(clock.now).toBeLessThan(1_000 + 150)
    run()
    // The only remaining timer is the scan for hints of an earlier incarnation.
    expect(host.nextDue()).toBeGreaterThanOrEqual(1_200)
  })
})

describe('a turn', () => {
  it('handles a bounded number of messages, and leaves the rest to later turns, in order', () => {
    const { host, say, posted } = bench()
    const count = limits.turnMessagesMax * 2 + 10
    const elsewhere = singleAddress('gateway', 2)
    for (let i = 0; i < count; i++) say(vnodeAddress(1, i % 4), elsewhere, fetchMessage)
    host.step()
    expect(posted).toHaveLength(limits.turnMessagesMax)
    expect(host.queued).toBe(count - limits.turnMessagesMax)
    host.step()
    host.step()
    expect(posted).toHaveLength(count)
    const order = posted.map(({ request }) => request)
    expect(order).toEqual([...order].sort((a, b) => a - b))
    expect(host.hasWork()).toBe(false)
  })
})

describe('node status updates', () => {
  it('are ignored if they are outdated', () => {
    const { say, run, outside } = bench(() => 'sent')
    const self = singleAddress('host', 1)
    const view = (version: number, state: 'up' | 'down') =>
      say(self, self, {
        type: 'nodes-changed',
        version,
        nodes: [
          { node: 1, state: 'up', generation: 1 },
          { node: 2, state, generation: 1 },
        ],
      })
    view(3, 'down')
    view(2, 'up')
    say(here, client, get)
    run()
    expect(outside).toMatchObject([{ message: { type: 'get-failed', code: 'unavailable' } }])
  })
})
