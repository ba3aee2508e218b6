// Lists are stored alongside their objects. They survive restarts without a scan of the bucket, use a bounded
// amount of memory, are built in the background, and are rebuilt whenever they might be stale.

import { describe, expect, it } from 'vitest'
import { randomBelow, seededRandom } from '../../../dist/base/random.js'
import { termsOf } from '../../../dist/core/indexing/terms.js'
import { simBucket } from '../../../dist/lab/sim/client.js'
import { placedValue, placeField } from '../../../dist/lab/sim/oracle.js'
import type { World } from '../../../dist/lab/sim/world.js'
import type { WorldOptions } from '../../../dist/lab/sim/world-options.js'
import { entryWrite, listRow } from '../../../dist/storage/list-rows.js'
import { decodeMeta, encodeMeta, metaRow } from '../../../dist/storage/meta.js'
import type { Store } from '../../../dist/storage/store.js'
import { answerOf, mustPut, nodeOf, settle, startWorld, untilFlushed } from '../../lab/sim/helpers.js'
import { seeds } from '../../support/runs.js'
import { ask, byPlace, expectRight, keys, latest, limitLists, place, valueAt } from './helpers.js'

const listsOf = (world: World) =>
  [...world.nodes.values()].flatMap(({ dispatcher: host }) => host?.engine.indexes ?? [])
const listRowsOf = (world: World) => nodeOf(world, 1).disk.rowsWithin('x', 'y')

function declare(world: World): void {
  for (const lists of listsOf(world)) lists.declare([[simBucket, [placeField]]])
  world.pass(1)
}

/** A world that counts the walks over the rows of lists, and those over the rows of the bucket alone. */
function watchedWorld(options: WorldOptions) {
  const walks = { lists: 0, bucket: 0 }
  const wrapStore = (_node: number, store: Store): Store =>
    Object.create(store, {
      commit: { value: store.commit.bind(store) },
      deleteRange: { value: store.deleteRange.bind(store) },
      walk: {
        value(...call: Parameters<Store['walk']>) {
          if (call[0].startsWith('x')) walks.lists++
          else if (call[1].endsWith(`${simBucket}\u0001`)) walks.bucket++
          store.walk(...call)
        },
      },
    })
  return { world: startWorld({ ...options, wrapStore }), walks }
}

function fill(world: World, count: number, padding = ''): void {
  for (let first = 0; first < count; first += 50) {
    const puts = Array.from({ length: 50 }, (_, at) =>
      world.client.put(`key-${first + at}${padding}`, valueAt(first + at), {
        ...latest,
        encoding: 2,
      }),
    )
    for (const put of puts) expect(answerOf(world, put).type).toBe('put-answered')
  }
}

function restart(world: World): void {
  world.crash('process')
  world.start()
  settle(world)
}

describe('a declared index', () => {
  it('is maintained without any range, and is not built again after a crash', () => {
    const { world, walks } = watchedWorld({ seed: 1, nodes: 3 })
    declare(world)
    fill(world, 200)
    untilFlushed(world)
    place(world, 'key-150', -1)
    mustPut(world, 'key-0', '', { ...latest, change: 'delete', w: 3 })
    world.pass(100)
    restart(world)
    declare(world)
    world.pass(700_000)
    walks.bucket = 0
    expect(keys(world, { ...byPlace, limit: 3 })).toEqual(['key-150', 'key-1', 'key-2'])
    expect(walks).toEqual({ lists: 2, bucket: 0 })
    expectRight(world)
  })

  it('is built over existing data, reports its progress, and resumes after a crash', () => {
    const world = startWorld({ seed: 2, nodes: 3, partitions: 64 })
    fill(world, 600)
    untilFlushed(world)
    declare(world)
    const percents = () => listsOf(world).map((lists) => lists.report().listsBuiltPercent)
    expect(world.runUntil(() => Math.min(...percents()) > 30)).toBe(true)
    expect(listsOf(world).map((lists) => lists.report().listsBuilding)).toEqual([1, 1, 1])
    world.crash('process')
    world.start()
    expect(Math.min(...percents())).toBeGreaterThan(20)
    world.pass(1_000)
    expect(percents()).toEqual([100, 100, 100])
    expect(ask(world, { ...byPlace, limit: 0 })).toMatchObject({ count: 600 })
    expectRight(world)
  })

  it('reports its build progress in the error of a range that times out', () => {
    const world = startWorld({ seed: 3, nodes: 3, partitions: 1024 })
    fill(world, 1_500)
    untilFlushed(world)
    expect(ask(world, byPlace, 60)).toMatchObject({
      code: 'deadline',
      details: { making: expect.any(String), percentBuilt: expect.any(Number) },
    })
  })

  it('loses its rows with a clear, and is maintained for the new generation', () => {
    const world = startWorld({ seed: 4, nodes: 3 })
    declare(world)
    fill(world, 100)
    untilFlushed(world)
    expect(listRowsOf(world)).toHaveLength(102)
    world.clear()
    settle(world)
    // The owner row and the header of the new list.
    expect(listRowsOf(world)).toHaveLength(2)
  })
})

