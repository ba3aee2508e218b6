// Truncated rows, and rows that have a valid checksum but do not decode to an object (because another version
// or a bug wrote them). Each counts as a corrupt replica: it is never returned, it is never mistaken for an
// absent key, and the other replicas repair it.

import { crc32 } from 'node:zlib'
import { describe, expect, it } from 'vitest'
import { Writer } from '../../../dist/base/bytes.js'
import { hashOf } from '../../../dist/core/ring/ring.js'
import { internalKey } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { objectRow } from '../../../dist/storage/row-keys.js'
import {
  answerOf,
  fetchFrom,
  get,
  mustPut,
  nodeOf,
  partitionOfKey,
  preference,
  settle,
  startWorld,
  untilFlushed,
  values,
  valuesAtEach,
} from '../../lab/sim/helpers.js'
import { audit } from '../../lab/sim/trees.js'

type Write = (writer: Writer) => void

const clockOf =
  (...actors: readonly number[]): Write =>
  (writer) => {
    writer.varint(actors.length)
    for (const actor of actors) {
      writer.f64(actor)
      writer.varint(1)
      writer.u32(7)
    }
  }

interface SiblingOf {
  readonly entry?: number
  readonly actor?: number
  readonly counter?: number
  readonly stamp?: number
  readonly flags?: number
  readonly expires?: number
}

const siblings =
  (...each: readonly SiblingOf[]): Write =>
  (writer) => {
    writer.varint(each.length)
    for (const { entry = 1, actor, counter = 1, stamp = 5, flags = 0, expires } of each) {
      writer.varint(entry)
      if (actor !== undefined) writer.f64(actor)
      writer.varint(counter)
      writer.f64(stamp)
      writer.u8(flags)
      writer.u8(0)
      if (expires !== undefined) writer.f64(expires)
      writer.varint(1)
      writer.u8(65)
    }
  }

const header =
  (format: number, kind: number, ...rest: readonly Write[]): Write =>
  (writer) => {
    writer.u8(format)
    writer.u8(kind)
    for (const write of rest) write(writer)
  }

const senseless: readonly (readonly [string, Write])[] = [
  ['an unknown format', header(9, 0, clockOf(1), siblings({}))],
  ['an unknown kind', header(1, 7, clockOf(1), siblings({}))],
  ['a clock out of order', header(1, 0, clockOf(2, 1), siblings({}))],
  ['a clock longer than the row', header(1, 0, (writer) => writer.varint(1_000))],
  ['an invalid actor', header(1, 0, clockOf(Number.NaN), siblings({}))],
  ['an actor below 1', header(1, 0, clockOf(0), siblings({}))],
  ['no siblings', header(1, 0, clockOf(1), siblings(), (writer) => writer.raw(Buffer.alloc(16)))],
  ['a sibling of an unknown actor', header(1, 0, clockOf(1), siblings({ entry: 9 }))],
  ['an event of number 0', header(1, 0, clockOf(1), siblings({ counter: 0 }))],
  ['a stamp below 0', header(1, 0, clockOf(1), siblings({ stamp: -1 }))],
  ['an invalid stamp', header(1, 0, clockOf(1), siblings({ stamp: Number.NaN }))],
  ['unknown flags', header(1, 0, clockOf(1), siblings({ flags: 9 }))],
  ['an invalid expiry', header(1, 0, clockOf(1), siblings({ flags: 2, expires: Number.NaN }))],
  ['an expiry at 0', header(1, 0, clockOf(1), siblings({ flags: 2, expires: 0 }))],
  ['siblings out of order', header(1, 0, clockOf(1, 2), siblings({ entry: 2 }, { entry: 1 }))],
  ['extra bytes at its end', header(1, 0, clockOf(1), siblings({}), (writer) => writer.u8(1))],
  ['a value that ends too early', header(1, 1, (writer) => writer.raw(Buffer.from([0, 0, 1])))],
]

/** Appends a valid checksum. */
function sealed(write: Write, hash: number): Uint8Array {
  const writer = new Writer(64)
  write(writer)
  writer.u32(crc32(writer.bytes.subarray(0, writer.length), hash))
  return writer.copy()
}

/**
 * Replaces each key's row at one replica (the first, unless `places` names another), and restarts the cluster
 * to empty its memory.
 */
function replaced(world: World, rows: ReadonlyMap<string, Uint8Array>, places: readonly number[] = []): void {
  untilFlushed(world)
  for (const [at, [key, value]] of [...rows].entries()) {
    const row = objectRow(partitionOfKey(world, key), internalKey(key))
    const node = preference(world, key)[places[at] ?? 0] as number
    nodeOf(world, node).disk.commit([{ row, value }], 'disk', () => {})
  }
  world.pass(10)
  world.crash('process')
  world.start()
  expect(world.runUntil(() => world.whole)).toBe(true)
}

