// Tests the key statistics (statistics) that a node keeps per bucket: live keys, bytes, and the checksums
// used to compare replicas. test/scenarios/counts compares them with recounts across restarts, censuses and
// expiry under faults.

import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import type { Key } from '../../../dist/base/units.js'
import { createRing, hashOf, partitionOf } from '../../../dist/core/ring/ring.js'
import { endOf } from '../../../dist/core/versions/lifetime.js'
import { withMode } from '../../../dist/core/versions/mode.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { KeyStats } from '../../../dist/runtime/key-stats/key-stats.js'
import { decodeKeyStats } from '../../../dist/runtime/key-stats/stats-codec.js'
import { NodeDispatcher } from '../../../dist/runtime/node-dispatcher.js'
import { handDriven } from '../hand-driven.js'

const partitions = 16
const ring = createRing({ epoch: 1, partitions, copies: 1, nodes: [1], hash: 'halfsip', seed: [1, 2] })

interface PutOptions {
  readonly deleted?: boolean
  readonly expires?: number
  readonly volatile?: boolean
}

const ignored = { expired() {}, vanished() {}, leftInStore() {} }

function bench(memoryBytes?: number) {
  const driven = handDriven({ memoryBytes, lifetimes: { wall: () => driven.clock.wall, endOf } })
  const host = new NodeDispatcher(driven.ports)
  const { keyStats, objects } = host.engine
  let counter = 0
  const put = (name: string, { deleted = false, expires = 0, volatile = false }: PutOptions = {}) => {
    const key = name as Key
    const hash = hashOf(ring, key)
    const dot = { actor: 7, counter: ++counter }
    const encoding = withMode(0, 'last-write-wins', volatile, 1)
    const value = Buffer.alloc(deleted ? 0 : 100)
    const siblings = [{ dot, stamp: counter, deleted, expires, encoding, value }]
    const object = encodeObject({ clock: [{ ...dot, time: 0 }], siblings } as never, hash)
    objects.putEncoded(partitionOf(ring, hash), key, hash, object, 'memory', volatile)
  }
  return { ...driven, host, keyStats, put }
}

function count(keyStats: KeyStats, prefix: string): number {
  let keys = 0
  for (let partition = 0; partition < partitions; partition++)
    keys += keyStats.of(prefix, partition)?.keys ?? Number.NaN
  return keys
}

describe('key statistics', () => {
  it('count the live keys of each bucket', () => {
    const { put, keyStats } = bench()
    for (let i = 0; i < 100; i++) put(`a\0${i}`)
    for (let i = 0; i < 40; i++) put(`a\0${i}`, { deleted: true })
    put('b\0one')
    put('b\0one')
    expect(['a\0', 'b\0', 'c\0'].map((prefix) => count(keyStats, prefix))).toEqual([60, 1, 0])
    expect([...(keyStats.prefixes() ?? [])]).toEqual(['a\0', 'b\0'])
  })

  it('reflect evictions from memory', () => {
    const { put, keyStats, memory } = bench(128 * 1024)
    for (let i = 0; i < 5_000; i++) put(`cache\0${i}`, { volatile: true })
    expect(memory.objects).toBeLessThan(2_000)
    expect(count(keyStats, 'cache\0')).toBe(memory.objects)
  })

  it('subtract an object once when the put that replaces it also evicts it', () => {
    const { put, keyStats, memory, host } = bench(128 * 1024)
    host.cluster.ring = ring
    const random = seededRandom(1)
    for (let i = 0; i < 60_000; i++) put(`cache\0${Math.floor(random() * 3_001)}`, { volatile: true })
    const counted = new KeyStats(memory, partitions, keyStats.asOf, undefined, ignored)
    for (let partition = 0; partition < partitions; partition++)
      expect(keyStats.of('cache\0', partition)).toEqual(counted.of('cache\0', partition))
  })

  it('process a mass expiry over several turns, and stay correct under concurrent writes', () => {
    const { put, keyStats, memory, clock, host } = bench(8 * 1024 * 1024)
    const expires = clock.wall + 5_000
    for (let i = 0; i < 9_000; i++) put(`a\0${i}`, { expires })
    clock.now += 5_100
    clock.wall += 5_100
    let turns = 0
    do {
      turns++
      host.step()
      for (let i = 0; i < 90; i++) {
        const at = (turns * 90 + i) * 17
        put(`a\0${at % 9_000}`, {
          expires: [0, turns < 8 ? 0 : expires, expires + 60_000, clock.wall - 10][at % 4],
        })
      }
    } while (keyStats.asOf < expires)
    expect(turns).toBeGreaterThan(6)
    keyStats.advance(clock.wall)
    const counted = new KeyStats(memory, partitions, clock.wall, undefined, ignored)
    counted.advance(clock.wall)
    for (let partition = 0; partition < partitions; partition++)
      expect(keyStats.of('a\0', partition)).toEqual(counted.of('a\0', partition))
  })

  it('use bounded memory for sessions that are renewed with one command or with two', () => {
    const { put, keyStats, clock, host } = bench()
    const wheel = keyStats['wheel']
    for (let round = 0; round < 1_400; round++) {
      for (let i = 0; i < 50; i++) {
        put(`one\0${i}`, { expires: clock.wall + 86_400_000 })
        put(`two\0${i}`)
        put(`two\0${i}`, { expires: clock.wall + 86_400_000 })
      }
      clock.wall += 1_000
      clock.now += 1_000
      if (round % 10 === 0) host.step()
    }
    expect(wheel.size).toBeLessThan(70_000)
    expect([count(keyStats, 'one\0'), count(keyStats, 'two\0')]).toEqual([50, 50])
  })

  it('are persisted without volatile keys, and are valid only for the batch that wrote them', () => {
    const { put, keyStats, memory, clock } = bench()
    for (let i = 0; i < 30; i++) put(`a\0${i}`)
    for (let i = 0; i < 5; i++) put(`b\0${i}`, { volatile: true })
    const batch = { incarnation: 77, sequence: 12 }
    const [row] = keyStats.rowsAtEnd(batch, {
      objects: () => Array.from({ length: 5 }, (_, i) => hashOf(ring, `b\0${i}` as Key)),
    })
    const value = row?.value as Uint8Array
    const stored = decodeKeyStats(value, batch, partitions)
    memory.hasAllRows = false
    const next = new KeyStats(memory, partitions, clock.wall, stored, ignored)
    expect([count(next, 'a\0'), count(next, 'b\0')]).toEqual([30, 0])
    expect(decodeKeyStats(value, { ...batch, sequence: 13 }, partitions)).toBeUndefined()
    expect(decodeKeyStats(value, { ...batch, incarnation: 78 }, partitions)).toBeUndefined()
    expect(decodeKeyStats(value.subarray(1), batch, partitions)).toBeUndefined()
  })
})
