// Responses from nodes that were not asked, and responses to requests that do not exist or have already
// completed. An actor neither counts them nor uses their content.

import { describe, expect, it } from 'vitest'
import type { NodeId } from '../../../dist/base/units.js'
import {
  type Address,
  singleAddress,
  supervisorThread,
  vnodeAddress,
} from '../../../dist/core/protocol/address.js'
import type { Message } from '../../../dist/core/protocol/envelope.js'
import { unknownSum } from '../../../dist/core/protocol/pages.js'
import { emptyReport } from '../../../dist/core/protocol/sync.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  answerOf,
  keyLedBy,
  mustPut,
  nodeOf,
  partitionOfKey,
  preference,
  settle,
  startWorld,
  values,
} from '../../lab/sim/helpers.js'

function say(world: World, to: Address, from: Address, request: number, message: Message): void {
  const envelope = { to, from, request, deadline: world.now() + 5_000, message } as never
  if (to.node === supervisorThread) world.deliverHere(envelope)
  else {
    nodeOf(world, to.node).dispatcher?.receive(envelope)
    world.wake(nodeOf(world, to.node))
  }
}

const openMax = 300

describe('a node that was not asked', () => {
  it.each([1, 2])('cannot respond in place of a replica to a read or a listing (seed %i)', (seed) => {
    const world = startWorld({ seed, nodes: 5 })
    const key = keyLedBy(world, 1)
    const partition = partitionOfKey(world, key)
    mustPut(world, key, 'true', { w: 3 })
    const list = preference(world, key)
    const stranger = list[4] as NodeId
    for (const node of list.slice(0, 3)) world.pause(node, 300)
    const asked = [
      world.client.get(key, { r: 3 }),
      world.client.scan({
        partition,
        prefix: '',
        after: '',
        limit: 9,
        begunAt: 0,
        conflicts: 'siblings',
        r: 3,
      }),
    ]
    world.pass(10)
    const gateway = singleAddress('gateway', supervisorThread)
    const answers: Message[] = [
      { type: 'fetched', object: undefined, complete: true, intact: true },
      { type: 'fetch-failed', code: 'unavailable' },
      { type: 'hint-fetched', owner: list[0] as NodeId, object: undefined },
      {
        type: 'page-fetched',
        rows: [],
        keys: new Uint8Array(),
        count: 0,
        sum: unknownSum,
        next: undefined,
        complete: true,
      },
      { type: 'page-failed', code: 'unavailable' },
      { type: 'replicated', level: 'disk' },
      { type: 'synced', peer: stranger, report: emptyReport, failure: undefined },
    ]
    for (let request = 1; request < openMax; request++) {
      for (const message of answers) {
        say(world, gateway, vnodeAddress(stranger, partition), request, message)
        say(world, gateway, singleAddress('hinted-handoff', stranger), request, message)
      }
    }
    world.pass(10)
    for (const request of asked) expect(request.response, request.message.type).toBeUndefined()
    expect(answerOf(world, asked[1] as never)).toMatchObject({
      type: 'scan-answered',
      rows: [{ key: expect.any(String) }],
    })
    expect(values(world, key, { r: 3 })).toEqual(['true'])
  })

  it.each([3, 4])('cannot acknowledge a write (seed %i)', (seed) => {
    const world = startWorld({ seed, nodes: 5 })
    const key = keyLedBy(world, 1)
    const partition = partitionOfKey(world, key)
    const list = preference(world, key)
    const stranger = list[4] as NodeId
    for (const node of list.slice(1, 3)) world.pause(node, 300)
    const asked = world.client.put(key, 'v', { w: 3, dw: 3, coordinator: 1 })
    world.pass(10)
    for (let request = 1; request < openMax; request++) {
      for (const message of [
        { type: 'replicated', level: 'disk' },
        { type: 'replicate-failed', code: 'unavailable' },
        { type: 'replicate-failed', code: 'overloaded' },
      ] as const)
        say(world, vnodeAddress(1, partition), vnodeAddress(stranger, partition), request, message)
    }
    world.pass(10)
    expect(asked.response).toBeUndefined()
    expect(answerOf(world, asked)).toMatchObject({ type: 'put-answered', stored: 3 })
  })
})

describe('responses without a request', () => {
  it('change nothing at any vnode or other actor, whatever their content', () => {
    const world = startWorld({
      seed: 5,
      nodes: 4,
      partitions: 4,
      antiEntropyEveryMs: 300,
      reapAfterMs: 2_000,
    })
    const keys = Array.from({ length: 20 }, (_, index) => `k${index}`)
    for (const key of keys) mustPut(world, key, key, { w: 3, dw: 3 })
    settle(world)
    const noRequest = 4_000_000_000
    const counts = { ...emptyReport }
    const page = { rows: [], next: undefined }
    const listing = { keys: [], signatures: [], copies: [], damaged: [], next: undefined }
    const answers: Message[] = [
      { type: 'fetched', object: undefined, complete: true, intact: true },
      { type: 'fetch-failed', code: 'unreadable' },
      { type: 'replicated', level: 'disk' },
      { type: 'replicate-failed', code: 'unreadable' },
      { type: 'replicate-failed', code: 'value-too-large' },
      { type: 'page-fetched', ...page, keys: new Uint8Array(), count: 0, sum: unknownSum, complete: true },
      { type: 'page-failed', code: 'unreadable' },
      { type: 'rows-read', ...page, failed: false } as unknown as Message,
      { type: 'synced', peer: 2, report: counts, failure: undefined },
      { type: 'synced', peer: 3, report: counts, failure: 'unavailable' },
      { type: 'hashes-fetched', level: 0, parents: [0], hashes: [1, 2] },
      { type: 'listing-fetched', ...listing },
      { type: 'listing-read', ...listing, failed: true } as unknown as Message,
      { type: 'comparison-failed', code: 'unavailable' },
      { type: 'forwarding-started' },
      { type: 'take-over' },
      { type: 'taken-over', intact: true },
      { type: 'take-over-refused' },
      { type: 'push-object', key: 'test\0k1', hash: 7, high: 1, low: 1 } as unknown as Message,
    ]
    const others: readonly (readonly ['hinted-handoff' | 'anti-entropy' | 'reaper' | 'claimant', Message])[] =
      [
        ['hinted-handoff', { type: 'replicated', level: 'disk' }],
        ['hinted-handoff', { type: 'replicate-failed', code: 'unreadable' }],
        ['hinted-handoff', { type: 'rows-read', ...page, failed: false } as unknown as Message],
        ['anti-entropy', { type: 'synced', peer: 2, report: counts, failure: undefined }],
        ['reaper', { type: 'rows-read', ...page, failed: false } as unknown as Message],
        ['claimant', { type: 'transfer-done', partition: 0, place: 0, objects: 1, bytes: 1 }],
        ['claimant', { type: 'transfer-progress', partition: 0, place: 0, objects: 1, bytes: 1 }],
        ['claimant', { type: 'transfer-failed', partition: 0, place: 0, code: 'unavailable' }],
      ]
    for (const node of [1, 2, 3, 4]) {
      for (let partition = 0; partition < 4; partition++) {
        const from = vnodeAddress((node % 4) + 1, partition)
        for (const message of answers) say(world, vnodeAddress(node, partition), from, noRequest, message)
      }
      for (const [kind, message] of others) {
        const to = singleAddress(kind, kind === 'claimant' ? supervisorThread : node)
        say(world, to, vnodeAddress((node % 4) + 1, 0), noRequest, message)
      }
    }
    settle(world, 20_000)
    for (const key of keys) expect(values(world, key, { r: 3 })).toEqual([key])
  })
})