describe('rows that do not decode', () => {
  it.each([1, 2])('count as corrupt, and are repaired by reads (seed %i)', (seed) => {
    const world = startWorld({ seed, nodes: 3, warms: false })
    const hash = (key: string) => hashOf(world.ring, internalKey(key))
    const rows = new Map(senseless.map(([what, write]) => [what, sealed(write, hash(what))]))
    for (const key of rows.keys()) mustPut(world, key, `of ${key}`, { w: 3, dw: 3 })
    world.pass(3_000)
    replaced(world, rows)
    for (const key of rows.keys()) {
      expect(values(world, key, { r: 2 }), key).toEqual([`of ${key}`])
      // The gateway waits a little longer for the remaining responses, and then repairs the stale replicas.
      world.pass(1_500)
      expect(values(world, key, { r: 3 }), key).toEqual([`of ${key}`])
    }
    settle(world)
    for (const key of rows.keys()) expect(valuesAtEach(world, key), key).toEqual(Array(3).fill([`of ${key}`]))
  })

  it('make a read with r = 3 fail, which still repairs them, in any order of responses', () => {
    for (let seed = 5; seed <= 12; seed++) {
      const world = startWorld({ seed, nodes: 3, warms: false })
      const key = 'key'
      mustPut(world, key, 'whole', { w: 3, dw: 3 })
      world.pass(3_000)
      const hash = hashOf(world.ring, internalKey(key))
      replaced(world, new Map([[key, sealed(header(9, 0), hash)]]))
      expect(get(world, key, { r: 3 }), `seed ${seed}`).toMatchObject({
        type: 'get-failed',
        code: 'unavailable',
      })
      // The read fails early, but the gateway still waits for the other replicas in order to repair.
      world.pass(500)
      expect(values(world, key, { r: 3 }), `seed ${seed}`).toEqual(['whole'])
    }
  })

  it('are overwritten by the next put of the key', () => {
    const world = startWorld({ seed: 3, nodes: 3, warms: false })
    const hash = (key: string) => hashOf(world.ring, internalKey(key))
    const rows = new Map(senseless.map(([what, write]) => [what, sealed(write, hash(what))]))
    for (const key of rows.keys()) mustPut(world, key, 'old', { w: 3, dw: 3, conflicts: 'last-write-wins' })
    world.pass(3_000)
    replaced(world, rows)
    for (const key of rows.keys()) {
      const [first, second] = preference(world, key)
      mustPut(world, key, 'new', { coordinator: second as number, conflicts: 'last-write-wins' })
      world.pass(100)
      const copy = fetchFrom(world, first as number, key)
      expect(copy.type, key).toBe('fetched')
    }
    settle(world)
    for (const key of rows.keys()) expect(valuesAtEach(world, key), key).toEqual(Array(3).fill(['new']))
  })
})

describe('truncated rows', () => {
  it('of any length are found and repaired by a deep audit', () => {
    const world = startWorld({ seed: 4, nodes: 3, warms: false })
    const rows = new Map<string, Uint8Array>()
    for (let length = 0; length <= 20; length++) rows.set(`k${length}`, Buffer.alloc(length, 1))
    for (const key of rows.keys()) mustPut(world, key, `of ${key}`, { w: 3, dw: 3 })
    world.pass(3_000)
    replaced(world, rows)
    settle(world)
    audit(world, { repairs: true, deep: true })
    settle(world)
    for (const key of rows.keys()) expect(valuesAtEach(world, key), key).toEqual(Array(3).fill([`of ${key}`]))
    expect(audit(world, { repairs: false, deep: true })).toMatchObject({ differing: 0, damaged: 0 })
  })
})

describe('a listing over corrupt rows', () => {
  const keys = Array.from({ length: 10 }, (_, index) => `k${index}`)

  /** Returns the keys of all pages of the only partition, or the error code of the first page that fails. */
  function listed(world: World, r: number): readonly string[] | string {
    const found: string[] = []
    const about = { partition: 0, prefix: internalKey(''), limit: 4, begunAt: world.now() }
    for (let after: string | undefined = ''; after !== undefined;) {
      const response = answerOf(world, world.client.scan({ ...about, after, conflicts: 'siblings', r }))
      if (response.type !== 'scan-answered') return 'code' in response ? response.code : response.type
      found.push(...response.rows.map(({ key }) => key.slice(internalKey('').length)))
      after = response.next
    }
    return found.sort()
  }

  /** Corrupts each key's row at one replica, given by its position in the preference list. */
  function damagedAt(seed: number, damaged: readonly string[], places: readonly number[]): World {
    const world = startWorld({ seed, nodes: 3, partitions: 1, warms: false })
    for (const key of keys) mustPut(world, key, 'v', { w: 3, dw: 3 })
    world.pass(3_000)
    replaced(world, new Map(damaged.map((key) => [key, Buffer.alloc(20, 1)])), places)
    return world
  }

  it.each([1, 2, 3])(
    'returns the keys that are intact elsewhere, whichever replica responds first (seed %i)',
    (seed) => {
      const world = damagedAt(seed, ['k0', 'k2', 'k3', 'k5', 'k9'], [0, 1, 2, 0, 1])
      expect(listed(world, 1)).toEqual(keys)
      expect(listed(world, 2)).toEqual(keys)
      // This fails like a get of such a key with r = 3, because one replica cannot read it.
      expect(listed(world, 3)).toBe('unavailable')
    },
  )
})
