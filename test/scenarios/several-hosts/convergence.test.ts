// Two hosts write the same keys and sync them occasionally. Both end up with the same values: exactly those
// that no later writer had seen. The second test adds faults, while the simulated clients of one host write
// concurrently with another host.

import { describe, expect, it } from 'vitest'
import { type Random, randomBelow, seededRandom } from '../../../dist/base/random.js'
import { contextOf } from '../../../dist/core/versions/read.js'
import { textsOf } from '../../../dist/lab/sim/client.js'
import { planOf } from '../../../dist/lab/sim/plan.js'
import { runPlan } from '../../../dist/lab/sim/run.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { mustGet, mustPut, settle, startWorld, values, valuesAtEach } from '../../lab/sim/helpers.js'
import { seeds } from '../../support/runs.js'
import { replicateKey } from './replicate-key.js'

const keys = ['a', 'b', 'c']

/**
 * Writes either a sibling or a replacement for the values that the host holds. Returns the values that were
 * replaced.
 */
function write(world: World, key: string, value: string, random: Random): readonly string[] {
  const { object } = random() < 0.6 ? mustGet(world, key) : { object: undefined }
  const isDelete = object !== undefined && random() < 0.2
  const context = object && contextOf(object)
  mustPut(world, key, isDelete ? '' : value, {
    ...(context && { context }),
    change: isDelete ? 'delete' : 'value',
  })
  return isDelete ? [...textsOf(object), value] : textsOf(object)
}

describe('two hosts', () => {
  it.each(seeds(1, 40))('hold the same values after syncing in both directions (%i)', (seed) => {
    const hosts = [startWorld({ seed, nodes: 3 }), startWorld({ seed: seed + 1_000, nodes: 3 })] as const
    const random = seededRandom(seed, 31)
    const written = new Map(keys.map((key) => [key, [] as string[]]))
    const replaced = new Set<string>()
    for (let step = 0; step < 80; step++) {
      const key = keys[randomBelow(random, keys.length)] as string
      const at = randomBelow(random, 2)
      const [host, other] = at === 0 ? hosts : [hosts[1], hosts[0]]
      if (random() < 0.3) replicateKey(host, other, key)
      else {
        const value = `v${step}`
        written.get(key)?.push(value)
        for (const each of write(host, key, value, random)) replaced.add(each)
      }
      host.pass(randomBelow(random, 50))
    }
    for (const key of keys) {
      replicateKey(hosts[0], hosts[1], key)
      replicateKey(hosts[1], hosts[0], key)
      const left = (written.get(key) ?? []).filter((value) => !replaced.has(value)).sort()
      for (const host of hosts) {
        expect(values(host, key), `${key}, seed ${seed}`).toEqual(left)
        settle(host)
        expect(valuesAtEach(host, key)).toEqual([left, left, left])
      }
    }
  })
})

describe('a host that merges the versions of another host under faults', () => {
  it.each(seeds(1, 40))('loses no value of either host (%i)', (seed) => {
    const conflicts = seed % 2 === 0 ? 'siblings' : 'last-write-wins'
    const { violations, outcomes } = runPlan(planOf(seed, { style: 'merging', bucket: { conflicts } }))
    expect(violations.map(({ check, text }) => `${check}: ${text}`)).toEqual([])
    expect(outcomes.ok).toBeGreaterThan(10)
  })
})
