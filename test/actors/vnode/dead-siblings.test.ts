// Tombstones and expired values affect no result in a bucket with siblings, and a key has one expiry.

import { describe, expect, test } from 'vitest'
import { limits } from '../../../dist/base/limits.js'
import { hashOf } from '../../../dist/core/ring/ring.js'
import { withMode } from '../../../dist/core/versions/mode.js'
import type { Sibling, StoredObject } from '../../../dist/core/versions/object.js'
import { encodeObject } from '../../../dist/core/versions/object-codec.js'
import { contextOf, liveSiblings } from '../../../dist/core/versions/read.js'
import { clockTimestamp } from '../../../dist/core/versions/timestamp.js'
import { internalKey, type SimWrite, simBucket } from '../../../dist/lab/sim/client.js'
import { answerOf, mustGet, mustPut, put, setNetwork, startWorld } from '../../lab/sim/helpers.js'

function start(seed = 1) {
  const world = startWorld({ seed, nodes: 3 })
  const write = (value: string | Uint8Array, options: SimWrite = {}) =>
    mustPut(world, 'k', value, { w: 3, ...options })
  const stored = () => mustGet(world, 'k', { r: 3 }).object as StoredObject
  const live = () =>
    liveSiblings(stored(), world.wall())
      .toSorted((a, b) => a.stamp - b.stamp)
      .map(({ value }) => `${value}`)
  const mergeIn = (object: StoredObject) =>
    write(encodeObject(object, hashOf(world.ring, internalKey('k'))), { change: 'merge' })
  /** Stores siblings that another host or an earlier release wrote a minute ago. */
  const receive = (parts: readonly Partial<Sibling>[]) => {
    const stamp = clockTimestamp(world.wall() - 60_000)
    const plain = {
      stamp,
      expires: 0,
      deleted: false,
      encoding: withMode(1, 'siblings', false, 3),
      value: Buffer.alloc(0),
    }
    const siblings = parts.map((part, at) => ({ ...plain, dot: { actor: 7, counter: at + 1 }, ...part }))
    mergeIn({ clock: [{ ...(siblings.at(-1) as Sibling).dot, time: 0 }], siblings })
  }
  return { world, write, stored, live, mergeIn, receive }
}

const many = (part: (at: number) => Partial<Sibling>, length: number = limits.siblingsMax) =>
  Array.from({ length }, (_, at) => part(at))

describe('dead siblings', () => {
  test.each(['none', 'absent'] as const)(
    'a put with the condition %s discards them from a full key',
    (condition) => {
      const { world, write, stored, receive } = start()
      receive(many((at) => (at % 2 === 0 ? { deleted: true } : { expires: world.wall() - 1 })))
      const { context } = write('claim', { condition })
      expect(stored().siblings).toHaveLength(1)
      write('', { change: 'delete', condition: 'unchanged', context })
    },
  )

  test('a put that discards them keeps live siblings, and a stale copy cannot restore a deleted value', () => {
    const { world, write, stored, live, mergeIn } = start()
    write('kept', { expires: world.wall() + 60_000 })
    const { context } = write('deleted')
    const stale = stored()
    write('', { change: 'delete', context })
    write('second', { context: write('first').context })
    mergeIn(stale)
    expect(live()).toEqual(['kept', 'second'])
    expect(stored().siblings).toHaveLength(2)
  })

  test('the retry of a discarded delete does not return as a sibling', () => {
    const { write, stored, receive } = start()
    write('', { change: 'delete' })
    const attempt = (stored().siblings[0]?.dot.attempt as number) + 1
    write('claim', { condition: 'absent' })
    receive([{ dot: { actor: 7, counter: 1, attempt }, deleted: true }])
    expect(stored().siblings).toMatchObject([{ deleted: false }])
  })

  test('a tombstone does not count toward the limit, but a value does', () => {
    const { world, write, receive } = start()
    receive(many(() => ({})))
    write('', { change: 'delete' })
    expect(put(world, 'k', 'v')).toMatchObject({ code: 'too-many-siblings' })
  })

  test("a writer's context is unchanged once the sibling that it did not read has expired", () => {
    const { world, write } = start()
    write('brief', { expires: world.wall() + 5_000 })
    const unchanged = { condition: 'unchanged', context: write('mine').context } as const
    expect(put(world, 'k', 'next', unchanged)).toMatchObject({ code: 'condition-failed' })
    world.wallOffset += 5_000
    write('next', unchanged)
  })

  test("a reader's context is changed after a host with a slow clock has deleted one of its values", () => {
    const { world, write, stored, receive } = start()
    receive([{ value: Buffer.from('theirs') }])
    write('mine')
    const context = contextOf(stored())
    receive([{ dot: { actor: 7, counter: 2 }, deleted: true }])
    expect(put(world, 'k', 'both', { condition: 'unchanged', context })).toMatchObject({
      code: 'condition-failed',
    })
  })

  test('concurrent deletes do not discard each other, because their retries could leave no sibling', () => {
    const { world, stored } = start()
    setNetwork(world, { delayMsMin: 1, delayMsMax: 1 })
    const requests = [1, 2].map((via) =>
      world.client.put('k', '', { change: 'delete', w: 3, coordinator: 3, via }),
    )
    for (const request of requests) answerOf(world, request)
    expect(stored().siblings).toHaveLength(2)
  })
})