describe('an index that is no longer declared', () => {
  it('is deleted after ten unused minutes, even if no process lives that long', () => {
    const world = startWorld({ seed: 1, nodes: 3 })
    declare(world)
    fill(world, 10)
    const reopenAfter = (minutes: number, isDeclared = false) => {
      world.pass(100)
      world.wallOffset += minutes * 60_000
      restart(world)
      for (const lists of listsOf(world)) lists.declare(isDeclared ? [[simBucket, [placeField]]] : [])
      world.pass(100)
      return listsOf(world).flatMap(({ all }) => all).length
    }
    expect(reopenAfter(60)).toBe(3)
    expect(reopenAfter(60, true)).toBe(3)
    expect(reopenAfter(60)).toBe(3)
    expect(reopenAfter(6)).toBe(3)
    keys(world, { ...byPlace, r: 3 })
    expect(reopenAfter(6)).toBe(3)
    expect(reopenAfter(6)).toBe(0)
    expect(listRowsOf(world)).toHaveLength(1)
  })
})

describe('a stored list', () => {
  it('is kept at a restart that finishes the interrupted deletions of other lists', () => {
    const world = startWorld({ seed: 4, nodes: 3 })
    declare(world)
    // The list of the next generation has the number 2.
    world.clear()
    settle(world)
    fill(world, 100)
    untilFlushed(world)
    const kept = listRowsOf(world).length
    const leftovers = [1, 3].map((id) => entryWrite(listRow(id), 'entry', Number.POSITIVE_INFINITY))
    nodeOf(world, 1).disk.commit(leftovers, 'disk', () => {})
    world.pass(100)
    expect(listRowsOf(world)).toHaveLength(kept + 2)
    restart(world)
    expect(listRowsOf(world)).toHaveLength(kept)
    expect(listsOf(world)[0]?.all.map(({ id, isReady }) => [id, isReady])).toEqual([[2, true]])
    expectRight(world)
  })

  it('uses a bounded amount of memory, and can be paged and counted although it is larger', () => {
    const memoryBytes = 1024 * 1024
    const { world, walks } = watchedWorld({ seed: 5, nodes: 2, memoryBytes })
    const padding = '.'.repeat(200)
    declare(world)
    fill(world, 4_000, padding)
    untilFlushed(world)
    const expectBounded = () => {
      world.pass(500)
      for (const lists of listsOf(world)) expect(lists.report().listBytes).toBeLessThan(memoryBytes / 4)
    }
    expectBounded()
    const count = () => ask(world, { ...byPlace, from: termsOf([10]) as string, limit: 0 })
    expect(count()).toMatchObject({ count: 3_990 })
    expectBounded()
    walks.lists = 0
    expect(count()).toMatchObject({ count: 3_990 })
    // The counts stay in memory, so at most the piece that contains the bound is loaded again.
    expect(walks.lists).toBeLessThanOrEqual(6)
    const last = Array.from({ length: 1_000 }, (_, at) => `key-${3_999 - at}${padding}`)
    expect(keys(world, { ...byPlace, isReverse: true })).toEqual(last)
    expectBounded()
    expectRight(world)
  })

  it('is flushed, and not dropped, when many of its changes are pending', () => {
    const { world, walks } = watchedWorld({ seed: 9, nodes: 2 })
    limitLists(world, { pinnedBytesMax: 80_000, changeBytesMax: 10_000 })
    declare(world)
    walks.bucket = 0
    fill(world, 600)
    expect(ask(world, { ...byPlace, limit: 0 })).toMatchObject({ count: 600 })
    expect(walks.bucket).toBe(0)
  })

  it('does not repeatedly search the store for the head of a queue', () => {
    const { world, walks } = watchedWorld({ seed: 6, nodes: 2 })
    declare(world)
    fill(world, 300)
    untilFlushed(world)
    restart(world)
    walks.lists = 0
    for (let job = 0; job < 300; job++) {
      expect(keys(world, { ...byPlace, limit: 1 })).toEqual([`key-${job}`])
      mustPut(world, `key-${job}`, '', { ...latest, change: 'delete' })
      if (job % 100 === 0) untilFlushed(world)
    }
    for (let poll = 0; poll < 20; poll++)
      expect(keys(world, { ...byPlace, to: termsOf([1_000 + poll]) as string })).toEqual([])
    expect(walks.lists).toBeLessThanOrEqual(12)
  })

  it('is rebuilt after a release that does not maintain it has used the store', () => {
    const world = startWorld({ seed: 7, nodes: 2 })
    declare(world)
    fill(world, 50)
    untilFlushed(world)
    settle(world, 30_000)
    world.crash('process')
    for (const { disk } of world.nodes.values()) {
      const meta = decodeMeta(disk.peek(metaRow) as Uint8Array)
      const missed = { row: disk.rowsWithin('x', 'y')[2]?.row as string, value: undefined }
      disk.commit(
        [missed, { row: metaRow, value: encodeMeta({ ...meta, incarnation: 7 }) }],
        'disk',
        () => {},
      )
    }
    world.start()
    expect(keys(world, byPlace)).toHaveLength(50)
    expectRight(world)
  })

  it('is rebuilt when a corrupt object is replaced', () => {
    const world = startWorld({ seed: 8, nodes: 3, warms: false })
    declare(world)
    place(world, 'a', 1)
    untilFlushed(world)
    settle(world, 30_000)
    restart(world)
    const { disk } = nodeOf(world, 1)
    for (const { row, value } of disk.rowsWithin('o', 'p'))
      disk.commit([{ row, value: value.map((byte, at) => (at > 30 ? ~byte : byte)) }], 'disk', () => {})
    place(world, 'a', 2, { w: 3 })
    settle(world, 30_000)
    expect(listsOf(world).map((lists) => lists.report().listsBuilding)).toEqual([0, 0, 0])
    expect(listRowsOf(world)).toHaveLength(3)
    expectRight(world)
  })

  it.each(seeds(1, 8))(
    'matches its objects at every moment of builds, flushes and crashes (seed %i)',
    (seed) => {
      const random = seededRandom(seed, 3)
      const rarely = (branch: string) =>
        (branch === 'lists-unloaded' || branch === 'page-of-one') && random() < 0.2
      const world = startWorld({
        seed,
        nodes: 2,
        partitions: 4,
        memoryBytes: 1024 * 1024,
        reapAfterMs: 2_000,
        rarely,
      })
      const write = () => {
        const change = random() < 0.2 ? 'delete' : 'value'
        // Large values get their rows at once, and fill memory.
        const text = 'v'.repeat(random() < 0.5 ? 17_000 : 4_000)
        const value = change === 'delete' ? '' : placedValue(randomBelow(random, 20), text)
        const expires = change === 'value' && random() < 0.1 ? world.wall() + 3_000 * random() : 0
        const level = random() < 0.1 ? 'memory' : 'os'
        world.client.put(`key-${randomBelow(random, 120)}`, value, {
          ...latest,
          encoding: 2,
          change,
          expires,
          level,
        })
      }
      for (let step = 0; step < 600; step++) {
        write()
        world.pass(random() < 0.02 ? 3_000 : random())
        if (step < 150) continue
        const asked = {
          ...(random() < 0.6 && byPlace),
          limit: randomBelow(random, 30),
          isReverse: random() < 0.5,
        }
        const question = {
          type: 'range',
          prefix: `${simBucket}\0`,
          fields: [],
          from: '',
          to: '\u0100',
          n: 2,
          r: 2,
        } as const
        if (random() < 0.3) world.client.send({ ...question, ...asked })
        if (step % 5 === 0) expectRight(world)
        if (random() > 0.02) continue
        if (random() < 0.5) world.kill(1)
        else world.crashAndRestart(random() < 0.5 ? 'process' : 'power', random())
      }
      settle(world, 30_000)
      expect(keys(world, byPlace)).not.toEqual([])
      expectRight(world)
    },
  )
})
