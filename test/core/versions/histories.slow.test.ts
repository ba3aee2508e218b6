// Checks versions against an oracle that keeps sets of events (test/core/versions/histories.ts). The siblings
// are exactly the events that no other has replaced, and a context covers exactly the events that its client
// has seen. This holds through crashes, lost replicas and puts that are coordinated twice.

import fc from 'fast-check'
import { describe, expect, it } from 'vitest'
import { History, type HistoryOptions, type HistoryStep } from './histories.js'

const step: fc.Arbitrary<HistoryStep> = fc.tuple(fc.nat(14), fc.nat(999), fc.nat(999), fc.nat(999))

/** Plays random histories, and returns how often a replica showed a value that had been replaced. */
function play(options: HistoryOptions, runs: number, stepsMax: number): number {
  let extra = 0
  fc.assert(
    fc.property(fc.array(step, { minLength: 3, maxLength: stepsMax, size: 'max' }), (steps) => {
      const history = new History(options)
      for (const each of steps) {
        const wrong = history.run(each)
        if (wrong !== undefined) throw new Error(`${wrong}\n${history.log.join('\n')}`)
      }
      const wrong = history.settle()
      if (wrong !== undefined) throw new Error(`${wrong}\n${history.log.join('\n')}`)
      const [first, ...others] = history.replicas.map(
        ({ object }) => object && { ...object, encoded: undefined },
      )
      for (const other of others) expect(other).toEqual(first)
      extra += history.extra
    }),
    { numRuns: runs, seed: 20_260 },
  )
  return extra
}

describe('histories of one key', () => {
  it('have exactly the siblings and contexts that the oracle expects', () => {
    expect(play({ crashes: true }, 1500, 40)).toBe(0)
    expect(play({}, 200, 150)).toBe(0)
  })

  it('lose no value when clocks are truncated, and show replaced values only when clocks are truncated too far', () => {
    expect(play({ crashes: true, entriesMax: 3 }, 500, 60)).toBeGreaterThan(0)
    expect(play({ crashes: true, entriesMax: 10 }, 500, 60)).toBeLessThan(20)
  })
})
