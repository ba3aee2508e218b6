// Simulates several whole clusters that share one home. The home misbehaves, nodes and hosts die, and clocks
// are wrong.

import { describe, expect, it, onTestFinished } from 'vitest'
import { type HostsPlanOptions, hostsPlanOf } from '../../../build/simulation/hosts/plan.js'
import { type HostsOutcome, runHosts } from '../../../build/simulation/hosts/run-hosts.js'
import { Homes } from '../../../dist/runtime/shared/homes.js'
import { seeds } from '../../support/runs.js'

const settle = () => new Promise<void>((resolve) => setImmediate(resolve))

function run(seed: number, options: Partial<HostsPlanOptions> = {}): Promise<HostsOutcome> {
  return runHosts(hostsPlanOf(seed, { hosts: 2 + (seed % 2), ...options }), { settle })
}

describe('hosts with one home', () => {
  it('lose no write, converge, and purge dead objects', async () => {
    let carried = 0
    for (const seed of seeds(1, 120)) {
      const { violations, outcomes } = await run(seed)
      expect(violations, `seed ${seed}`).toEqual([])
      carried += outcomes.carried
    }
    expect(carried).toBeGreaterThan(5)
  })

  it('restore the data of a home that was rolled back and has grown again since', async () => {
    expect((await run(1428, { hosts: 2 })).violations).toEqual([])
  })

  it('agree on a key whose writes have all expired during an outage', async () => {
    expect((await run(441569009, { hosts: 2 })).violations).toEqual([])
  })

  it('behave identically for the same seed', async () => {
    const [one, other] = [await run(7), await run(7)]
    expect(other.digest).toBe(one.digest)
    expect(other.events).toBe(one.events)
    expect((await run(8)).digest).not.toBe(one.digest)
  })

  it('lose deletes if nodes reap tombstones that the home has not received', async () => {
    const { keeps } = Homes.prototype
    onTestFinished(() => {
      Homes.prototype.keeps = keeps
    })
    Homes.prototype.keeps = () => false
    const found = new Set<string>()
    for (const seed of [98, 114, 134, 251, 264])
      for (const { check } of (await run(seed, { hosts: 2, nodes: 1, kinds: ['cut-off'], seconds: 30 }))
        .violations)
        found.add(check)
    expect(found).toContain('an acknowledged write is lost')
  })
})
