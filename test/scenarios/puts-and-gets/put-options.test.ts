// The write options `returnPrevious` and `keepExpiry`. The previous version comes from a quorum, not only
// from the coordinator's own replica.

import { describe, expect, it } from 'vitest'
import type { PutResponse } from '../../../dist/core/protocol/write.js'
import { hashOf } from '../../../dist/core/ring/ring.js'
import { decodeObject } from '../../../dist/core/versions/object-codec.js'
import { internalKey, textsOf } from '../../../dist/lab/sim/client.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { mustPut, preference, put, sendAway, startWorld, takeDown, values } from '../../lab/sim/helpers.js'

const latest = 'last-write-wins' as const
const seeds = [1, 2, 3]

/** Returns the previous values in the response, or undefined if the key did not exist. */
function previousOf(world: World, key: string, response: PutResponse): string[] | undefined {
  const { previous } = response
  return previous && textsOf(decodeObject(previous, hashOf(world.ring, internalKey(key))))
}

describe('the previous value', () => {
  it.each(seeds)('is returned only when the option is set (%i)', (seed) => {
    const world = startWorld({ seed, nodes: 3 })
    const first = mustPut(world, 'k', 'one', { returnPrevious: true, conflicts: latest })
    expect(first).toMatchObject({ existed: false, previous: undefined })
    const second = mustPut(world, 'k', 'two', { returnPrevious: true, conflicts: latest })
    expect(second.existed).toBe(true)
    expect(previousOf(world, 'k', second)).toEqual(['one'])
    expect(mustPut(world, 'k', 'three', { conflicts: latest }).previous).toBeUndefined()
    const gone = mustPut(world, 'k', '', { change: 'delete', returnPrevious: true, conflicts: latest })
    expect(previousOf(world, 'k', gone)).toEqual(['three'])
    const again = mustPut(world, 'k', 'four', { returnPrevious: true, conflicts: latest })
    expect(again.existed).toBe(false)
    expect(previousOf(world, 'k', again) ?? []).toEqual([])
  })

  it.each(seeds)('includes all siblings (%i)', (seed) => {
    const world = startWorld({ seed, nodes: 3 })
    mustPut(world, 'k', 'one')
    mustPut(world, 'k', 'other')
    const response = mustPut(world, 'k', 'third', { returnPrevious: true })
    expect(previousOf(world, 'k', response)).toEqual(['one', 'other'])
  })

  it.each(seeds)('comes from the other replicas when the coordinator has missed it (%i)', (seed) => {
    const world = startWorld({ seed, nodes: 3 })
    mustPut(world, 'k', 'old', { w: 3, conflicts: latest })
    const [first] = preference(world, 'k')
    sendAway(world, [first as number])
    mustPut(world, 'k', 'new', { w: 2, conflicts: latest })
    world.start()
    const response = put(world, 'k', 'newest', { returnPrevious: true, conflicts: latest, timeoutMs: 30_000 })
    expect(response.type).toBe('put-answered')
    expect(previousOf(world, 'k', response as PutResponse)).toEqual(['new'])
  })
})

describe('the expiry of the stored version', () => {
  it.each(seeds)('is kept only when the option is set (%i)', (seed) => {
    const world = startWorld({ seed, nodes: 3 })
    const expires = world.wall() + 10_000
    for (const key of ['kept', 'plain']) mustPut(world, key, 'one', { expires, conflicts: latest })
    mustPut(world, 'kept', 'two', { keepExpiry: true, conflicts: latest })
    mustPut(world, 'plain', 'two', { conflicts: latest })
    expect(values(world, 'kept', { conflicts: latest })).toEqual(['two'])
    world.pass(11_000)
    const now = world.wall()
    expect(now).toBeGreaterThan(expires)
    const live = (key: string) => mustPut(world, key, 'three', { conflicts: latest }).existed
    expect(live('kept')).toBe(false)
    expect(live('plain')).toBe(true)
  })

  it('is not set by keepExpiry when the key does not exist', () => {
    const world = startWorld({ seed: 4, nodes: 3 })
    mustPut(world, 'k', 'one', { keepExpiry: true, conflicts: latest })
    world.pass(120_000)
    expect(mustPut(world, 'k', 'two', { conflicts: latest }).existed).toBe(true)
  })

  it('is not taken from an expired version', () => {
    const world = startWorld({ seed: 5, nodes: 3 })
    mustPut(world, 'k', 'one', { expires: world.wall() + 1_000, conflicts: latest })
    world.pass(2_000)
    mustPut(world, 'k', 'two', { keepExpiry: true, conflicts: latest })
    world.pass(60_000)
    expect(values(world, 'k', { conflicts: latest })).toEqual(['two'])
  })
})

it('a write without enough replicas fails, and does not return the previous value', () => {
  const world = startWorld({ seed: 6, nodes: 3 })
  mustPut(world, 'k', 'one', { conflicts: latest })
  takeDown(world, [1, 2])
  const response = put(world, 'k', 'two', { w: 3, returnPrevious: true, conflicts: latest })
  expect(response).toMatchObject({ type: 'put-failed', code: 'unavailable' })
})
