// Tests the arrivals of an open-loop load: their number, their gaps, and that a seed reproduces them.

import { describe, expect, it } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import { Schedule } from '../../../dist/lab/load/arrivals.js'
import { WakeUps } from '../../../dist/lab/load/metronome.js'

function arrivalsOf({
  rate,
  spacing = 'random',
  seconds = 10,
  warmUpMs = 0,
  client = 0,
  clients = 1,
  seed = 1,
}) {
  const random = seededRandom(seed, client)
  const durationMs = seconds * 1000
  const schedule = new Schedule({
    arrivals: { rate, spacing },
    durationMs,
    warmUpMs,
    client,
    clients,
    random,
  })
  const times = []
  for (; schedule.next < durationMs; schedule.advance()) times.push(schedule.next)
  return times
}

const gapsOf = (times) => times.slice(1).map((time, at) => time - times[at])
const meanOf = (values) => values.reduce((sum, value) => sum + value, 0) / values.length
const between = (times, from, until) => times.filter((time) => time >= from && time < until).length

describe('arrivals', () => {
  it('with random spacing have the mean and variance of a Poisson process', () => {
    const times = arrivalsOf({ rate: 1000, seconds: 200 })
    const gaps = gapsOf(times)
    const mean = meanOf(gaps)
    const variance = meanOf(gaps.map((gap) => (gap - mean) ** 2))
    expect(mean).toBeCloseTo(1, 1)
    expect(variance).toBeGreaterThan(0.95)
    expect(variance).toBeLessThan(1.05)
    // For windows of 100 ms, both the mean and the variance are 100.
    const counts = Array(2000).fill(0)
    for (const time of times) counts[Math.floor(time / 100)]++
    const count = meanOf(counts)
    const spread = meanOf(counts.map((each) => (each - count) ** 2))
    expect(count).toBeGreaterThan(98)
    expect(count).toBeLessThan(102)
    expect(spread).toBeGreaterThan(85)
    expect(spread).toBeLessThan(115)
  })

  it('with even spacing have equal gaps, and are interleaved across clients', () => {
    const all = [0, 1, 2, 3].flatMap((client) =>
      arrivalsOf({ rate: 100, spacing: 'even', clients: 4, client }),
    )
    const times = all.sort((a, b) => a - b)
    expect(times).toHaveLength(999)
    for (const gap of gapsOf(times)) expect(gap).toBeCloseTo(10, 6)
  })

  it('follow a ramp, steps and a sine', () => {
    const even = { spacing: 'even' }
    const ramp = arrivalsOf({ rate: { type: 'ramp', from: 0, to: 1000 }, ...even })
    // A quarter of them comes in the first half.
    expect(ramp.length).toBeGreaterThan(4990)
    expect(between(ramp, 0, 5000)).toBeCloseTo(1250, -1)

    const steps = arrivalsOf({ rate: { type: 'steps', rates: [100, 0, 500, 200] }, ...even, seconds: 8 })
    const counts = [0, 2000, 4000, 6000].map((from) => between(steps, from, from + 2000))
    expect(counts.map((count) => Math.round(count / 10) * 10)).toEqual([200, 0, 1000, 400])

    const sine = arrivalsOf({ rate: { type: 'sine', low: 100, high: 900, periodMs: 2000 }, ...even })
    expect(sine.length).toBeCloseTo(5000, -1)
    expect(between(sine, 9_900, 10_000)).toBeLessThan(13)
    expect(between(sine, 8_950, 9_050)).toBeGreaterThan(87)
  })

  it('use the initial rate during the warm-up, and stop when the run ends', () => {
    const times = arrivalsOf({
      rate: { type: 'ramp', from: 1000, to: 2000 },
      warmUpMs: 2000,
      spacing: 'even',
    })
    expect(between(times, -2000, 0)).toBeCloseTo(2000, -1)
    expect(times.at(-1)).toBeLessThan(10_000)
  })

  it('are the same for the same seed, and differ between clients', () => {
    expect(arrivalsOf({ rate: 50, seed: 7 })).toEqual(arrivalsOf({ rate: 50, seed: 7 }))
    expect(arrivalsOf({ rate: 50, seed: 7 })).not.toEqual(arrivalsOf({ rate: 50, seed: 8 }))
    expect(arrivalsOf({ rate: 50, client: 1 })).not.toEqual(arrivalsOf({ rate: 50, client: 0 }))
  })
})

describe('wake-ups', () => {
  it('release each request at the first wake-up at or after its due time', () => {
    const wakeUps = new WakeUps()
    for (const time of [10, 20, 50]) wakeUps.note(time)
    expect([3, 9, 10, 12, 20, 21, 49, 51].map((due) => wakeUps.releaseOf(due))).toEqual([
      10, 10, 10, 20, 20, 50, 50, 51,
    ])
  })
})
