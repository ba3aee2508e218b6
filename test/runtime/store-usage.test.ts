// The byte counts of a node whose store is in memory.

import { expect, test } from 'vitest'
import { limits } from '../../dist/base/limits.js'
import { storeBytesFor } from '../../dist/base/system/machine-memory.js'
import type { Key } from '../../dist/base/units.js'
import { withMode } from '../../dist/core/versions/mode.js'
import { encodeFresh } from '../../dist/core/versions/object-codec.js'
import { StoreUsage } from '../../dist/runtime/derived/store-usage.js'

const MiB = 2 ** 20
const start = 1_700_000_000_000

function objectOf(expires = 0, isVolatile = false): Uint8Array {
  const encoding = withMode(0, 'last-write-wins', isVolatile, 3)
  const value = Buffer.alloc(MiB)
  return encodeFresh(
    { dot: { actor: 1, counter: 1 }, stamp: 1, expires, deleted: false, encoding, value },
    1,
    0,
  )
}

function setUp({ storeBytes = 1_024 * MiB, heapBytes = 1_024 * MiB } = {}) {
  const sizes = { bufferBytes: 6 * MiB, storeBytes, heapBytes }
  const state = { wall: start, isNearlyFull: false }
  const usage = new StoreUsage({ budgetOf: () => 0, reservedBytes: 0, storedBytesMax: 4.5 * MiB }, sizes, {
    wall: () => state.wall,
    generations: { changes: 0, isCleared: () => false },
    publish: (isNearlyFull) => Object.assign(state, { isNearlyFull }),
  })
  const key = 'orders\0k' as Key
  const add = (object: Uint8Array, count: number) => {
    for (let at = 0; at < count; at++) usage.objectChanged(key, undefined, object)
  }
  const purge = (bytes: Uint8Array, count: number) => {
    for (let at = 0; at < count; at++)
      usage.objectChanged(key, { bytes, start: 0, end: bytes.length }, undefined)
  }
  return { state, usage, add, purge, cause: () => usage.shortageFor([[key, MiB]])?.cause }
}

test('volatile objects take no room in the store', () => {
  const { add, cause, state } = setUp()
  add(objectOf(0, true), 10)
  expect([cause(), state.isNearlyFull]).toEqual([undefined, false])
})

test('an expired object frees its room once, even if the clock moves back before it is purged', () => {
  const { add, purge, cause, state } = setUp()
  const expiring = objectOf(start + 1_000)
  add(expiring, 4)
  expect([cause(), state.isNearlyFull]).toEqual(['shared', true])
  state.wall = start + 1_000
  expect([cause(), state.isNearlyFull]).toEqual([undefined, false])
  state.wall = start
  purge(expiring, 4)
  add(objectOf(), 3)
  expect(cause()).toBeUndefined()
  add(objectOf(), 1)
  expect(cause()).toBe('shared')
})

test('dead objects hurry the reaper, and stop writes while they exceed their own limit', () => {
  const { add, purge, cause, usage } = setUp()
  const expired = objectOf(start - 1_000)
  const most = limits.deadBytesMin / MiB
  add(expired, 1)
  expect(usage.needsReaping).toBe(false)
  add(expired, most - 2)
  expect([cause(), usage.needsReaping]).toEqual([undefined, true])
  add(expired, 1)
  expect(cause()).toBe('dead')
  purge(expired, most)
  expect([cause(), usage.needsReaping]).toEqual([undefined, false])
})

test.each([
  ['memory', { storeBytes: 22 * MiB }],
  ['heap', { heapBytes: 4_000 }],
])(
  'dead objects stop writes before they exhaust the %s of the process, until they are purged',
  (_, sizes) => {
    const { add, purge, cause, usage, state } = setUp(sizes)
    const expired = objectOf(start - 1_000)
    add(expired, 7)
    expect([cause(), usage.needsReaping, state.isNearlyFull]).toEqual([undefined, true, true])
    add(expired, 3)
    expect(cause()).toBe('process')
    purge(expired, 10)
    expect([cause(), usage.needsReaping, state.isNearlyFull]).toEqual([undefined, false, false])
  },
)

test('the stores get what the buffers and the application leave of the memory', () => {
  const storeMiB = (buffer: number, all: number) =>
    Math.floor(storeBytesFor(3, buffer * MiB, all * MiB) / MiB)
  expect([storeMiB(32, 512), storeMiB(145, 1_024), storeMiB(256, 2_048)]).toEqual([72, 96, 258])
  // A buffer that the process could never fill does not take all of the store's memory.
  expect(storeMiB(4_000, 2_048)).toBe(172)
})
