// The gateway reads the replicas of an exact bucket from shared memory: before a decision, and to answer a
// get while the key's stripe is settled. Each scenario fails if one of the rules in memory-read.ts is left
// out.

import { describe, expect, it } from 'vitest'
import { deciderWord, nodeIn, stripeOf, timestampIn } from '../../../dist/actors/deciders.js'
import { limits } from '../../../dist/base/limits.js'
import type { NodeId } from '../../../dist/base/units.js'
import { KeyWords } from '../../../dist/core/ring/key-words.js'
import { hashOf } from '../../../dist/core/ring/ring.js'
import type { StoredObject } from '../../../dist/core/versions/object.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { internalKey, simBucket, textsOf } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import type { WorldOptions } from '../../../dist/lab/sim/world-options.js'
import {
  answerOf,
  askVnode,
  copyAt,
  drainHints,
  mustPut,
  partitionOfKey,
  preference,
  put,
  sendAway,
  separate,
  settle,
  startWorld,
  values,
} from '../../lab/sim/helpers.js'

const exact = { exact: true, conflicts: 'last-write-wins', w: 2, dw: 2, pw: 2, level: 'disk' } as const
const read = { conflicts: 'last-write-wins', w: 2 } as const
const nodes = [1, 2, 3]

function start(options: Partial<WorldOptions> = {}): World {
  const world = startWorld({ seed: 1, nodes: 3, partitions: 8, ...options })
  drainHints(world)
  return world
}

/** Returns the types of the requests that reach replicas while `act` runs. */
function requestsDuring(world: World, act: () => void): string[] {
  const types: string[] = []
  world.watch = ({ to, message }) => {
    if (to.kind === 'vnode' && (message.type === 'fetch' || message.type === 'put')) types.push(message.type)
  }
  act()
  world.watch = undefined
  return types
}

/** Makes the ownership word name this node, which starts a term with its next request. */
function appoint(world: World, node: NodeId): void {
  const partition = partitionOfKey(world, 'k')
  const word = world.deciders.read(partition)
  world.deciders.replace(partition, word, deciderWord(timestampIn(word) + 1, node))
}

/** Returns another key of the same partition as 'k', in the same stripe or in a different one. */
function neighbor(world: World, sharesStripe = true): string {
  const stripe = (key: string) => stripeOf(hashOf(world.ring, internalKey(key)))
  for (let at = 0; ; at++) {
    const key = `other ${at}`
    const isNear = partitionOfKey(world, key) === partitionOfKey(world, 'k')
    if (isNear && (stripe(key) === stripe('k')) === sharesStripe) return key
  }
}

function stampAt(world: World, node: NodeId): number {
  return copyAt(world, node, 'k')?.siblings[0]?.stamp as number
}

describe('the read before a decision', () => {
  it('sends no message to the replicas', () => {
    const world = start()
    const { context } = mustPut(world, 'k', 'first', exact)
    const update = () => mustPut(world, 'k', 'second', { ...exact, context, condition: 'unchanged' })
    expect(requestsDuring(world, update)).toEqual(['put'])
  })

  it.each(nodes)('finds a write that node %i has missed, when that node decides next', (behind) => {
    const world = start()
    const [decider, other] = nodes.filter((node) => node !== behind) as [NodeId, NodeId]
    appoint(world, decider)
    separate(world, decider, behind)
    const writing = world.client.put('k', 'first', { ...exact, timeoutMs: 20_000 })
    expect(answerOf(world, writing)).toMatchObject({ type: 'put-answered' })
    expect([behind, other].map((node) => textsOf(copyAt(world, node, 'k')))).toEqual([[], ['first']])
    appoint(world, behind)
    const requests = requestsDuring(world, () =>
      expect(put(world, 'k', 'second', { ...exact, condition: 'absent' })).toMatchObject({
        code: 'condition-failed',
      }),
    )
    expect(requests).not.toContain('fetch')
  })
})

