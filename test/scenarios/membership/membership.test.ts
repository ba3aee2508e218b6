// Membership (Dynamo 4.8.1) in a whole cluster. Any node accepts a request to join or leave, stores it, and
// spreads it by gossip. The claimant, which moves partitions, learns of it in the same way. If a message
// about the ring is lost, another node repeats it.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import type { MemberChange } from '../../../dist/core/membership/change.js'
import { digestOf, membersOf } from '../../../dist/core/membership/history.js'
import { singleAddress, supervisorThread } from '../../../dist/core/protocol/address.js'
import type { Envelope, Message } from '../../../dist/core/protocol/envelope.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { mustPut, nodeOf, separate, setNetwork, settle, startWorld, values } from '../../lab/sim/helpers.js'

const keys = Array.from({ length: 60 }, (_, index) => `k${index}`)

function filled(seed: number, nodes = 4): World {
  const world = startWorld({ seed, nodes, partitions: 16, gossipEveryMs: 1_000 })
  for (const key of keys) mustPut(world, key, `of ${key}`, { w: 3, conflicts: 'last-write-wins' })
  settle(world)
  return world
}

let requests = 5_000_000

/** Requests a change from one node. The returned object gets its `answer` when the response arrives. */
function wish(world: World, node: NodeId, ...changes: MemberChange[]): { response: Message | undefined } {
  const asked: { response: Message | undefined } = { response: undefined }
  const request = ++requests
  const { client } = world
  const forward = client.respond
  client.respond = (envelope: Envelope) => {
    if (envelope.request === request) asked.response = envelope.message
    else forward.call(client, envelope)
  }
  client.sendTo({
    to: singleAddress('gossip', node),
    from: singleAddress('client', supervisorThread),
    request,
    deadline: 0,
    message: { type: 'change-membership', changes },
  })
  return asked
}

function join(node: NodeId): MemberChange {
  return { kind: 'join', node, weight: 1, host: '', zone: '' }
}

function isSettled(world: World): boolean {
  const epochs = new Set([...world.nodes.values()].map(({ dispatcher: host }) => host?.cluster.ringEpoch))
  const digests = new Set(
    [...world.nodes.values()].map(
      ({ dispatcher: host }) => host?.actors.gossip?.history && digestOf(host.actors.gossip?.history),
    ),
  )
  digests.add(digestOf(world.members.history))
  return world.ring.change === undefined && epochs.size === 1 && digests.size === 1
}

function expectSettled(world: World, members: readonly NodeId[]): void {
  expect(world.runUntil(() => isSettled(world) && world.ring.nodes.length === members.length, 300_000)).toBe(
    true,
  )
  expect(world.ring.nodes).toEqual(members)
  for (const { node, dispatcher: host } of world.nodes.values()) {
    const history = host?.actors.gossip?.history
    expect(history && membersOf(history).map((member) => member.node), `node ${node}`).toEqual(members)
  }
  settle(world, 15_000)
  for (const key of keys) {
    expect(values(world, key, { r: 3, conflicts: 'last-write-wins' }), key).toEqual([`of ${key}`])
  }
}

describe('a join', () => {
  it('requested at any node reaches all nodes, and the new node gets its partitions without data loss', () => {
    const world = filled(1)
    const asked = wish(world, 3, join(5))
    expect(world.runUntil(() => asked.response !== undefined, 5_000)).toBe(true)
    expect(asked.response).toMatchObject({ type: 'membership-changed' })
    expectSettled(world, [1, 2, 3, 4, 5])
  })

  it('concurrent with another join at a different node yields one ring with both new members', () => {
    const world = filled(2)
    const asked = [wish(world, 1, join(5)), wish(world, 4, join(6))]
    world.pass(500)
    for (const { response } of asked) expect(response).toMatchObject({ type: 'membership-changed' })
    expectSettled(world, [1, 2, 3, 4, 5, 6])
  })

  it('requested at an isolated node reaches the others once the links are repaired', () => {
    const world = filled(3)
    for (const other of [0, 1, 2, 3]) separate(world, 4, other)
    wish(world, 4, join(5))
    // Deliver the request directly, as if it came from outside the cluster.
    world.network.healAll()
    for (const other of [0, 1, 2, 3]) separate(world, 4, other)
    const to = singleAddress('gossip', 4)
    const from = singleAddress('client', 4)
    const message = { type: 'change-membership', changes: [join(5)] } as const
    nodeOf(world, 4).dispatcher?.receive({ to, from, request: 1, deadline: 0, message })
    world.wake(nodeOf(world, 4))
    world.pass(20_000)
    expect(world.ring.nodes).toEqual([1, 2, 3, 4])
    world.network.healAll()
    expectSettled(world, [1, 2, 3, 4, 5])
  })

  it('requested at two nodes before they exchange gossip adds the member once', () => {
    const world = filled(4)
    wish(world, 1, join(5))
    wish(world, 2, join(5))
    expectSettled(world, [1, 2, 3, 4, 5])
  })
})

