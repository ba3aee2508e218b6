// The rules that give a partition one decider at a time. In each scenario the test plays the gateway: it
// chooses which node takes the partition's ownership word, which replicas are read, and when the put arrives.
// Each scenario fails if its rule is removed.

import { expect, it } from 'vitest'
import { inLogOrder } from '../../../dist/actors/active-preference.js'
import { nodeIn, timestampIn } from '../../../dist/actors/deciders.js'
import { crc32 } from '../../../dist/base/crc.js'
import { limits } from '../../../dist/base/limits.js'
import type { NodeId } from '../../../dist/base/units.js'
import { singleAddress, supervisorThread, vnodeAddress } from '../../../dist/core/protocol/address.js'
import type { Envelope, Message } from '../../../dist/core/protocol/envelope.js'
import type { Fetched } from '../../../dist/core/protocol/read.js'
import { type PriorRead, type Put, type Replicate, readOperation } from '../../../dist/core/protocol/write.js'
import { hashOf } from '../../../dist/core/ring/ring.js'
import { merge } from '../../../dist/core/versions/merge.js'
import type { StoredObject } from '../../../dist/core/versions/object.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { internalKey } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  copyAt,
  drainHints,
  expectNoTrace,
  fetchFrom,
  mustPut,
  nodeOf,
  partitionOfKey,
  preference,
  put,
  sendAway,
  separate,
  settle,
  startWorld,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'

const key = 'k'
const exact = { exact: true, conflicts: 'last-write-wins', w: 2, dw: 2, pw: 2, level: 'disk' } as const
const won = { type: 'put-answered' }
const foundNothing = { type: 'put-answered', existed: false }

interface Asked {
  response: Message | undefined
}

class Scenario {
  readonly world: World
  /** The primaries, starting with the one that a gateway chooses as the decider. */
  readonly nodes: readonly [NodeId, NodeId, NodeId]
  private readonly partition: number
  private readonly asked = new Map<number, Asked>()

  constructor(nodes = 3) {
    const world = startWorld({ seed: 7, nodes, n: 3, partitions: 8 })
    this.world = world
    this.nodes = inLogOrder(world.dispatcher.gateway, preference(world, key).slice(0, 3)) as [
      NodeId,
      NodeId,
      NodeId,
    ]
    this.partition = partitionOfKey(world, key)
    const { client } = world
    const forward = client.respond
    client.respond = (envelope: Envelope) => {
      const asked = this.asked.get(envelope.request)
      if (asked === undefined) forward.call(client, envelope)
      else asked.response = envelope.message
    }
  }

  /** Returns the result that a gateway would get by reading these replicas. */
  look(...nodes: readonly NodeId[]): PriorRead {
    const { world } = this
    const term = timestampIn(world.deciders.read(this.partition))
    let found: StoredObject | undefined
    for (const node of nodes) {
      const copy = copyAt(world, node, key)
      if (copy !== undefined) found = merge(found, copy, 'last-write-wins')
    }
    const object = found && encodeObject(found, hashOf(world.ring, internalKey(key)))
    return { object, travelEnd: world.now() + 60_000, term, isAgreed: false, isSyncedOnAll: false }
  }

  /** Sends the decider a put that only wins when the key has no value. */
  send(node: NodeId, value: string, priorRead: PriorRead): Asked {
    return this.ask(node, { change: 'value', value: Buffer.from(value), condition: 'absent' }, priorRead)
  }

  put(node: NodeId, value: string, priorRead: PriorRead): Message {
    return this.answerOf(this.send(node, value, priorRead))
  }

  /** Reads the key through the decider. */
  get(node: NodeId, priorRead: PriorRead): Message {
    const read = { change: 'operation', value: readOperation, condition: 'none' } as const
    return this.answerOf(this.ask(node, read, priorRead))
  }

  /**
   * Reads one replica, and returns a function that later sends that object to another replica as a read
   * repair.
   */
  repairFrom(node: NodeId): (other: NodeId) => void {
    const { world, partition } = this
    const { object } = fetchFrom(world, node, key) as Fetched
    const hash = hashOf(world.ring, internalKey(key))
    const message = { type: 'replicate', key: internalKey(key), hash, object, level: 'memory' } as Replicate
    const deadline = world.now() + limits.transitMsMax
    return (other) => {
      const from = singleAddress('gateway', supervisorThread)
      world.client.sendTo({ to: vnodeAddress(other, partition), from, request: 0, deadline, message })
      world.pass(20)
    }
  }

  private answerOf(asked: Asked): Message {
    this.world.runUntil(() => asked.response !== undefined, 10_000)
    return asked.response as Message
  }

