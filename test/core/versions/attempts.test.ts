// The numbering of a put's attempts, and the clock entries that cover them.

import { describe, expect, it } from 'vitest'
import { PutSeries } from '../../../dist/actors/gateway/put-series.js'
import { coversRetry, isFirstAttempt, seriesEntry } from '../../../dist/core/versions/attempts.js'
import { join, prune, pruneEachKind } from '../../../dist/core/versions/vector.js'

describe('a series entry', () => {
  it('covers the retries of its put, but no first attempt and no later or concurrent put', () => {
    const series = new PutSeries(12_345)
    const read = series.begin(7)
    const concurrent = series.begin(7)
    series.acknowledged(7, read)
    const later = series.begin(7)
    const clock = [seriesEntry(read, 0)]
    for (let retry = 1; retry < 7; retry++) {
      expect(coversRetry(clock, read + retry)).toBe(true)
      expect(coversRetry(clock, later + retry)).toBe(false)
      expect(coversRetry(clock, concurrent + retry)).toBe(false)
    }
    expect(coversRetry(clock, read)).toBe(false)
    expect(join(clock, [seriesEntry(later, 0)])).toHaveLength(1)
  })

  it('of a put that follows a retried put does not cover that retry', () => {
    const series = new PutSeries(12_345)
    const retry = series.begin(7) + 1
    series.acknowledged(7, retry)
    expect(coversRetry([seriesEntry(series.begin(7), 0)], retry)).toBe(false)
  })

  it('displaces no entry of a coordinator, and is pruned first under a limit on all entries', () => {
    const coordinators = [1, 2, 3].map((actor) => ({ actor, counter: 1, time: actor }))
    const series = new PutSeries(12_345)
    const [older, newer] = [seriesEntry(series.begin(7), 100), seriesEntry(series.begin(7), 101)]
    const clock = join(join(coordinators, [older]), [newer])
    expect(pruneEachKind(clock, 3, () => false)).toEqual(clock)
    expect(pruneEachKind(clock, 1, () => false)).toEqual([coordinators[2], newer])
    expect(prune(clock, 3, () => false)).toEqual(coordinators)
  })
})

it('a gateway starts a new series when one is full, and repeats no number', () => {
  const series = new PutSeries(2 ** 53 - 1)
  const numbers = Array.from({ length: 140_000 }, () => {
    const number = series.begin(7)
    series.acknowledged(7, number)
    return number
  })
  expect(new Set(numbers).size).toBe(numbers.length)
  expect(numbers.every((number) => Number.isSafeInteger(number + 7) && isFirstAttempt(number))).toBe(true)
  expect(new Set(numbers.map((number) => seriesEntry(number, 0).actor)).size).toBe(3)
})
