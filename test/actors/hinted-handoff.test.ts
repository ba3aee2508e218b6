// The hinted handoff actor in isolation, with a store that responds only when the test says so. The tests
// cover slow pages, unreadable pages, and hints that are stored while others are being dropped.

import { describe, expect, it } from 'vitest'
import type { StorageTurn } from '../../dist/actors/actor.js'
import { hintedHandoffActor } from '../../dist/actors/hinted-handoff/hinted-handoff.js'
import type { RowsRequest } from '../../dist/actors/storage.js'
import type { Key, NodeId } from '../../dist/base/units.js'
import { type Address, singleAddress, vnodeAddress } from '../../dist/core/protocol/address.js'
import type { Envelope, HintedHandoffMessage, Message } from '../../dist/core/protocol/envelope.js'
import { hintKey } from '../../dist/core/protocol/hint.js'
import { createRing, hashOf } from '../../dist/core/ring/ring.js'
import { withMode } from '../../dist/core/versions/mode.js'
import { encodeObject } from '../../dist/core/versions/object-codec.js'

const self = singleAddress('hinted-handoff', 1)
/** Node 9 has left the cluster. */
const left: NodeId = 9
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
const encodedOf = (hash: number) =>
  encodeObject({ clock: [{ actor: 9, counter: 1, time: 1 }], siblings: [value] }, hash)

function start() {
  const clock = { now: 1_000 }
  const hints = new Map<string, Uint8Array>()
  const pages: RowsRequest[] = []
  const sent: { readonly to: Address; readonly message: Message; readonly request: number }[] = []
  const turn = {
    get now() {
      return clock.now
    },
    incarnation: 1,
    transitMsMax: 60_000,
    after: () => {},
    rarely: () => false,
    count: () => {},
    note: () => {},
    partitions: { walk: (wanted: RowsRequest) => void pages.push(wanted) },
    objects: {
      objectBytesMax: 1e6,
      mergedBytesMax: 1e6,
      overloaded: false,
      isCleared: () => false,
      getEncoded: (key: string) => hints.get(key),
      get: () => undefined,
      put: (_partition: number, key: string, hash: number) => void hints.set(key, encodedOf(hash)),
      replaceLatest: () => false,
      delete: (_partition: number, key: string) => void hints.delete(key),
    },
    send: (to: Address, message: Message, request = 0) => void sent.push({ to, message, request }),
    sendDurable: (_level: string, to: Address, message: Message, _failed: Message, request: number) =>
      void sent.push({ to, message, request }),
  } as unknown as StorageTurn
  const state = hintedHandoffActor.start(self, turn)
  const receive = (message: HintedHandoffMessage, request = 0, from: Address = self) =>
    hintedHandoffActor.receive(
      state,
      { to: self, from, request, deadline: clock.now + 1_000, message } as Envelope<HintedHandoffMessage>,
      turn,
    )
  /** Responds to a page request with the hints that have these keys. */
  const answer = (page: RowsRequest, keys: readonly string[], next?: string, failed = false) => {
    const rows = keys.map((key) => ({ key: key as Key, object: hints.get(key) as Uint8Array }))
    receive({ type: 'rows-read', rows, next, failed }, page.request)
  }
  const store = (owner: NodeId, name: string) => {
    const key = name as Key
    const hash = hashOf(ring, key)
    const hint = {
      owner,
      key,
      hash,
      object: encodedOf(hash),
      level: 'memory',
      neededForQuorum: false,
    } as const
    receive({ type: 'store-hint', ...hint }, 1, vnodeAddress(2, 0))
    expect(hints.has(hintKey(owner, key)), `hint for ${name}`).toBe(true)
    return hintKey(owner, key)
  }
  const nodes = [1, 2, 3].map((node) => ({ node, generation: 1, state: 'up' }) as const)
  receive({ type: 'ring-changed', ring })
  receive({ type: 'nodes-changed', version: 1, nodes })
  const pagesFor = (owner: NodeId) => pages.filter((page) => page.owner === owner)
  return { clock, hints, sent, state, receive, answer, store, pagesFor }
}

/** Starts the actor, and completes its first rounds, which find no hints from an earlier incarnation. */
function startEmpty() {
  const world = start()
  world.clock.now += 200
  world.receive({ type: 'hints-due' })
  for (let owner = 2; owner <= 64; owner++) {
    // No round has started for an owner that is not healthy.
    for (const page of world.pagesFor(owner)) world.answer(page, [])
  }
  expect(world.state.owners.size).toBe(0)
  return world
}