describe('a membership change', () => {
  it('is remembered by a node that dies right after storing it, before any other node knows of it', () => {
    const world = filled(5)
    for (const other of [1, 2, 4]) separate(world, 3, other)
    world.network.cutLink(3, supervisorThread)
    const asked = wish(world, 3, join(5))
    // The node's response cannot get out, but its store has the change.
    world.pass(1_000)
    expect(asked.response).toBeUndefined()
    world.kill(3)
    world.runUntil(() => nodeOf(world, 3).dispatcher !== undefined)
    world.network.healAll()
    expectSettled(world, [1, 2, 3, 4, 5])
  })

  it('survives a power failure once it is acknowledged', () => {
    const world = filled(6)
    const asked = wish(world, 2, join(5))
    expect(world.runUntil(() => asked.response !== undefined, 5_000)).toBe(true)
    world.crash('power')
    world.start()
    expectSettled(world, [1, 2, 3, 4, 5])
  })

  it('is refused when it is impossible, and changes nothing', () => {
    const world = filled(7)
    const asked = wish(world, 2, join(3))
    world.pass(100)
    expect(asked.response).toMatchObject({ type: 'membership-refused', code: 'membership-invalid' })
    world.pass(5_000)
    expectSettled(world, [1, 2, 3, 4])
  })
})

describe('the ring', () => {
  it('reaches every node by gossip', () => {
    const world = filled(8)
    world.network.cutLink(supervisorThread, 2)
    wish(world, 3, join(5))
    world.runUntil(() => world.ring.nodes.length === 5 && world.ring.change === undefined, 120_000)
    world.runUntil(() => nodeOf(world, 2).dispatcher?.cluster.ringEpoch === world.ring.epoch, 10_000)
    expect(nodeOf(world, 2).dispatcher?.cluster.ringEpoch).toBe(world.ring.epoch)
    world.network.healAll()
    expectSettled(world, [1, 2, 3, 4, 5])
  })

  it('and the membership converge although 30% of all messages are lost', () => {
    const world = filled(9)
    setNetwork(world, { loss: 0.3 })
    wish(world, 1, join(5))
    wish(world, 2, join(6))
    world.pass(30_000)
    setNetwork(world, { loss: 0 })
    expect(world.runUntil(() => isSettled(world), 120_000)).toBe(true)
  })

  it('does not flap: a node that leaves and joins again, through another node, ends as a member', () => {
    const world = filled(10, 5)
    wish(world, 1, { kind: 'leave', node: 5 })
    world.runUntil(() => world.ring.nodes.length === 4 && isSettled(world), 120_000)
    const epochs: number[] = []
    wish(world, 4, join(5))
    world.runUntil(() => {
      if (epochs.at(-1) !== world.ring.nodes.length) epochs.push(world.ring.nodes.length)
      return world.ring.nodes.length === 5 && isSettled(world)
    }, 120_000)
    expect(epochs).toEqual([4, 5])
    world.pass(60_000)
    expectSettled(world, [1, 2, 3, 4, 5])
  })

  it('is not changed by a node that stays down, however long', () => {
    const world = filled(11)
    const { epoch } = world.ring
    for (const other of [0, 1, 2, 3]) separate(world, 4, other)
    world.pass(3_600_000)
    expect(world.ring.epoch).toBe(epoch)
    expect(membersOf(world.members.history).length).toBe(4)
  })
})
