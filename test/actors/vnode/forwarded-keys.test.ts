// The receiver of a transfer remembers a limited number of forwarded cache keys. Forgetting one must neither
// let an older copy replace it, nor drop the copies of other keys.

import { expect, test } from 'vitest'
import type { VnodeTurn } from '../../../dist/actors/actor.js'
import {
  forwardedKeysMax,
  mayBeReplaced,
  noteForwarded,
} from '../../../dist/actors/vnode/handoff/cache-entries.js'
import type { Receiving } from '../../../dist/actors/vnode/handoff/state.js'
import { continueWalk, startWalk } from '../../../dist/actors/vnode/peer-walk.js'
import { addPending } from '../../../dist/actors/vnode/pending.js'
import type { VnodeState } from '../../../dist/actors/vnode/state.js'
import { vnodeActor } from '../../../dist/actors/vnode/vnode.js'
import type { Key } from '../../../dist/base/units.js'
import { vnodeAddress } from '../../../dist/core/protocol/address.js'
import { Copy } from '../../../dist/core/protocol/write.js'
import { withMode } from '../../../dist/core/versions/mode.js'
import { encodeFresh } from '../../../dist/core/versions/object-codec.js'

function entryAt(stamp: number): Uint8Array {
  const encoding = withMode(0, 'last-write-wins', true, 1)
  const dot = { actor: 9, counter: stamp }
  return encodeFresh({ dot, stamp, expires: 0, deleted: false, encoding, value: Buffer.from('v') }, 0, 0)
}

const [older, newer] = [entryAt(1), entryAt(2)]
const copyOf = (key: string, object: Uint8Array) => new Copy(key as Key, 0, object, 'memory')

/** A vnode of node 1 that has sent its first request to node 2, and has evicted every entry. */
function startReceiving(copiesPages: boolean) {
  const turn = {
    now: 1_000,
    incarnation: 1,
    stampFloor: 0,
    objects: { locate: () => undefined },
    after: () => {},
    send: () => {},
  } as unknown as VnodeTurn
  const state = vnodeActor.start(vnodeAddress(1, 0), turn) as VnodeState
  state.nodes = [undefined, ...[1, 2].map((node) => ({ node, generation: 1, state: 'up' }) as const)]
  const peers = [{ node: 2, replicasMin: 1, isOptional: false }]
  const walk = startWalk(state, { copiesPages, place: 0, peers, waitsForFailed: true }, turn)
  const forwarded = new Map()
  state.receiving = { source: 2, forwarded, walk } as Receiving
  continueWalk(state, walk, turn)
  const overflow = () => {
    noteForwarded(state, copyOf('replaced', newer), turn)
    for (let at = 0; at < forwardedKeysMax; at++) noteForwarded(state, copyOf(`key-${at}`, newer), turn)
    expect(forwarded.size).toBeLessThan(forwardedKeysMax)
  }
  const isDropped = (request: number, key: string) => mayBeReplaced(state, request, copyOf(key, older), turn)
  return { state, turn, walk, overflow, isDropped }
}

test('a page that was in flight when the keys were forgotten is dropped, and requested again', () => {
  const { state, turn, walk, overflow, isDropped } = startReceiving(true)
  const { request } = walk
  overflow()
  expect(isDropped(request, 'replaced')).toBe(true)
  continueWalk(state, walk, turn)
  expect([walk.after, walk.request === request]).toEqual(['', false])
  expect(isDropped(walk.request, 'untouched')).toBe(false)
})

test('a sync continues, and the keys that it is fetching are not forgotten', () => {
  const { state, walk, overflow, isDropped } = startReceiving(false)
  const { request } = walk
  const fetch = (key: string) =>
    addPending(state, { type: 'sync-object', key: key as Key, hash: 0, high: 1, low: 1, stage: 'fetching' })
  const [ofReplaced, ofUntouched] = [fetch('replaced'), fetch('untouched')]
  overflow()
  expect([isDropped(ofReplaced, 'replaced'), isDropped(ofUntouched, 'untouched')]).toEqual([true, false])
  expect(walk.request).toBe(request)
})
