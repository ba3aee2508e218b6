// A cache's entries during a transfer. Any node may evict the latest version of a key, and an older copy must
// not take its place.

import { expect, test } from 'vitest'
import { cacheBucketPrefix } from '../../../dist/base/internal-key.js'
import { hashOf, partitionOf } from '../../../dist/core/ring/ring.js'
import { keyInBucket } from '../../../dist/lab/sim/client.js'
import { answerOf, hintsOf, mustPut, nodeOf, sendAway, startWorld, values } from '../../lab/sim/helpers.js'

const keys = Array.from({ length: 40 }, (_, index) => `k${index}`)
const [replaced, untouched] = [keys.slice(0, 20), keys.slice(20)]
const inCache = { bucket: `${cacheBucketPrefix}pages`, conflicts: 'last-write-wins', n: 1 } as const
const atPrimary = { w: 1, pw: 1, dw: 0, level: 'memory' } as const
const set = (world, key, value) => mustPut(world, key, value, { ...inCache, ...atPrimary })
const read = (world, among) => among.flatMap((key) => values(world, key, { ...inCache, r: 1 }))

const primaryOf = ({ ring }, key) =>
  ring.owners[partitionOf(ring, hashOf(ring, keyInBucket(inCache.bucket, key)))]

function evict(world, node, key) {
  const internal = keyInBucket(inCache.bucket, key)
  nodeOf(world, node).storage.memory.remove(internal, hashOf(world.ring, internal))
}

/** Makes two nodes start to swap their partitions, and holds back the messages of one type. */
function pausedTransfer(type, copies) {
  const world = startWorld({ seed: 1, nodes: 2, n: copies, partitions: 2 })
  const [source, receiver] = world.ring.owners
  for (const key of keys) set(world, key, 'old')
  const { network } = world
  const send = network.send.bind(network)
  const link = { held: [], isHolding: true, losesCopies: false }
  network.send = (delivery) => {
    const { message, from, to } = delivery.envelope
    if (link.losesCopies && message.type === 'replicate' && from.node !== to.node) return
    if (link.isHolding && message.type === type) link.held.push(delivery)
    else send(delivery)
  }
  world.change([receiver, source])
  expect(world.runUntil(() => link.held.length >= 2)).toBe(true)
  const finish = () => {
    Object.assign(link, { isHolding: false, losesCopies: false })
    for (const delivery of link.held) send(delivery)
    expect(world.runUntil(() => world.ring.change === undefined, 120_000)).toBe(true)
  }
  return { world, link, finish }
}

test.each([
  ['a page', 'page-fetched', 1],
  ['a sync', 'fetched', 2],
])('a late copy from %s does not replace a forwarded entry that was evicted', (_, type, copies) => {
  const { world, finish } = pausedTransfer(type, copies)
  for (const key of replaced) set(world, key, 'new')
  world.pass(20)
  for (const key of replaced) for (const node of [1, 2]) evict(world, node, key)
  finish()
  expect(read(world, replaced)).not.toContain('old')
  expect(read(world, untouched)).toEqual(untouched.map(() => 'old'))
})

test.each([
  ['evicted', []],
  ['kept', replaced.map(() => 'new')],
])(
  'a receiver that missed a write does not serve the old entry, if the source has %s it',
  (fate, expected) => {
    const { world, link, finish } = pausedTransfer('take-over', 1)
    link.losesCopies = true
    for (const key of replaced) set(world, key, 'new')
    world.pass(20)
    if (fate === 'evicted') for (const key of replaced) evict(world, primaryOf(world, key), key)
    finish()
    expect(read(world, replaced)).toEqual(expected)
    expect(read(world, untouched)).toEqual(untouched.map(() => 'old'))
  },
)

test('a write to a receiver that dies after the takeover leaves no hint', () => {
  const { world } = pausedTransfer('transfer-done', 1)
  const key = keys.find((each) => primaryOf(world, each) === 1) as string
  const { network } = world
  const send = network.send.bind(network)
  network.send = (delivery) => {
    const { message, to } = delivery.envelope
    if (message.type !== 'replicate' || to.node !== 2) send(delivery)
  }
  const request = world.client.put(key, 'new', { ...inCache, ...atPrimary, via: 1 })
  world.pass(5)
  sendAway(world, [2])
  expect(world.runUntil(() => request.response !== undefined)).toBe(true)
  world.pass(100)
  expect(hintsOf(world)).toEqual({})
})

test('a former primary does not pass on a late attempt of a write that has been replaced', () => {
  const { world, finish } = pausedTransfer('transfer-done', 1)
  const key = keys.find((each) => primaryOf(world, each) === 1) as string
  const { network } = world
  const send = network.send.bind(network)
  const late = []
  network.send = (delivery) => {
    const { message, to } = delivery.envelope
    if (message.type === 'put' && to.kind === 'vnode' && to.node === 1) late.push(delivery)
    else send(delivery)
  }
  const first = world.client.put(key, 'first', { ...inCache, ...atPrimary, via: 2 })
  expect(world.runUntil(() => late.length > 0)).toBe(true)
  finish()
  expect(answerOf(world, first).type).toBe('put-answered')
  set(world, key, 'second')
  evict(world, 2, key)
  network.send = send
  for (const delivery of late) send(delivery)
  world.pass(100)
  expect(read(world, [key])).toEqual([])
})
