// Reproduces figure 5 of Dynamo 6.1 in the simulator, where no other program interferes. With the disks of
// 2007, puts that are acknowledged from the object buffer are five times as fast at the 99.9th percentile as
// write-through puts.

import { expect, test } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { diskOf2007 } from '../../../dist/lab/paper/setup.js'
import { World } from '../../../dist/lab/sim/world.js'
import { createFaultyStore } from '../../../dist/storage/faulty-store.js'

const puts = 4_000
const gapMs = 1

test('the object buffer makes puts at least five times as fast at the 99.9th percentile', () => {
  const p999 = (dw: number): number => {
    const random = seededRandom(7)
    const world: World = new World({
      seed: 7,
      nodes: 3,
      transcript: 'digest',
      wrapStore: (_node, store) =>
        createFaultyStore(store, diskOf2007, { random, after: (delay, task) => world.schedule(delay, task) }),
    }).start()
    const latencies: number[] = []
    for (let index = 0; index < puts; index++) {
      const begun = world.now()
      const request = world.client.put(`key${index % 500}`, 'value', { conflicts: 'last-write-wins', dw })
      request.onResponse = ({ type }) => {
        expect(type).toBe('put-answered')
        latencies.push(world.now() - begun)
      }
      world.pass(gapMs)
    }
    world.runUntil(() => latencies.length === puts)
    expect(latencies.length).toBe(puts)
    return latencies.sort((a, b) => a - b)[Math.floor(puts * 0.999)] as number
  }
  const [buffered, through] = [p999(0), p999(2)]
  expect(through / buffered).toBeGreaterThan(5)
})
