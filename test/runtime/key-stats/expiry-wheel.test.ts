// Tests the timing wheel that reports which keys may have expired. It must never miss a key, and renewed
// sessions must not fill it.

import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { ExpiryWheel } from '../../../dist/runtime/key-stats/expiry-wheel.js'
import { runs } from '../../support/runs.js'

const start = 1_700_000_000_000

describe('an expiry wheel', () => {
  it('reports every key by its expiry time, even while long slots are split and the wheel is refilled', () => {
    const step = fc.oneof(
      fc.record({ add: fc.nat(50), in: fc.double({ min: 0.5, max: 1e9, noNaN: true }) }),
      fc.record({ pass: fc.double({ min: 0, max: 1e8, noNaN: true }) }),
      fc.constantFrom('divide', 'refill', 'end refill'),
    )
    fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        const wheel = new ExpiryWheel()
        const expiries = new Map<number, number>()
        let now = start
        const addAgain = (hashes: Uint32Array) => {
          for (const hash of hashes) {
            const ends = expiries.get(hash)
            if (ends !== undefined && ends > now) wheel.add(hash, ends, now)
          }
        }
        for (const each of steps) {
          if (each === 'divide') addAgain(wheel.takeLong(now + 1_000, 3))
          else if (each === 'refill') wheel.beginRefill()
          else if (each === 'end refill') {
            addAgain(Uint32Array.from(expiries.keys()))
            wheel.endRefill()
          } else if ('add' in each) {
            const ends = now + each.in
            const before = expiries.get(each.add)
            expiries.set(each.add, ends)
            if (before === undefined || before <= now || before > ends) wheel.add(each.add, ends, now)
          } else {
            now += each.pass
            const due = wheel.take(now)
            for (const [hash, ends] of expiries) {
              if (ends > now) continue
              expect(due).toContain(hash)
              expiries.delete(hash)
            }
            addAgain(due)
          }
        }
      }),
      { numRuns: runs(2_000) },
    )
  })

  it('splits a long slot completely', () => {
    const wheel = new ExpiryWheel()
    for (let hash = 0; hash < 10_000; hash++) wheel.add(hash, start + 1_800_000 + (hash % 1_000), start)
    const now = start + 1_799_500
    let rounds = 0
    for (let hashes = wheel.takeLong(now + 1_000, 1_024); hashes.length > 0; rounds++) {
      for (const hash of hashes) wheel.add(hash, start + 1_800_000 + (hash % 1_000), now)
      hashes = wheel.takeLong(now + 1_000, 1_024)
    }
    expect(rounds).toBeLessThan(20)
    expect(wheel.size).toBe(10_000)
    expect(wheel.take(start + 1_800_100).length).toBeLessThan(1_200)
  })
})
