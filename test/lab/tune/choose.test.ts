// Tests which setting is chosen for which targets, using a matrix with round numbers (round-matrix.ts).

import { describe, expect, it } from 'vitest'
import { choose, type Targets } from '../../../dist/lab/tune/choose.js'
import { type Latencies, latenciesOf } from '../../../dist/lab/tune/latencies.js'
import type { MatrixRow } from '../../../dist/lab/tune/matrix.js'
import { isStrict, type Setting } from '../../../dist/lab/tune/settings.js'
import { decide } from '../../../dist/lab/tune/tune.js'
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

describe('a choice from few requests', () => {
  const sample = (count: number, slow: number) =>
    latenciesOf(Array.from({ length: count }, (_, at) => (at < slow ? 60 : 1)))
  const withWrites = (writesOf: (row: MatrixRow) => Latencies) => ({
    ...matrix,
    rows: matrix.rows.map((row) => ({ ...row, writes: writesOf(row) })),
  })
  const isDefault = ({ n, w, dw }: Setting) => n === 3 && w === 2 && dw === 1
  const targets = { survive: 1, p999Ms: 10 }

  it.each([
    [1_278, 0, 1, true],
    [1_278, 2, 0, true],
    [1_278, 20, 0, false],
    [10_000, 2, 1, false],
  ])('with %i puts, %i of them slow, has dw = %i, and is undecided: %s', (count, slow, dw, isUndecided) => {
    const [own, others] = [sample(count, slow), sample(10_000, 0)]
    const { row, undecided } = choose(
      withWrites((each) => (isDefault(each) ? own : each.dw === 0 ? others : sample(100, 100))),
      targets,
    )
    expect(row).toMatchObject({ n: 3, r: 2, w: 2, dw })
    expect(undecided.map(isDefault)).toEqual(isUndecided ? [true] : [])
  })

  it('is undecided if the nearest latency or a stale share rests on them, and otherwise decided', () => {
    const writes = sample(1_278, 0)
    const few = withWrites(() => writes)
    expect(choose(few, { survive: 1 }).undecided).toEqual([])
    const missed = choose(few, { survive: 1, p999Ms: 0.5 })
    expect(missed.undecided).toEqual(missed.nearest.map(({ row }) => row))
    const partial = { ...few, rows: few.rows.filter((row) => !isStrict(row)) }
    const isOpen = (share: number) =>
      choose(partial, { survive: 1, stale: { share, afterMs: 10 } }).undecided.length > 0
    expect([0.002, 0.05].map(isOpen)).toEqual([true, false])
  })

  it('is measured further until it is decided, but only if there is extra time', async () => {
    const measured: Setting[] = []
    const samples = {
      measure: async (setting: Setting) => void measured.push(setting),
      matrix: () => {
        const writes = sample(1_500 * (1 + measured.length), 0)
        return withWrites(() => writes)
      },
    }
    expect((await decide(samples, { wishes: targets })).choice.undecided).toHaveLength(1)
    expect((await decide(samples, { wishes: targets, extraMsMax: 60_000 })).choice.undecided).toEqual([])
    expect(measured.map(isDefault)).toEqual([true, true])
  })
})
