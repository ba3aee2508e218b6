// The check that a fallback does not deny a hint. The checker sees the hint only when the request and the
// response arrive, and in between, the fallback may delete it and store another for the same key.

import { expect, it } from 'vitest'
import { singleAddress, supervisorThread } from '../../../dist/core/protocol/address.js'
import type { Envelope, Message } from '../../../dist/core/protocol/envelope.js'
import { hashOf } from '../../../dist/core/ring/ring.js'
import { withMode } from '../../../dist/core/versions/mode.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { internalKey } from '../../../dist/lab/sim/client.js'
import { InvariantChecker } from '../../../dist/lab/sim/invariant-checker.js'
import { drainHints, preference, separate, startWorld, valuesAtEach } from './helpers.js'
import { holdsHint } from './internals.js'

function checkedWorld() {
  const world = startWorld({ seed: 1, nodes: 2, n: 1, partitions: 8 })
  const failures: string[] = []
  const checker = new InvariantChecker(
    world,
    (check) => void failures.push(check),
    () => true,
  )
  world.observers.push(checker)
  const [owner, fallback] = preference(world, 'key') as [number, number]
  const key = internalKey('key')
  const hash = hashOf(world.ring, key)
  const route = {
    from: singleAddress('gateway', supervisorThread),
    to: singleAddress('hinted-handoff', fallback),
  }
  let request = 0
  const send = (message: Message): Envelope => {
    const envelope = { ...route, request: ++request, deadline: world.now() + 5_000, message }
    world.client.sendTo(envelope)
    return envelope
  }
  const storeHint = (counter: number) => {
    const dot = { actor: 77, counter }
    const encoding = withMode(1, 'siblings', false, 1)
    const sibling = {
      dot,
      stamp: counter,
      expires: 0,
      deleted: false,
      encoding,
      value: Buffer.from(`v${counter}`),
    }
    const object = encodeObject({ clock: [{ ...dot, time: 1 }], siblings: [sibling] }, hash)
    send({ type: 'store-hint', owner, key, hash, object, level: 'os' })
  }
  const fetchHint = () => send({ type: 'fetch-hint', owner, key, hash })
  return { world, checker, failures, owner, fallback, storeHint, fetchHint }
}

it('a fallback may report no hint between delivering one and storing the next', () => {
  const { world, failures, owner, fallback, storeHint, fetchHint } = checkedWorld()
  const untilArrival = (type: Message['type'], node: number) => {
    let found: Message | undefined
    world.watch = ({ message, to }) => {
      if (message.type === type && to.node === node) found = message
    }
    expect(world.runUntil(() => found !== undefined)).toBe(true)
    expect(holdsHint(world, fallback, owner, 'key')).toBe(true)
    return found
  }
  storeHint(1)
  untilArrival('replicate', owner)
  // The acknowledgement, the read and the next hint wait in the fallback's mailbox, in this order.
  world.pause(fallback, 100)
  untilArrival('replicated', fallback)
  fetchHint()
  untilArrival('fetch-hint', fallback)
  storeHint(2)
  expect(untilArrival('hint-fetched', supervisorThread)).toEqual({ type: 'hint-fetched', owner })
  expect(failures).toEqual([])
  drainHints(world)
  expect(valuesAtEach(world, 'key')).toEqual([['v2']])
})

it('a fallback may not deny an undelivered hint, even if it has delivered an earlier one for the key', () => {
  const { world, checker, failures, owner, fallback, storeHint, fetchHint } = checkedWorld()
  storeHint(1)
  world.pass(10)
  drainHints(world)
  separate(world, owner, fallback)
  storeHint(2)
  world.pass(10)
  const asked = fetchHint()
  world.pass(10)
  expect(failures).toEqual([])
  const message = { type: 'hint-fetched', owner, object: undefined } as const
  checker.arrived({ ...asked, from: asked.to, to: asked.from, message })
  expect(failures).toEqual(['a keeper denies its hint'])
})
