// A node that starts without some of its acknowledged writes never responds as if it had them all. Its
// responses are marked incomplete, and do not count toward r until it has caught up with its peers. Three
// records can reveal the loss: the metadata row in its store, the high-water mark next to the store, and the
// batch numbers that its peers remember.

import { describe, expect, it } from 'vitest'
import { sameObject } from '../../../dist/core/versions/read.js'
import { internalKey, textsOf } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { createMemoryStore } from '../../../dist/storage/memory-store.js'
import { encodeMeta, type Meta, metaRow } from '../../../dist/storage/meta.js'
import {
  answerOf,
  copyAt,
  fetchFrom,
  get,
  keyLedBy,
  mustGet,
  mustPut,
  nodeOf,
  preference,
  put,
  setNetwork,
  settle,
  startWorld,
  takeDown,
  values,
} from '../../lab/sim/helpers.js'
import { seeds } from '../../support/runs.js'

const keys = Array.from({ length: 40 }, (_, index) => `k${index}`)

function filled(seed: number, level: 'os' | 'disk', nodes = 3): World {
  const world = startWorld({ seed, nodes })
  for (const key of keys) mustPut(world, key, `value of ${key}`, { w: 3, dw: 1, level })
  return world
}

type Loss = (world: World) => void

const losses: Record<string, Loss> = {
  'a wiped directory': (world) => {
    takeDown(world, [1])
    nodeOf(world, 1).wipe()
  },
  'a log that was not fsynced': (world) => {
    takeDown(world, [1])
    const node = nodeOf(world, 1)
    node.disk = node.disk.crash('power')
  },
  'a store that is older than its high-water mark': (world) => {
    const node = nodeOf(world, 1)
    const old = node.disk.crash('power')
    takeDown(world, [1])
    node.disk = old
  },
}

/** Makes node 1 lose data and restart, with the links from its peers cut. */
function deaf(world: World, loss: Loss): void {
  loss(world)
  for (const other of [2, 3]) world.network.cutLink(other, 1)
  world.start()
}

describe.each(Object.keys(losses))('%s', (name) => {
  const loss = losses[name] as Loss

  it('is detected as amnesia, and the node marks its responses as incomplete', () => {
    const world = filled(1, 'os')
    deaf(world, loss)
    const { verdict, dispatcher: host } = nodeOf(world, 1)
    expect(verdict).toMatchObject({ amnesia: true, lacksSince: 0 })
    expect(host?.catchingUp).toBe(true)
    for (const key of keys) expect(fetchFrom(world, 1, key)).toMatchObject({ complete: false })
    for (const key of keys) expect(fetchFrom(world, 2, key)).toMatchObject({ complete: true })
  })

  it('keeps the node from counting toward r, unless all n replicas respond', () => {
    const world = filled(2, 'os')
    deaf(world, loss)
    for (const key of keys) {
      expect(values(world, key, { r: 1 })).toEqual([`value of ${key}`])
      expect(values(world, key, { r: 2 })).toEqual([`value of ${key}`])
      expect(values(world, key, { r: 3 })).toEqual([`value of ${key}`])
    }
    takeDown(world, [3])
    expect(get(world, 'k1', { r: 2 })).toMatchObject({
      type: 'get-failed',
      code: 'unavailable',
      details: { needed: 2, reached: 1, incomplete: 1 },
    })
  })

  it('is recovered from the peers, after which the node counts again', () => {
    const world = filled(3, 'os')
    loss(world)
    world.start()
    settle(world)
    expect(world.whole).toBe(true)
    for (const key of keys) {
      expect(fetchFrom(world, 1, key)).toMatchObject({ complete: true })
      expect(sameObject(copyAt(world, 1, key), copyAt(world, 2, key)), key).toBe(true)
    }
    takeDown(world, [2, 3])
    for (const key of keys) expect(values(world, key, { r: 1 })).toEqual([`value of ${key}`])
  })

  it('makes a conditional put wait until its coordinator has caught up', () => {
    const world = filled(4, 'os')
    loss(world)
    world.start()
    const key = keyLedBy(world, 1, 'fresh')
    expect(nodeOf(world, 1).dispatcher?.catchingUp).toBe(true)
    mustPut(world, key, 'v', { condition: 'absent' })
    expect(put(world, key, 'w', { condition: 'absent' })).toMatchObject({ code: 'condition-failed' })
  })

  it('makes the node refuse conditional puts, but not plain puts, while it cannot catch up', () => {
    const world = filled(4, 'os')
    deaf(world, loss)
    const key = keyLedBy(world, 1, 'fresh')
    for (const condition of ['absent', 'present'] as const) {
      expect(put(world, key, 'v', { w: 1, condition })).toMatchObject({
        type: 'put-failed',
        code: 'recovering',
      })
    }
    expect(put(world, key, 'v', { w: 1, change: 'touch' })).toMatchObject({ code: 'recovering' })
    mustPut(world, key, 'v', { w: 1 })
  })
})

