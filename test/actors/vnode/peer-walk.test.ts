// A vnode copies a partition from its peers: it fetches all pages from the first, and then syncs with the
// others. The tests deliver responses through the table of pending requests, as in a running vnode.

import { describe, expect, it } from 'vitest'
import type { VnodeTurn } from '../../../dist/actors/actor.js'
import { catchUpDue } from '../../../dist/actors/vnode/catch-up.js'
import { startWalk } from '../../../dist/actors/vnode/peer-walk.js'
import type { VnodeState } from '../../../dist/actors/vnode/state.js'
import { vnodeActor } from '../../../dist/actors/vnode/vnode.js'
import type { Key } from '../../../dist/base/units.js'
import { type Address, vnodeAddress } from '../../../dist/core/protocol/address.js'
import type { Envelope, VnodeMessage } from '../../../dist/core/protocol/envelope.js'
import { unknownSum } from '../../../dist/core/protocol/pages.js'
import { emptyReport } from '../../../dist/core/protocol/sync.js'
import { createRing } from '../../../dist/core/ring/ring.js'
import { withMode } from '../../../dist/core/versions/mode.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { createDeciderTable, DeciderTable } from '../../../dist/runtime/shared/decider-table.js'

const self = vnodeAddress(1, 0)
const ring = createRing({
  epoch: 1,
  partitions: 8,
  copies: 3,
  hash: 'halfsip',
  seed: [5, 6],
  nodes: [1, 2, 3],
})
const value = {
  dot: { actor: 9, counter: 1 },
  stamp: 1,
  expires: 0,
  deleted: false,
  encoding: withMode(0, 'siblings', false, 3),
  value: Buffer.from('v'),
}
const object = encodeObject({ clock: [{ actor: 9, counter: 1, time: 1 }], siblings: [value] }, 0)

interface Sent {
  readonly to: Address
  readonly message: VnodeMessage
  readonly request: number
}

/** A vnode of node 1 that catches up from nodes 2 and 3. */
function catchingUp(copiesPages: boolean) {
  const sent: Sent[] = []
  const clock = { now: 1_000 }
  const turn = {
    deciders: new DeciderTable(createDeciderTable(ring.partitions)),
    get now() {
      return clock.now
    },
    incarnation: 1,
    stampFloor: 0,
    objects: { objectBytesMax: 1e6 },
    catchUp: { since: 0, replicaCount: 3 },
    after: () => {},
    note: () => {},
    send: (to: Address, message: VnodeMessage, request = 0) => void sent.push({ to, message, request }),
  } as unknown as VnodeTurn
  const state = vnodeActor.start(self, turn) as VnodeState
  const up = (node: number) => ({ node, generation: 1, state: 'up' })
  Object.assign(state, { nodes: [undefined, up(1), up(2), up(3)], ring })
  const peers = [2, 3].map((node) => ({ node, replicasMin: 0, isOptional: false }))
  state.catchingUp = startWalk(state, { copiesPages, place: 0, peers, waitsForFailed: true }, turn)
  const due = () => {
    clock.now += 250
    catchUpDue(state, turn)
  }
  due()
  const answer = (request: number, message: VnodeMessage) => {
    const envelope = { to: self, from: vnodeAddress(2, 0), request, deadline: 0, message }
    vnodeActor.receive(state, envelope as Envelope<VnodeMessage>, turn)
  }
  /** Returns the message that was sent last. */
  const last = () => sent.at(-1) as Sent
  const synced = (peer: number, unread = 0) =>
    answer(last().request, {
      type: 'synced',
      peer,
      report: { ...emptyReport, unread },
      failure: undefined,
    })
  return { state, sent, due, answer, last, synced }
}

const page = (keys: readonly string[], next: string | undefined): VnodeMessage => ({
  type: 'page-fetched',
  rows: keys.map((key) => ({ key: key as Key, object })),
  keys: new Uint8Array(),
  count: 0,
  sum: unknownSum,
  next,
  complete: true,
})
const stored: VnodeMessage = { type: 'replicated', level: 'os' }

describe('a vnode that has lost everything', () => {
  it('requests the next page once all rows of the previous one are stored, and then syncs with the other peers', () => {
    const { state, answer, last, synced } = catchingUp(true)
    const { request } = last()
    expect(last()).toMatchObject({ to: vnodeAddress(2, 0), message: { type: 'fetch-page', after: '' } })
    answer(request, page(['a', 'b'], 'b'))
    expect(last()).toMatchObject({ to: self, message: { type: 'replicate', key: 'b' }, request })
    answer(request, stored)
    expect(last().message.type).toBe('replicate')
    answer(request, stored)
    expect(last()).toMatchObject({ to: vnodeAddress(2, 0), message: { type: 'fetch-page', after: 'b' } })
    answer(last().request, page([], undefined))
    expect(last()).toMatchObject({ to: self, message: { type: 'sync', peer: 3 } })
    expect(state.complete).toBe(false)
    synced(3)
    expect([state.complete, state.catchingUp, state.pending.size]).toEqual([true, undefined, 0])
  })

  it('requests a page again when a row was refused, and ignores late responses to the first request', () => {
    const { answer, last, due, sent } = catchingUp(true)
    const { request } = last()
    answer(request, page(['a', 'b'], 'b'))
    answer(request, { type: 'replicate-failed', code: 'overloaded' })
    const before = sent.length
    answer(request, stored)
    answer(request, page(['a', 'b'], 'b'))
    expect(sent.length).toBe(before)
    due()
    expect(last().message).toMatchObject({ type: 'fetch-page', after: '' })
    expect(last().request).not.toBe(request)
  })
})

describe('a vnode that syncs with its peers', () => {
  it('repeats the sync while the peer cannot read an object, which may be the only copy', () => {
    const { state, last, due, synced } = catchingUp(false)
    for (let tries = 0; tries < 3; tries++) {
      synced(2, 1)
      due()
      expect(last().message).toMatchObject({ type: 'sync', peer: 2 })
    }
    synced(2)
    synced(3)
    expect([state.complete, state.catchingUp]).toEqual([true, undefined])
  })

  it('gives up on an object that stays corrupt, and moves on to the other peers', () => {
    const { last, due, synced } = catchingUp(false)
    let tries = 0
    while ((last().message as { peer?: number }).peer === 2 && tries < 1_000) {
      synced(2, 3)
      due()
      tries++
    }
    expect(tries).toBeGreaterThan(10)
    expect(tries).toBeLessThan(100)
  })
})
