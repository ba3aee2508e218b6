// Causality (Dynamo 4.4) with dotted version vectors: a read of all replicas returns exactly the values that
// no other write has replaced. Three clients write three keys concurrently, while messages are duplicated,
// reordered and lost. An oracle outside the cluster, which knows only the values and what each writer had
// read, decides which results are correct.

import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { setNetwork, startWorld } from '../../lab/sim/helpers.js'
import { Workload } from '../../lab/sim/workload.js'
import { runs, seeds } from '../../support/runs.js'

describe('causality is exact', () => {
  it('when messages are duplicated and reordered', () => {
    let siblings = 0
    for (const seed of seeds(1, 60)) {
      const random = seededRandom(seed, 3)
      const world = startWorld({ seed, nodes: 4 })
      setNetwork(world, { duplication: random() * 0.5, reordering: true, delayMsMax: 1 + random() * 10 })
      const workload = new Workload(world, {
        steps: 80,
        keys: 3,
        write: { w: 2, dw: seed % 3 },
        r: 2,
        regular: true,
      })
      workload.run()
      const report = workload.finish()
      expect(report.lost, `seed ${seed}`).toEqual([])
      expect(report.refused + report.indeterminate).toBe(0)
      siblings = Math.max(siblings, report.siblingsSeen)
    }
    expect(siblings, 'the runs were no test without concurrent writers').toBeGreaterThan(2)
  })

  it('when messages are lost: no read returns a wrong value or misses an acknowledged write', () => {
    let indeterminate = 0
    for (const seed of seeds(1, 60)) {
      const random = seededRandom(seed, 4)
      const world = startWorld({ seed: 1000 + seed, nodes: 5 })
      setNetwork(world, {
        loss: 0.02 + random() * 0.15,
        duplication: random() * 0.3,
        reordering: seed % 2 === 0,
        delayMsMax: 1 + random() * 5,
      })
      const workload = new Workload(world, {
        steps: 60,
        keys: 3,
        write: { w: 2, dw: seed % 2, timeoutMs: 200 },
        r: 2,
        regular: true,
      })
      workload.run()
      setNetwork(world, { loss: 0 })
      const report = workload.finish()
      expect(report.lost, `seed ${seed}`).toEqual([])
      indeterminate += report.indeterminate
    }
    expect(indeterminate, 'nothing was lost on its way').toBeGreaterThan(runs(50))
  })
})

describe('the oracle', () => {
  it('detects that with r + w <= n some reads miss an acknowledged write', () => {
    const missed = Array.from({ length: 20 }, (_, index) => index + 1).filter((seed) => {
      const world = startWorld({ seed: 2_000 + seed, nodes: 4 })
      setNetwork(world, { loss: 0.2, delayMsMax: 3 })
      const write = { w: 1, dw: 0, timeoutMs: 200 }
      const workload = new Workload(world, { steps: 60, keys: 2, write, r: 1, regular: true })
      try {
        workload.run()
        return false
      } catch (error) {
        expect(String(error)).toContain('missed what was acknowledged')
        return true
      }
    })
    expect(missed.length).toBeGreaterThan(10)
  })
})