describe('dead siblings in a bucket with a home', () => {
  test("a host whose clock is ahead keeps another host's value, and discards its own expired ones", () => {
    const { world, write, stored, live, receive } = start()
    world.homes.set(simBucket, true)
    receive([{ value: Buffer.from('theirs'), expires: world.wall() + 60_000 }, { deleted: true }])
    world.wallOffset += 3_600_000
    write('lapsed', { condition: 'absent', expires: world.wall() })
    const { context } = write('claim', { condition: 'absent' })
    write('renewed', { condition: 'unchanged', context })
    world.wallOffset -= 3_600_000
    expect(live()).toEqual(['theirs', 'renewed'])
    expect(stored().siblings).toHaveLength(2)
  })

  test.each([
    { count: limits.siblingsMax, bytes: 1 },
    { count: 4, bytes: 10_000 },
  ])('of $count expired values of $bytes bytes, the earliest makes room', ({ count, bytes }) => {
    const { world, write, stored, receive } = start()
    world.homes.set(simBucket, true)
    const first = world.wall() - 1_000
    receive(many((at) => ({ expires: first + at, value: Buffer.alloc(bytes) }), count))
    write('claim')
    const expiries = stored().siblings.map(({ expires }) => expires)
    expect(expiries).toHaveLength(count)
    expect(expiries).not.toContain(first)
  })
})

describe('the expiry of a key with siblings', () => {
  test.each([
    [0, 5_000],
    [5_000, 0],
    [9_000, 5_000],
    [-1, 5_000],
  ])('keepExpiry takes the earliest live expiry of siblings with the ttls %i and %i', (...ttls) => {
    const { world, write, stored, receive } = start()
    const wall = world.wall()
    receive(ttls.map((ttl) => ({ expires: ttl && wall + ttl })))
    write('merged', { context: contextOf(stored()), keepExpiry: true })
    expect(stored().siblings).toMatchObject([{ expires: wall + 5_000 }])
  })

  test.each(['disk', 'memory'] as const)(
    'a touch at the level %s renews each distinct live value, in order',
    (level) => {
      const { world, write, stored, live, mergeIn } = start()
      for (const value of ['c', 'b', 'a', 'c']) write(value, { level })
      write('expired', { level, expires: world.wall() })
      const stale = stored()
      const expires = world.wall() + 60_000
      const { context } = write('', { change: 'touch', expires, level })
      mergeIn(stale)
      expect(live()).toEqual(['b', 'a', 'c'])
      expect(stored().siblings).toMatchObject([{ expires }, { expires }, { expires }])
      write('', { change: 'delete', condition: 'unchanged', context, level })
      expect(live()).toEqual([])
    },
  )

  test('after a change to last-write-wins, a condition sees only the latest sibling', () => {
    const { world, write, receive } = start()
    receive([{ value: Buffer.from('hidden') }])
    write('', { change: 'delete' })
    const conflicts = 'last-write-wins'
    expect(put(world, 'k', '', { conflicts, change: 'touch' })).toMatchObject({ code: 'condition-failed' })
    expect(write('claim', { conflicts, condition: 'absent' }).existed).toBe(false)
  })
})
