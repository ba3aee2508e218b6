// Availability under (N, R, W) (Dynamo 6), for every n, r, w, dw and number of nodes down. With a strict
// quorum (pr, pw), an operation succeeds exactly when enough of the n primaries are reachable. With a sloppy
// quorum, it succeeds when enough nodes are. A refused put reports how many replicas it needed and how many
// were available, and has no effect on any node.

import { describe, expect, it } from 'vitest'
import type { PutFailed } from '../../../dist/core/protocol/write.js'
import type { World } from '../../../dist/lab/sim/world.js'
import {
  copyAt,
  expectNoTrace,
  get,
  keyLedBy,
  preference,
  put,
  startWorld,
  takeDown,
} from '../../lab/sim/helpers.js'

interface Cell {
  readonly n: number
  readonly down: number
  readonly quorum: number
}

function cells(): Cell[] {
  const all: Cell[] = []
  for (let n = 1; n <= 5; n++) {
    for (let down = 0; down <= n; down++) {
      for (let quorum = 1; quorum <= n; quorum++) all.push({ n, down, quorum })
    }
  }
  return all
}

/** Returns a world of five nodes, in which the last `down` of the key's n primaries are down. */
function worldWith(n: number, down: number, key: (world: World) => string): World {
  const world = startWorld({ seed: n * 10 + down, nodes: 5, n: 5, partitions: 8 })
  const list = preference(world, key(world)).slice(0, n)
  takeDown(world, list.slice(n - down))
  return world
}

describe.each(['strict', 'sloppy'])(
  'with a %s quorum, a request succeeds exactly when enough nodes are up',
  (kind) => {
    const isStrict = kind === 'strict'
    for (let n = 1; n <= 5; n++) {
      for (let down = 0; down <= n; down++) {
        it(`for n=${n} with ${down} primaries down`, () => {
          const key = (world: World) => keyLedBy(world, 1)
          const world = worldWith(n, down, key)
          // Any of the five nodes that is not a primary can be a fallback.
          const up = isStrict ? n - down : Math.min(n, 5 - down)
          for (const { quorum } of cells().filter((cell) => cell.n === n && cell.down === down)) {
            for (let dw = 0; dw <= quorum; dw++) {
              const name = `${key(world)}`
              const before = world.transcript.lines.length
              const response = put(world, name, `w${quorum} dw${dw}`, {
                n,
                w: quorum,
                dw,
                pw: isStrict ? quorum : 0,
                conflicts: 'last-write-wins',
                level: dw % 2 === 0 ? 'disk' : 'os',
              })
              if (up >= quorum) {
                expect(response).toMatchObject({ type: 'put-answered' })
                if (response.type !== 'put-answered') continue
                expect(response.stored).toBeGreaterThanOrEqual(quorum)
                expect(response.durable).toBeGreaterThanOrEqual(dw)
              } else {
                expect(response).toMatchObject({
                  type: 'put-failed',
                  code: 'unavailable',
                })
                const { needed, reached, pw, atHome } = (response as PutFailed).details
                if (pw !== undefined) expect({ pw, atHome }).toEqual({ pw: quorum, atHome: up })
                else expect(reached).toBeLessThan(needed as number)
                expect(world.transcript.lines.slice(before).join()).not.toContain('replicate')
              }
            }
            const pr = isStrict ? quorum : 0
            const read = get(world, key(world), { n, r: quorum, pr, conflicts: 'last-write-wins' })
            if (up >= quorum) expect(read.type).toBe('get-answered')
            else
              expect(read).toMatchObject({
                type: 'get-failed',
                code: 'unavailable',
                ...(!isStrict && { details: { needed: quorum, reached: up } }),
              })
          }
        })
      }
    }
  },
)

describe('a refused put', () => {
  it.each([1, 2])('leaves no trace when only %i of 3 replicas are up and w is 3', (up) => {
    const world = startWorld({ seed: 60 + up, nodes: 3 })
    const key = keyLedBy(world, 2)
    takeDown(world, preference(world, key).slice(up, 3))
    for (const dw of [0, 1, 3]) {
      expect(put(world, key, 'never', { w: 3, dw })).toMatchObject({
        type: 'put-failed',
        code: 'unavailable',
        details: { needed: 3, reached: up, of: 3 },
      })
    }
    world.pass(2_000)
    expectNoTrace(world, key)
    // No trace appears after all nodes are up again, either.
    world.start()
    world.runUntil(() => world.whole)
    expectNoTrace(world, key)
  })

  it('fails immediately, not at its deadline', () => {
    const world = startWorld({ seed: 63, nodes: 3 })
    takeDown(world, preference(world, 'k').slice(1))
    const request = world.client.put('k', 'v', { w: 2, timeoutMs: 5_000 })
    const begun = world.now()
    world.runUntil(() => request.response !== undefined)
    expect(request.response).toMatchObject({ code: 'unavailable' })
    expect((request.respondedAt ?? 0) - begun).toBeLessThan(5)
  })

  it('is avoided with w = 1, and a read with r = 1 succeeds, while any one replica is up', () => {
    for (let alive = 0; alive < 3; alive++) {
      const world = startWorld({ seed: 64 + alive, nodes: 3 })
      put(world, 'k', 'v', { w: 3 })
      takeDown(
        world,
        preference(world, 'k').filter((_, index) => index !== alive),
      )
      expect(get(world, 'k', { r: 1 })).toMatchObject({ type: 'get-answered' })
      expect(put(world, 'k', 'w', { w: 1 })).toMatchObject({ type: 'put-answered', stored: 1 })
    }
  })
})

it('a hint does not count toward pw when a primary stops responding after it was asked', () => {
  const world = startWorld({ seed: 1, nodes: 5, n: 3, partitions: 8 })
  const key = keyLedBy(world, 1)
  const last = preference(world, key)[2] as number
  const silentMs = 3_000
  const wakesAt = world.now() + silentMs
  world.pause(last, silentMs)
  expect(put(world, key, 'value', { n: 3, w: 3, pw: 3 })).toMatchObject({ type: 'put-answered' })
  // The put waited for the primary, although a fallback had the hint much earlier.
  expect(world.now()).toBeGreaterThanOrEqual(wakesAt)
  expect(copyAt(world, last, key)).toBeDefined()
})