describe('the batch number that the peers remember', () => {
  it('reveals a store and a high-water mark that were rolled back together', () => {
    const world = filled(5, 'os')
    // The peers store what they know of the node with their batches, and read it at their next start.
    world.pass(2_000)
    mustPut(world, keyLedBy(world, 2), 'one more', { w: 3, dw: 1 })
    mustPut(world, keyLedBy(world, 3), 'one more', { w: 3, dw: 1 })
    world.kill(1)
    world.kill(2)
    settle(world)
    takeDown(world, [1])
    // An operator has restored an old copy of the directory, so the high-water mark is consistent with the
    // store.
    const node = nodeOf(world, 1)
    const old = { ...(node.meta as Meta), incarnation: 7, sequence: 2, peers: [] }
    const copy = createMemoryStore((task) => world.schedule(0.2, task))
    copy.commit([{ row: metaRow, value: encodeMeta(old) }], 'disk', () => {})
    node.restore(copy, true)
    const peersSaw = world.peersSaw(1)
    expect(peersSaw).toBeGreaterThan(2)
    for (const other of [2, 3]) world.network.cutLink(other, 1)
    world.start()
    expect(node.verdict).toMatchObject({ amnesia: true, lacksSince: 0 })
    expect(node.verdict?.reason).toContain(`batch ${peersSaw} was acknowledged`)
  })
})

describe('a restart without data loss', () => {
  it('after a process crash fetches only the possibly unflushed writes from the peers', () => {
    const world = filled(6, 'disk')
    world.pass(200_000)
    mustPut(world, 'new', 'v', { w: 3, dw: 1 })
    world.crash('process')
    world.start()
    expect(nodeOf(world, 1).verdict?.amnesia).toBe(false)
    expect(nodeOf(world, 1).verdict?.lacksSince).toBeGreaterThan(0)
    settle(world)
    for (const key of [...keys, 'new']) expect(mustGet(world, key, { r: 3 }).object?.siblings).toHaveLength(1)
  })

  it('after a thread crash fetches nothing, because the new incarnation adopts the memory', () => {
    const world = filled(7, 'disk')
    world.kill(1)
    world.runUntil(() => nodeOf(world, 1).dispatcher !== undefined)
    expect(nodeOf(world, 1).verdict).toMatchObject({ amnesia: false, lacksSince: undefined })
    for (const key of keys) expect(fetchFrom(world, 1, key)).toMatchObject({ complete: true })
  })
})

describe('a node that catches up', () => {
  it('is awaited by the gets, exact requests and listings that need it for their quorum', () => {
    const world = filled(8, 'disk')
    const exact = {
      conflicts: 'last-write-wins',
      exact: true,
      w: 2,
      dw: 2,
      pw: 2,
      timeoutMs: 60_000,
    } as const
    takeDown(world, [1, 3])
    nodeOf(world, 1).wipe()
    world.spawn(1)
    world.pass(100)
    const page = { partition: 0, prefix: internalKey(''), after: '', limit: 9, begunAt: world.now() }
    const requests = [
      world.client.get('k1', { timeoutMs: 60_000 }),
      world.client.get('exact', exact),
      world.client.put('other', 'v', exact),
      world.client.scan({ ...page, conflicts: 'siblings', r: 2 }, 60_000),
    ]
    world.pass(2_000)
    expect(requests.filter(({ response }) => response !== undefined)).toEqual([])
    world.start()
    const types = requests.map((request) => answerOf(world, request).type)
    expect(types).toEqual(['get-answered', 'get-answered', 'put-answered', 'scan-answered'])
  })

  it('retries lost requests, and completes soon after the links are repaired', () => {
    for (const seed of seeds(1, 20)) {
      const world = filled(200 + seed, 'os')
      takeDown(world, [1])
      nodeOf(world, 1).wipe()
      world.network.cutLink(2, 1)
      world.network.cutLink(1, 3)
      world.start()
      world.pass(1_000 * seed)
      expect(world.whole).toBe(false)
      world.network.healAll()
      expect(
        world.runUntil(() => world.whole, 15_000),
        `seed ${seed}`,
      ).toBe(true)
      for (const key of keys) expect(textsOf(copyAt(world, 1, key))).toEqual([`value of ${key}`])
    }
  })

  it('completes although every fifth message is lost', () => {
    for (const seed of seeds(1, 20)) {
      const world = filled(300 + seed, 'os')
      takeDown(world, [1])
      nodeOf(world, 1).wipe()
      world.start()
      setNetwork(world, { loss: 0.2 })
      expect(
        world.runUntil(() => world.whole, 200_000),
        `seed ${seed}`,
      ).toBe(true)
      setNetwork(world, { loss: 0 })
      for (const key of keys) expect(textsOf(copyAt(world, 1, key))).toEqual([`value of ${key}`])
    }
  })
})

describe('when all nodes lose data at once', () => {
  it('each fetches from the others before it is complete, and reads find every write that is on a disk', () => {
    for (const seed of seeds(1, 20)) {
      const world = filled(100 + seed, 'disk', 3)
      world.crash('power')
      world.start()
      for (const key of keys.slice(0, 10)) {
        expect(textsOf(mustGet(world, key, { r: 1 }).object), `seed ${seed}`).toEqual([`value of ${key}`])
      }
      settle(world)
      expect(world.whole).toBe(true)
      for (const key of keys) {
        for (const node of preference(world, key)) {
          expect(textsOf(copyAt(world, node, key)), `seed ${seed}`).toEqual([`value of ${key}`])
        }
      }
    }
  })
})
