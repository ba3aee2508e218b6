// A hybrid logical clock timestamp stays close to the wall clock, and is later than every known timestamp.

import fc from 'fast-check'
import { expect, it } from 'vitest'
import { nextTimestamp, timestampMillis } from '../../../dist/core/versions/timestamp.js'

const wall = fc.double({ min: 0, max: 253_402_300_800_000, noNaN: true })

it('a timestamp follows the wall clock until the end of the year 2099', () => {
  fc.assert(
    fc.property(wall, (now) => {
      expect(timestampMillis(nextTimestamp(0, now))).toBe(Math.min(Math.floor(now), Date.UTC(2100, 0, 1)))
    }),
  )
})

it('a timestamp is always later than the previous one, whatever the wall clock does', () => {
  fc.assert(
    fc.property(fc.array(wall, { minLength: 2 }), (walls) => {
      let last = 0
      for (const now of walls) {
        const next = nextTimestamp(last, now)
        expect(next).toBeGreaterThan(last)
        last = next
      }
    }),
  )
})

it('the logical counter carries into the milliseconds when the wall clock does not advance', () => {
  const now = 1_700_000_000_000
  let last = nextTimestamp(0, now)
  for (let i = 0; i < 2048; i++) last = nextTimestamp(last, now)
  expect(last).toBe((now + 1) * 2048)
  expect(timestampMillis(last)).toBe(now + 1)
  expect(nextTimestamp(last, now + 2)).toBe((now + 2) * 2048)
})

it('a timestamp stays a safe integer and keeps increasing, even when the wall clock is a thousand years ahead', () => {
  for (const year of [2026, 2099, 2110, 3026]) {
    const stamp = nextTimestamp(0, Date.UTC(year, 11, 31))
    expect(Number.isSafeInteger(stamp)).toBe(true)
    expect(nextTimestamp(stamp, 0) - stamp).toBe(1)
  }
})
