// The events that a watch receives from the nodes of a simulated cluster, in each kind of bucket.

import { describe, expect, test } from 'vitest'
import { type BucketWatch, BucketWatches } from '../../../dist/client/watch/bucket-watches.js'
import { singleAddress } from '../../../dist/core/protocol/address.js'
import { readOperation } from '../../../dist/core/protocol/write.js'
import { encodeLock, lockCodec } from '../../../dist/core/versions/lock-version.js'
import { type SimWrite, simBucket } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { copyAt, mustGet, mustPut, startWorld, takeDown, untilFlushed } from '../../lab/sim/helpers.js'

/** Returns a function that waits, and then takes the types of the events so far. */
function watch(world: World, { alsoCopied = undefined as BucketWatch['emit'] | undefined } = {}) {
  const timing = { now: () => world.now(), after: () => {}, every: () => () => {} }
  const watches = new BucketWatches(world.generations, () => 2, timing)
  const types: string[] = []
  const all = { bucket: simBucket, prefix: '', isActive: true }
  watches.add({ ...all, emit: ({ type }) => types.push(type) })
  if (alsoCopied !== undefined) watches.add({ ...all, emit: alsoCopied, copied: () => {} })
  world.client.onNotice = ({ message }) => message.type === 'changes' && watches.receive(message)
  const message = {
    type: 'follow',
    number: 1,
    isWhole: true,
    watched: watches.watched(),
    subscribers: [],
  } as const
  const from = singleAddress('client', 0)
  for (const node of world.nodes.keys())
    world.client.sendTo({ to: singleAddress('host', node), from, request: 0, deadline: 0, message })
  world.pass(10)
  return (ms = 300) => {
    world.pass(ms)
    watches.sweep()
    return types.splice(0)
  }
}

const exact = { conflicts: 'last-write-wins', exact: true, pw: 2, dw: 2 } as const
const kinds: [string, SimWrite][] = [
  ['siblings', {}],
  ['last-write-wins', { conflicts: 'last-write-wins' }],
  ['exact', exact],
]

function start(kind: SimWrite = {}, warms = true) {
  const world = startWorld({ seed: 1, nodes: 3, warms })
  const write = (options: SimWrite = {}, key = 'k') =>
    mustPut(world, key, 'v', { ...kind, ...options }).context
  return { world, write }
}

describe.each(kinds)('events in a bucket of the kind %s', (_, kind) => {
  test('a delete is reported only if it removes a value', () => {
    const { world, write } = start(kind)
    const events = watch(world)
    write({ change: 'delete' })
    write({ change: 'delete', context: write() })
    write({ change: 'delete' })
    expect(events()).toEqual(['put', 'delete'])
  })

  test('an expiry that is set to the past is one delete', () => {
    const { world, write } = start(kind)
    const events = watch(world)
    for (const agoMs of [2, 60_000]) {
      write()
      write({ change: 'touch', expires: world.wall() - agoMs })
      expect(events()).toEqual(['put', 'delete'])
    }
  })

  test('a new key whose ttl has passed while its put waited still has both events', () => {
    const { world, write } = start(kind)
    const events = watch(world)
    write({ expires: world.wall() - 100 })
    expect(events()).toEqual(['put', 'expire'])
  })

  test('a value that is deleted after its expiry has one expire event', () => {
    const { world, write } = start(kind)
    const events = watch(world)
    for (const afterMs of [1, 400]) {
      const expires = world.wall() + 200
      const context = write({ expires })
      world.pass(expires + afterMs - world.wall())
      write({ change: 'delete', context })
      expect(events()).toEqual(['put', 'expire'])
    }
  })
})

test.each([false, true])(
  'reads of an exact bucket in a new term cause no events (a node is down: %s)',
  (isDown) => {
    const { world, write } = start(exact)
    write({}, 'kept')
    write({ expires: world.wall() + 50 }, 'expired')
    write({ change: 'delete', context: write({}, 'deleted') }, 'deleted')
    untilFlushed(world)
    world.crash('process')
    world.start()
    world.pass(1_000)
    if (isDown) takeDown(world, [3])
    const events = watch(world)
    for (const key of ['kept', 'expired', 'deleted', 'missing'])
      mustPut(world, key, readOperation, { ...exact, change: 'operation' })
    expect(events()).toEqual([])
  },
)

test.each([0, 201])('a value with a ttl of 200 ms that is locked after %i ms has one expire event', (ms) => {
  const { world, write } = start(exact)
  const events = watch(world)
  const expires = world.wall() + 200
  write({ expires })
  const before = copyAt(world, 1, 'k')?.encoded
  world.pass(ms)
  const { context } = mustPut(world, 'k', encodeLock('t'.repeat(16), 0, before), {
    ...exact,
    encoding: lockCodec,
  })
  world.pass(500)
  write({ expires, context, condition: 'unchanged' })
  expect(events()).toEqual(['put', 'expire'])
})

test('the removal of a sibling is a put while another one is live', () => {
  const { world, write } = start()
  const [first, second] = [write(), write()]
  write({ expires: world.wall() + 1_000 })
  world.pass(50)
  const events = watch(world)
  write({ change: 'delete', context: first })
  expect(events()).toEqual(['put'])
  expect(events(1_200)).toEqual(['put'])
  write({ change: 'delete', context: second })
  expect(events()).toEqual(['delete'])
})

test.each(['the redo log', 'warming', 'a get'])(
  'siblings that %s has loaded after a restart have an event for each expiry',
  (source) => {
    const { world, write } = start({ w: 3, dw: 3 }, source === 'warming')
    for (const hours of [1, 2, 3]) write({ expires: world.wall() + hours * 3_600_000 })
    if (source !== 'the redo log') untilFlushed(world)
    world.crash('process')
    world.start()
    if (source === 'a get') mustGet(world, 'k')
    const events = watch(world)
    expect(events(1_000)).toEqual([])
    for (const type of ['put', 'put', 'expire']) {
      world.wallOffset += 3_600_000
      expect(events(1_200)).toEqual([type])
    }
  },
)

test('the replicator learns of the delete of a missing key, which another host may have', () => {
  const { world, write } = start()
  const replicated: string[] = []
  const events = watch(world, { alsoCopied: ({ type }) => replicated.push(type) })
  write({ change: 'delete' })
  expect([events(), replicated]).toEqual([[], ['delete']])
})