describe('an exact get', () => {
  it('needs no message after a write was acknowledged, also for a missing key', () => {
    const world = start()
    mustPut(world, 'k', 'first', exact)
    const requests = requestsDuring(world, () => {
      expect(values(world, 'k', read)).toEqual(['first'])
      expect(values(world, neighbor(world), read)).toEqual([])
    })
    expect(requests).toEqual([])
  })

  it('waits for an open write of another gateway that all replicas hold in memory', () => {
    const world = start()
    mustPut(world, 'k', 'first', exact)
    const word = () => world.deciders.read(partitionOfKey(world, 'k'))
    const before = word()
    world.client.put('k', 'second', { ...exact, via: 3 })
    world.runUntil(() => word() !== before)
    for (const replica of [2, 3]) world.network.clog(replica, 1, 100)
    world.pass(20)
    expect(nodes.map((node) => textsOf(copyAt(world, node, 'k')))).toEqual(Array(3).fill(['second']))
    const begun = world.now()
    expect(values(world, 'k', read)).toEqual(['second'])
    expect(world.now() - begun).toBeGreaterThan(50)
  })

  it('sees an earlier write of its own gateway that was not awaited', () => {
    const world = start()
    mustPut(world, 'k', 'first', exact)
    world.client.put('k', 'second', exact)
    expect(values(world, 'k', read)).toEqual(['second'])
  })

  it('asks the decider while a write of the stripe is in doubt, until that key has been read', () => {
    const world = start()
    const other = neighbor(world)
    mustPut(world, other, 'first', exact)
    for (const replica of [2, 3]) world.network.clog(replica, 1, 200)
    expect(put(world, 'k', 'in doubt', { ...exact, timeoutMs: 50 })).toMatchObject({ code: 'deadline' })
    world.pass(1_000)
    drainHints(world)
    mustPut(world, other, 'second', exact)
    expect(requestsDuring(world, () => values(world, other, read))).toEqual(['put'])
    expect(values(world, 'k', read)).toEqual(['in doubt'])
    expect(requestsDuring(world, () => values(world, other, read))).toEqual([])
  })

  it('needs no message beside an open write of another stripe', () => {
    const world = start()
    const other = neighbor(world, false)
    mustPut(world, other, 'first', exact)
    for (const replica of [2, 3]) world.network.clog(replica, 1, 200)
    world.client.put('k', 'open', exact)
    world.pass(20)
    expect(requestsDuring(world, () => expect(values(world, other, read)).toEqual(['first']))).toEqual([])
  })

  it('asks the decider until the last open write of its stripe has ended', () => {
    const world = start()
    const other = neighbor(world)
    mustPut(world, 'k', 'first', exact)
    const hash = hashOf(world.ring, internalKey('k'))
    const isSettled = () => world.deciders.settledTerm(partitionOfKey(world, 'k'), hash) !== undefined
    for (const replica of [2, 3]) world.network.clog(replica, 1, 50)
    const first = world.client.put(other, 'ends first', exact)
    world.pass(20)
    for (const replica of [2, 3]) world.network.clog(1, replica, 200)
    const second = world.client.put('k', 'ends last', exact)
    expect(answerOf(world, first).type).toBe('put-answered')
    expect(isSettled()).toBe(false)
    expect(answerOf(world, second).type).toBe('put-answered')
    expect(isSettled()).toBe(true)
  })

  it.each([0, 1])('writes nothing after a crash, when read through gateway %i', (via) => {
    const world = start()
    mustPut(world, 'k', 'first', exact)
    world.crashAndRestart('process', 1)
    settle(world)
    drainHints(world)
    world.pass(2_000)
    const before = stampAt(world, 1)
    expect(values(world, 'k', { ...read, ...(via > 0 && { via }) })).toEqual(['first'])
    const refused = put(world, 'k', 'second', { ...exact, condition: 'absent' })
    expect(refused).toMatchObject({ code: 'condition-failed' })
    expect(nodes.map((node) => stampAt(world, node))).toEqual([before, before, before])
  })

  it('rewrites a version of an earlier term that a replica has not fsynced yet', () => {
    const world = start()
    mustPut(world, 'k', 'first', exact)
    world.pass(20)
    const stamp = stampAt(world, 3)
    expect([1, 2, 3].map((node) => world.deciders.areSynced([node], stamp))).toEqual([true, true, false])
    world.pass(2_000)
    expect(world.deciders.areSynced(nodes, stamp)).toBe(true)
    world.crashAndRestart('process', 1)
    settle(world)
    drainHints(world)
    world.deciders.publishUnsynced(3, stamp)
    expect(values(world, 'k', read)).toEqual(['first'])
    expect(stampAt(world, 1)).toBeGreaterThan(stamp)
  })

  it('needs no message for a version of an earlier term once no stray copy can arrive', () => {
    const world = start()
    mustPut(world, 'k', 'first', exact)
    appoint(world, 2)
    mustPut(world, neighbor(world), 'starts the term', exact)
    world.pass(limits.transitMsMax + 1)
    expect(requestsDuring(world, () => expect(values(world, 'k', read)).toEqual(['first']))).toEqual([])
  })

  it('first rewrites a version of an earlier term, so that an unfinished later version loses', () => {
    const world = start()
    mustPut(world, 'k', 'first', exact)
    appoint(world, 2)
    mustPut(world, neighbor(world), 'starts the term', exact)
    world.pass(2_000)
    expect(requestsDuring(world, () => values(world, 'k', read))).toEqual(['put'])
    expect(requestsDuring(world, () => values(world, 'k', read))).toEqual([])
  })

  it('fails while the decider holds an indeterminate write that it cannot replicate', () => {
    const world = start()
    mustPut(world, 'k', 'first', exact)
    for (const replica of [2, 3]) world.network.cutLink(1, replica)
    expect(put(world, 'k', 'unfinished', { ...exact, timeoutMs: 50, via: 3 }).type).toBe('put-failed')
    expect(textsOf(copyAt(world, 1, 'k'))).toEqual(['unfinished'])
    const reading = world.client.get('k', { ...read, timeoutMs: 50 })
    expect(answerOf(world, reading).type).toBe('get-failed')
  })
})