  private ask(
    node: NodeId,
    wanted: Pick<Put, 'change' | 'value' | 'condition'>,
    priorRead: PriorRead,
  ): Asked {
    const { world, partition } = this
    const internal = internalKey(key)
    const hash = hashOf(world.ring, internal)
    const message: Put = {
      ...{ type: 'put', key: internal, hash, encoding: 1, checksum: crc32(wanted.value, hash) },
      ...{ context: undefined, coordinator: 0, fallbackFor: 0, expires: 0 },
      ...{ keepExpiry: false, returnPrevious: false, n: 3, clockEntriesMax: 10 },
      ...exact,
      ...wanted,
      priorRead,
    }
    const request = 2_000_000 + this.asked.size
    const asked: Asked = { response: undefined }
    this.asked.set(request, asked)
    const from = singleAddress('client', supervisorThread)
    const deadline = world.now() + 2_000
    world.client.sendTo({ to: vnodeAddress(node, partition), from, request, deadline, message })
    return asked
  }

  /** Makes the node take the ownership word, even if the previous decider is still alive. */
  take(node: NodeId): void {
    const { world, partition } = this
    const term = timestampIn(world.deciders.read(partition))
    const wish = { object: undefined, travelEnd: 0, term, isAgreed: false, isSyncedOnAll: false }
    expect(this.put(node, '', wish)).toMatchObject({ code: 'decider-changed' })
    expect(nodeIn(world.deciders.read(partition))).toBe(node)
  }

  cutOff(node: NodeId): void {
    for (const other of this.world.nodes.keys()) if (other !== node) separate(this.world, node, other)
  }

  /** Makes the node lose its thread, its memory and its disk, and waits for it to restart. */
  wipe(node: NodeId): void {
    const { world } = this
    const exited = nodeOf(world, node).exitNotice('wiped', { failure: true })
    nodeOf(world, node).wipe()
    world.notifySupervisor(exited)
    expect(world.runUntil(() => nodeOf(world, node).dispatcher !== undefined, 10_000)).toBe(true)
  }
}

it('a decider rejects a read that the gateway made before its term', () => {
  const story = new Scenario()
  const [one, two, three] = story.nodes
  story.take(one)
  const early = story.look(two, three)
  separate(story.world, one, two)
  expect(story.put(one, 'first', story.look(one, three))).toMatchObject(won)
  story.take(two)
  expect(story.put(two, 'second', early)).toMatchObject({ code: 'decider-changed' })
})

it('a restarted node decides nothing until it has taken the ownership word again', () => {
  const story = new Scenario()
  const [one, two, three] = story.nodes
  story.take(one)
  const early = story.look(two, three)
  separate(story.world, one, two)
  expect(story.put(one, 'first', story.look(one, three))).toMatchObject(won)
  separate(story.world, one, three)
  story.wipe(one)
  story.world.network.repairLink(one, two)
  story.world.network.repairLink(two, one)
  for (const value of ['second', 'third'])
    expect(story.put(one, value, early)).toMatchObject({ code: 'decider-changed' })
})

it('an unfinished version of an earlier decider loses, even if its clock was ahead', () => {
  const story = new Scenario()
  const { world } = story
  const [one, two, three] = story.nodes
  story.take(one)
  const nothing = story.look(two, three)
  story.cutOff(one)
  world.wallOffset += 60_000
  story.send(one, 'unfinished', nothing)
  world.pass(20)
  world.wallOffset -= 60_000
  story.take(two)
  expect(story.put(two, 'first', story.look(two, three))).toMatchObject(won)
  world.network.healAll()
  settle(world, 10_000)
  expect(valuesAtEach(world, key)).toEqual([['first'], ['first'], ['first']])
})

it('a decider stores the version that made a condition fail', () => {
  const story = new Scenario()
  const { world } = story
  const [one, two, three] = story.nodes
  story.take(three)
  const nothing = story.look(one, two)
  story.cutOff(three)
  story.send(three, 'unfinished', nothing)
  world.pass(20)
  story.take(one)
  const found = story.look(two, three)
  expect(story.put(one, 'first', found)).toMatchObject({ code: 'condition-failed' })
  expect(valuesAtEach(world, key).slice(0, 2)).toEqual([['unfinished'], ['unfinished']])
})

it('a put counts only in the term in which it was decided', () => {
  const story = new Scenario()
  const { world } = story
  const [one, two, three] = story.nodes
  story.take(one)
  const nothing = story.look(two, three)
  for (const other of [two, three]) world.network.clog(one, other, 300)
  const late = story.send(one, 'late', nothing)
  world.pass(5)
  story.take(two)
  expect(story.put(two, 'first', story.look(two, three))).toMatchObject(won)
  story.take(one)
  world.runUntil(() => late.response !== undefined, 10_000)
  expect(late.response).toMatchObject({ code: 'coordinator-lost' })
})

