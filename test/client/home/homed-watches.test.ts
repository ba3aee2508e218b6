// Tests which notifications the replicator receives before all nodes have confirmed its watch.

import { expect, test } from 'vitest'
import { Writer } from '../../../dist/base/bytes.js'
import type { Key } from '../../../dist/base/units.js'
import { ClientEvents, type ClientEventsPorts } from '../../../dist/client/watch/client-events.js'
import { singleAddress } from '../../../dist/core/protocol/address.js'
import { writeCopy } from '../../../dist/core/protocol/changes-codec.js'
import { type Envelope, type Message, PlainEnvelope } from '../../../dist/core/protocol/envelope.js'
import { HomedWatches } from '../../../dist/owner/home/local-copies.js'
import { createGenerations, Generations } from '../../../dist/runtime/shared/generations.js'

const thread = 200

test('an unresponsive node does not delay the changes that the other nodes report', async () => {
  const sent: Envelope[] = []
  const events = new ClientEvents({
    thread,
    send: (envelope) => sent.push(envelope),
    generations: new Generations(createGenerations()),
    rOf: () => 2,
    timing: { now: () => 0, after: () => {}, every: () => () => {} },
  } as Partial<ClientEventsPorts> as ClientEventsPorts)
  const receive = (node: number, message: Message) =>
    events.receive(
      new PlainEnvelope(singleAddress('client', thread), singleAddress('host', node), 0, 0, message),
    )
  const nodes = [1, 2, 3].map((node) => ({ node, state: 'up', generation: 1 }) as const)
  events.nodesChanged({ type: 'nodes-changed', version: 1, nodes })
  const written: string[] = []
  const missed: string[] = []
  const watches = new HomedWatches(
    events,
    (key) => written.push(key),
    (until) => {
      missed.push('from now on')
      void until?.then(() => missed.push('until now'))
    },
  )
  watches.add(['carts'])
  expect(sent.map(({ to }) => to.node)).toEqual([1, 2, 3])
  for (const node of [1, 2]) receive(node, { type: 'following', number: 1 })
  const writer = new Writer(100)
  writeCopy(writer, 'carts\0ann' as Key, 1)
  receive(2, { type: 'changes', changes: writer.copy(), areSomeLost: false })
  await new Promise(setImmediate)
  expect([written, missed]).toEqual([['carts\0ann'], ['from now on']])
  receive(3, { type: 'following', number: 1 })
  await new Promise(setImmediate)
  expect(missed).toEqual(['from now on', 'until now'])
})