describe('an exact get after n was lowered', () => {
  const single = { n: 1, r: 1, w: 1 } as const
  const writeOne = { ...exact, ...single, dw: 1, pw: 1 }
  const readOne = { ...read, ...single }

  /** Returns the nodes of 'k'. `storeAt` gives a node a later write of an earlier term. */
  function lowered(value: string | undefined, byMessages = false) {
    const world = start({ rarely: (branch) => byMessages && branch === 'read-by-messages' })
    world.deciders.changed.set(simBucket, { ...single, isJoint: false })
    const [primary, former] = preference(world, 'k') as [NodeId, NodeId]
    if (value !== undefined) mustPut(world, 'k', value, writeOne)
    mustPut(world, neighbor(world), 'unfinished', writeOne)
    const key = internalKey('k')
    const hash = hashOf(world.ring, key)
    // The copy's own encoding has the checksum of the other key.
    const { encoded: _encoded, ...unfinished } = copyAt(world, primary, neighbor(world)) as StoredObject
    const object = encodeObject(unfinished, hash)
    appoint(world, primary)
    mustPut(world, neighbor(world), 'starts the term', writeOne)
    world.pass(limits.transitMsMax + 1)
    const storeAt = (node: NodeId) =>
      expect(askVnode(world, node, 'k', { type: 'replicate', key, hash, object, level: 'disk' }).type).toBe(
        'replicated',
      )
    const sought = new KeyWords()
    sought.pack(key)
    sought.hash = hash
    const isReadAtOnce = () => world.shared.readExact(sought, single) !== undefined
    return { world, primary, former, storeAt, isReadAtOnce }
  }

  it.each([
    ['first', false],
    [undefined, false],
    ['first', true],
    [undefined, true],
  ])('of %s rules out a write that only a former replica holds (by messages: %s)', (value, byMessages) => {
    const { world, primary, former, storeAt, isReadAtOnce } = lowered(value, byMessages)
    storeAt(former)
    const wasReadAtOnce = isReadAtOnce()
    const found = values(world, 'k', readOne)
    expect(found).toEqual(value === undefined ? [] : [value])
    storeAt(primary)
    expect(values(world, 'k', readOne)).toEqual(found)
    expect(wasReadAtOnce).toBe(false)
  })

  it.each(['first', undefined])('of %s needs no message if no former replica holds the key', (value) => {
    const { world, isReadAtOnce } = lowered(value)
    expect(isReadAtOnce()).toBe(true)
    expect(requestsDuring(world, () => values(world, 'k', readOne))).toEqual([])
  })
})

describe('the deciders of exact buckets', () => {
  it('go around a paused log long before its node counts as slow', () => {
    const world = start()
    for (let at = 0; at < 20; at++) mustPut(world, 'k', 'before', exact)
    world.pause(2, 700)
    const begun = world.now()
    for (let at = 0; at < 5; at++) expect(mustPut(world, 'k', 'beside', exact).durable).toBe(2)
    expect(world.now() - begun).toBeLessThan(150)
  })

  it.each([2, 8])('with %i cores move to the node that has been healthy longest, as do the logs', (cores) => {
    const world = start({ cores })
    const keys = Array.from({ length: 30 }, (_, at) => `key ${at}`)
    const writeAll = () => {
      for (const key of keys) mustPut(world, key, 'value', exact)
    }
    writeAll()
    for (const node of [1, 2]) {
      sendAway(world, [node])
      writeAll()
      world.spawn(node)
      settle(world)
    }
    const deciders = new Set(keys.map((key) => nodeIn(world.deciders.read(partitionOfKey(world, key)))))
    expect([...deciders]).toEqual([3])
    sendAway(world, [1])
    world.spawn(1)
    settle(world)
    drainHints(world)
    const logging = new Set<NodeId>()
    world.watch = ({ from, message }) => {
      if (message.type === 'replicated' && message.level === 'disk') logging.add(from.node)
    }
    writeAll()
    expect([...new Set([3, ...logging])].sort()).toEqual([2, 3])
  })

  it.each([
    [2, [1]],
    [8, [1, 2]],
  ])('with %i cores are the nodes %j, and nodes 1 and 2 log every write', (cores, expected) => {
    const world = start({ cores })
    const logging = new Set<NodeId>()
    world.watch = ({ from, message }) => {
      if (message.type === 'replicated' && message.level === 'disk') logging.add(from.node)
    }
    const keys = Array.from({ length: 50 }, (_, at) => `key ${at}`)
    for (const key of keys) mustPut(world, key, 'value', exact)
    const deciders = new Set(keys.map((key) => nodeIn(world.deciders.read(partitionOfKey(world, key)))))
    expect([...deciders].sort()).toEqual(expected)
    expect([...new Set([...deciders, ...logging])].sort()).toEqual([1, 2])
  })
})