it('a replica that lost its store does not count until it has caught up from enough peers', () => {
  const story = new Scenario()
  const { world } = story
  const [one, two, three] = story.nodes
  story.cutOff(three)
  mustPut(world, key, 'first', exact)
  sendAway(world, [two])
  story.wipe(one)
  world.network.healAll()
  world.pass(2_000)
  const absent = { ...exact, condition: 'absent' } as const
  expect(put(world, key, 'second', absent)).toMatchObject({ type: 'put-failed' })
  world.spawn(two)
  settle(world)
  expect(put(world, key, 'third', absent)).toMatchObject({ code: 'condition-failed' })
})

it('hints do not count toward the quorum of an exact put', () => {
  const story = new Scenario(4)
  const { world } = story
  const [one, two, three] = story.nodes
  story.take(one)
  const nothing = story.look(two, three)
  const fallback = preference(world, key)[3] as NodeId
  for (const primary of [two, three]) for (const other of [one, fallback]) separate(world, primary, other)
  const response = story.put(one, 'first', nothing)
  story.take(two)
  expect(story.put(two, 'second', story.look(two, three))).toMatchObject(won)
  expect(response).toMatchObject({ type: 'put-failed' })
})

it('a timed-out put does not appear after a read has found the key absent', () => {
  const story = new Scenario()
  const { world } = story
  const [one, two, three] = story.nodes
  story.take(one)
  const nothing = story.look(two, three)
  story.cutOff(one)
  const unfinished = story.send(one, 'unfinished', nothing)
  world.runUntil(() => unfinished.response !== undefined, 30_000)
  expect(unfinished.response).toMatchObject({ type: 'put-failed', code: 'deadline' })
  story.take(two)
  expect(story.get(two, story.look(two, three))).toMatchObject(foundNothing)
  world.network.healAll()
  settle(world, 10_000)
  expect(story.get(two, story.look(two, three))).toMatchObject(foundNothing)
  expect(valuesAtEach(world, key)).toEqual([[], [], []])
})

it('a put whose decider died and restarted does not appear after a read has found the key absent', () => {
  const story = new Scenario()
  const { world } = story
  const [one, two, three] = story.nodes
  story.take(one)
  for (const other of [two, three]) world.network.clog(one, other, 300)
  story.send(one, 'unfinished', story.look(two, three))
  world.runUntil(() => copyAt(world, one, key) !== undefined, 1_000)
  sendAway(world, [one])
  story.take(two)
  expect(story.get(two, story.look(two, three))).toMatchObject(foundNothing)
  world.spawn(one)
  settle(world, 10_000)
  expect(story.get(two, story.look(one, three))).toMatchObject(foundNothing)
})

it('a delayed read repair does not appear after a read has found the key absent on all replicas', () => {
  const story = new Scenario()
  const { world } = story
  const [one, two, three] = story.nodes
  story.take(one)
  const nothing = story.look(two, three)
  story.cutOff(one)
  story.send(one, 'unfinished', nothing)
  world.pass(20)
  const repair = story.repairFrom(one)
  story.wipe(one)
  world.network.healAll()
  settle(world)
  story.take(two)
  const nowhere = { ...story.look(one, two, three), isAgreed: true }
  expect(nowhere.object).toBeUndefined()
  expect(story.get(two, nowhere)).toMatchObject(foundNothing)
  repair(three)
  expect(story.get(two, story.look(two, three))).toMatchObject(foundNothing)
})

it('a read of an absent key writes nothing, unless writes of an earlier decider may still be in flight', () => {
  const story = new Scenario()
  const { world } = story
  drainHints(world)
  const missing = Array.from({ length: 100 }, (_, at) => `missing ${at}`).filter(
    (name) => partitionOfKey(world, name) === partitionOfKey(world, key),
  )
  const [first, second, third] = missing as [string, string, string]
  const read = { conflicts: 'last-write-wins', w: 2 } as const
  expect(values(world, first, read)).toEqual([])
  expectNoTrace(world, first)
  const [decider] = story.nodes
  story.take(decider)
  world.kill(decider)
  settle(world)
  story.take(decider)
  expect(values(world, second, read)).toEqual([])
  expect(copyAt(world, 1, second)?.siblings).toMatchObject([{ deleted: true }])
  world.pass(limits.transitMsMax)
  expect(values(world, third, read)).toEqual([])
  expectNoTrace(world, third)
})
