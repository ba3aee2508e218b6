// Audits requested by an operator: concurrent audits of one partition, an audit of more keys than fit in a
// page, and an audit of a node whose mailbox is full.

import { describe, expect, it } from 'vitest'
import { singleAddress, supervisorThread, vnodeAddress } from '../../../dist/core/protocol/address.js'
import {
  answerOf,
  mustPut,
  nodeOf,
  separate,
  settle,
  startWorld,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { audit } from '../../lab/sim/trees.js'
import { runs } from '../../support/runs.js'

const latest = 'last-write-wins' as const

describe('a partition with more keys than fit in a page', () => {
  it.each([2, 1, 3].slice(0, runs(3)))(
    'is compared page by page, and each replica receives its missing objects (seed %i)',
    (seed) => {
      const world = startWorld({ seed, nodes: 2, n: 2, partitions: 1, memoryBytes: 4 * 1024 * 1024 })
      for (let i = 0; i < 700; i++) mustPut(world, `both-${i}`, 'b', { w: 2, conflicts: latest })
      separate(world, 1, 2)
      const [one, other] = [seed === 1 ? 1_200 : 100, seed === 2 ? 1_300 : 700]
      for (let i = 0; i < Math.max(one, other); i++) {
        if (i < one)
          world.client.put(`${seed === 3 ? 'z' : 'a'}one-${i}`, 'v', {
            w: 1,
            coordinator: 1,
            conflicts: latest,
          })
        if (i < other) world.client.put(`other-${i}`, 'v', { w: 1, coordinator: 2, conflicts: latest })
        if (i % 40 === 0) world.pass(20)
      }
      world.pass(6_000)
      // Drops the hints for copies that could not be sent.
      for (const { node, dispatcher: host } of world.nodes.values()) {
        const to = singleAddress('hinted-handoff', node)
        host?.receive({
          to,
          from: to,
          request: 0,
          deadline: 0,
          message: { type: 'drop-hints', owner: 3 - node },
        })
        world.wake(nodeOf(world, node))
      }
      world.pass(3_000)
      world.network.healAll()
      settle(world)
      audit(world, { repairs: true, deep: true })
      audit(world, { repairs: true, deep: false })
      settle(world, 10_000)
      expect(audit(world, { repairs: false, deep: true })).toMatchObject({ differing: 0 })
      for (const key of [`${seed === 3 ? 'z' : 'a'}one-${one - 1}`, `other-${other - 1}`, 'both-699'])
        expect(valuesAtEach(world, key)).toEqual(
          [['v'], ['v']].map(() => [key.startsWith('both') ? 'b' : 'v']),
        )
    },
  )
})

describe('concurrent audits of one partition', () => {
  it('are queued up to a limit and refused beyond it, and all get a response', () => {
    const world = startWorld({ seed: 4, nodes: 3, partitions: 1 })
    mustPut(world, 'k', 'v', { w: 3 })
    const asked = Array.from({ length: 100 }, () => world.client.audit(0, { repairs: true, deep: true }))
    const answers = asked.map((each) => answerOf(world, each))
    expect(
      answers.some((response) => response.type === 'audit-answered' && response.missing.length === 0),
    ).toBe(true)
    expect(
      answers.some(
        (response) =>
          JSON.stringify(response).includes('overloaded') ||
          response.type === 'audit-failed' ||
          (response.type === 'audit-answered' && response.missing.length > 0),
      ),
    ).toBe(true)
  })

  it('are refused immediately if the mailbox of the node is full', () => {
    const world = startWorld({ seed: 5, nodes: 3, partitions: 1, gossipEveryMs: 1_000 })
    world.jam(2, 5_000)
    const client = singleAddress('client', supervisorThread)
    const heard: string[] = []
    const forward = world.client.respond
    world.client.respond = (envelope) => {
      heard.push(envelope.message.type)
      forward.call(world.client, envelope)
    }
    const deadline = world.now() + 1_000
    const audited = { type: 'audit', partition: 0, n: 3, repairs: false, deep: false } as const
    world.client.sendTo({
      to: singleAddress('gateway', 2),
      from: client,
      request: 1,
      deadline,
      message: audited,
    })
    const changes = [{ kind: 'leave', node: 3 }] as const
    const change = { type: 'change-membership', changes } as const
    world.client.sendTo({
      to: singleAddress('gossip', 2),
      from: client,
      request: 2,
      deadline,
      message: change,
    })
    const sync = {
      type: 'sync',
      peer: 3,
      repairs: true,
      deep: false,
      isRoutine: true,
      replicasMin: 0,
    } as const
    const gateway = singleAddress('gateway', supervisorThread)
    world.client.sendTo({ to: vnodeAddress(2, 0), from: gateway, request: 3, deadline, message: sync })
    world.pass(100)
    expect(heard).toContain('audit-failed')
    expect(heard).toContain('membership-refused')
    settle(world)
    world.pass(6_000)
    expect(audit(world, { repairs: false, deep: true })).toMatchObject({ differing: 0 })
  })
})
