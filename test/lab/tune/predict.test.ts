// Tests what the tuner predicts from measured puts: the latency of larger quorums from order statistics, and
// staleness from the order in which reads choose replicas.

import { describe, expect, it } from 'vitest'
import {
  missedTimes,
  type PutTiming,
  putsWith,
  settingsToMeasure,
  shareAbove,
} from '../../../dist/lab/tune/predict.js'
import { isStrict, settingsOf, survivedBy } from '../../../dist/lab/tune/settings.js'

const lastWins = 'last-write-wins'
const name = ({ n, w, dw }: { n: number; w: number; dw: number }) => `${n} ${w} ${dw}`

describe('the settings', () => {
  it('are all with 1 <= r <= n, 1 <= w <= n, 0 <= dw <= w and n <= nodes, n <= 5', () => {
    expect(settingsOf(1)).toEqual([
      { n: 1, r: 1, w: 1, dw: 0 },
      { n: 1, r: 1, w: 1, dw: 1 },
    ])
    expect(settingsOf(3)).toHaveLength(1 * 2 + 2 * 5 + 3 * 9)
    expect(settingsOf(64)).toEqual(settingsOf(5))
  })

  it('to measure cover each route of a put and each dw', () => {
    expect(settingsToMeasure([1, 2, 3], lastWins).map(name)).toEqual([
      ...['1 1 0', '2 1 0', '2 2 0', '3 1 0', '3 2 0'],
      ...['3 2 1', '3 2 2', '3 3 3', '3 1 1'],
    ])
    // In a bucket with siblings, a coordinator creates every version.
    expect(settingsToMeasure([3], 'siblings').map(name)).toEqual([
      '3 1 0',
      '3 2 0',
      '3 2 1',
      '3 2 2',
      '3 3 3',
      '3 1 1',
    ])
  })

  it('tolerate as many failed nodes as their quorums allow', () => {
    expect(survivedBy({ n: 3, r: 2, w: 2, dw: 1 }, 5)).toEqual({ reads: 1, writes: 3, writesToPrimaries: 1 })
  })
})

describe('predicted puts', () => {
  const puts: readonly PutTiming[] = [
    { stored: [1, 4, 2], acknowledged: 2.5 },
    { stored: [6, 3, 5], acknowledged: 5.1 },
  ]
  const measured = [
    { n: 3, w: 2, dw: 0, puts },
    { n: 3, w: 2, dw: 1, puts: [{ stored: [1, 1, 1], acknowledged: 5 }] },
  ]

  it('are the measured puts if the setting was measured', () => {
    expect(putsWith({ n: 3, w: 2, dw: 0 }, measured, lastWins)).toEqual({ puts, isMeasured: true, count: 2 })
  })

  it('wait for the w-th replica', () => {
    const { puts: predicted, isMeasured } = putsWith({ n: 3, w: 3, dw: 0 }, measured, lastWins)
    expect(isMeasured).toBe(false)
    expect(predicted.map(({ acknowledged }) => acknowledged)).toEqual([2.5 + 2, 5.1 + 1])
  })

  it('wait for the disk if that takes longer', () => {
    const { puts: predicted } = putsWith({ n: 3, w: 3, dw: 1 }, measured, lastWins)
    expect(predicted.map(({ acknowledged }) => acknowledged)).toEqual([5, 5.1 + 1])
  })

  it('are missed while none of the first r replicas has them', () => {
    const [first, second] = puts.map((put) => [...missedTimes([put], 1)][0])
    expect(first).toBe(1 - 2.5)
    expect(second).toBeCloseTo(6 - 5.1)
    expect([...missedTimes(puts, 2)].every((ms) => ms < 0)).toBe(true)
  })

  it('are never missed with r + w > n', () => {
    for (const { n, r, w, dw } of settingsOf(3).filter((each) => each.n === 3 && isStrict(each))) {
      if (2 * w <= n) continue
      const all = [...measured, { ...measured[1], dw: 2 }, { ...measured[1], dw: 3 }] as typeof measured
      const missed = missedTimes(putsWith({ n, w, dw }, all, lastWins).puts, r)
      expect(shareAbove(missed, 0)).toBe(0)
    }
  })
})

it('shareAbove counts only strictly greater values', () => {
  const sorted = Float64Array.of(-1, 0, 0, 2)
  expect([-2, -1, 0, 1, 2].map((value) => shareAbove(sorted, value))).toEqual([1, 0.75, 0.25, 0.25, 0])
  expect(shareAbove(new Float64Array(0), 0)).toBe(0)
})
