// Tests which setting is chosen for which targets, using a matrix with round numbers (round-matrix.ts).

import { describe, expect, it } from 'vitest'
import { choose, type Targets } from '../../../dist/lab/tune/choose.js'
import { matrix } from './round-matrix.js'

const chosen = (wishes: Targets) => {
  const { row } = choose(matrix, wishes)
  return row && [row.n, row.r, row.w, row.dw]
}

describe('the chosen setting', () => {
  it('is the one from the Dynamo paper when the targets are modest', () => {
    expect(chosen({ survive: 1 })).toEqual([3, 2, 2, 1])
    expect(chosen({ survive: 0 })).toEqual([3, 2, 2, 1])
    expect(chosen({ survive: 1, p999Ms: 10, stale: { share: 0, afterMs: 0 } })).toEqual([3, 2, 2, 1])
  })

  it('does not wait for the disk when that takes too long', () => {
    expect(chosen({ survive: 1, p999Ms: 5 })).toEqual([3, 2, 2, 0])
  })

  it('allows stale reads only if nothing else is fast enough, and only within the target', () => {
    expect(chosen({ survive: 2, p999Ms: 1, stale: { share: 0.003, afterMs: 10 } })).toEqual([3, 1, 1, 0])
    expect(chosen({ survive: 2, p999Ms: 1, stale: { share: 0.001, afterMs: 10 } })).toBeUndefined()
  })
})

describe('when no setting meets all targets', () => {
  it('the nearest setting is offered for each target that can be relaxed', () => {
    const { nearest, keepsOthers } = choose(matrix, {
      survive: 1,
      p999Ms: 0.5,
      stale: { share: 0, afterMs: 0 },
    })
    expect(keepsOthers).toBe(true)
    expect(nearest.map(({ wish, row }) => [wish, row.writes.p999])).toEqual([['p999Ms', 2]])
  })

  it('the nearest setting is offered for each target alone, if two cannot be met', () => {
    const { nearest, keepsOthers } = choose(matrix, { survive: 4, p999Ms: 0.5 })
    expect(keepsOthers).toBe(false)
    expect(nearest.map(({ wish }) => wish)).toEqual(['p999Ms', 'survive'])
    expect(nearest[1]?.row).toMatchObject({ n: 4, r: 1, w: 1 })
  })
})