it('a page that takes half a minute is delivered instead of being requested again', () => {
  const { clock, store, receive, pagesFor, answer, sent } = startEmpty()
  const hint = store(2, 'a')
  clock.now += 200
  receive({ type: 'hints-due' })
  const page = pagesFor(2).at(-1) as RowsRequest
  for (let i = 0; i < 150; i++) {
    clock.now += 200
    receive({ type: 'hints-due' })
  }
  expect(pagesFor(2).at(-1)).toBe(page)
  answer(page, [hint])
  expect(sent.at(-1)).toMatchObject({ to: { node: 2 }, message: { type: 'replicate' } })
})

describe('a delivery round for an owner that has left the cluster', () => {
  it('waits for a slow page, as for any other owner', () => {
    const { clock, receive, pagesFor, answer, state } = start()
    for (let i = 0; i < 10; i++) {
      clock.now += 200
      receive({ type: 'hints-due' })
    }
    const rounds = (owner: NodeId) => pagesFor(owner).filter(({ priority }) => priority === 'shared-reads')
    expect({ left: rounds(left).length, member: rounds(2).length }).toEqual({ left: 1, member: 1 })
    answer(rounds(left)[0] as RowsRequest, [])
    expect(state.owners.has(left)).toBe(false)
  })
})

describe('hints that an operator drops', () => {
  it('stay listed when the store cannot read them, and are reported to the reaper', () => {
    const { store, receive, pagesFor, answer, state, sent } = startEmpty()
    const hint = store(4, 'a')
    receive({ type: 'drop-hints', owner: 4 })
    answer(pagesFor(4).at(-1) as RowsRequest, [], undefined, true)
    expect(state.owners.get(4)?.count).toBe(1)
    receive({ type: 'check-hints' }, 7, singleAddress('reaper', 2))
    expect(sent.at(-1)?.message).toEqual({ type: 'hints-checked', noHints: false })
    // The operator drops them again when the disk has recovered.
    receive({ type: 'drop-hints', owner: 4 })
    answer(pagesFor(4).at(-1) as RowsRequest, [hint])
    answer(pagesFor(4).at(-1) as RowsRequest, [])
    expect(state.owners.has(4)).toBe(false)
  })

  it('do not include a hint that was stored at a position the scan had already passed', () => {
    const { store, receive, pagesFor, answer, state, hints } = startEmpty()
    const [m, n] = [store(4, 'm'), store(4, 'n')]
    receive({ type: 'drop-hints', owner: 4 })
    answer(pagesFor(4).at(-1) as RowsRequest, [m], 'm')
    const late = store(4, 'a')
    answer(pagesFor(4).at(-1) as RowsRequest, [n])
    expect([...hints.keys()]).toEqual([late])
    expect(state.owners.get(4)?.count).toBe(1)
  })

  it('are all dropped even if the last page omits some, as it can for memory-only objects', () => {
    const { store, receive, pagesFor, answer, state, hints } = startEmpty()
    const [a, b] = [store(4, 'a'), store(4, 'b')]
    receive({ type: 'drop-hints', owner: 4 })
    // The last page of the store shows only some of the hints in memory.
    answer(pagesFor(4).at(-1) as RowsRequest, [a])
    answer(pagesFor(4).at(-1) as RowsRequest, [b])
    answer(pagesFor(4).at(-1) as RowsRequest, [])
    expect(hints.size).toBe(0)
    expect(state.owners.has(4)).toBe(false)
  })
})

describe('hints for an owner that has left the cluster', () => {
  it('are not delivered while an operator has paused them', () => {
    const { clock, store, receive, pagesFor } = startEmpty()
    store(left, 'a')
    receive({ type: 'pause-hints', owner: left, paused: true })
    const before = pagesFor(left).length
    clock.now += 1_000
    receive({ type: 'hints-due' })
    expect(pagesFor(left)).toHaveLength(before)
    receive({ type: 'pause-hints', owner: left, paused: false })
    clock.now += 1_000
    receive({ type: 'hints-due' })
    expect(pagesFor(left)).toHaveLength(before + 1)
  })
})
