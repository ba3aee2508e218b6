// `NumberMap`, whose keys are request numbers, behaves like a `Map` for any sequence of operations, and keeps
// no reference to a removed value. The generated keys include a few close numbers, so that they collide, and
// the largest possible ones. An iteration visits the entries that existed when it started.

import assert from 'node:assert/strict'
import fc from 'fast-check'
import { expect, test } from 'vitest'
import { NumberMap } from '../../dist/base/number-map.js'

const numbers = fc.oneof(
  fc.integer({ min: 1, max: 40 }),
  fc.integer({ min: 0xffff_ffe0, max: 0xffff_ffff }),
  fc.integer({ min: 1, max: 0xffff_ffff }),
)
const steps = fc.array(fc.record({ number: numbers, remove: fc.boolean() }), { maxLength: 400 })

test('a NumberMap behaves like a Map after any insertions and removals', () => {
  fc.assert(
    fc.property(steps, (taken) => {
      const known = new Map<number, number>()
      const map = new NumberMap<number>()
      for (const [value, { number, remove }] of taken.entries()) {
        if (remove) expect(map.delete(number)).toBe(known.delete(number))
        else {
          map.set(number, value)
          known.set(number, value)
        }
        expect(map.size).toBe(known.size)
        expect(map.get(number)).toBe(known.get(number))
      }
      for (const { number } of taken) expect(map.get(number)).toBe(known.get(number))
      expect(new Map(map)).toEqual(known)
    }),
  )
})

test('a sliding window of increasing request numbers leaves no old entries behind', () => {
  const map = new NumberMap<{ readonly request: number }>()
  const open = 100
  for (let request = 1; request < 20_000; request++) {
    map.set(request, { request })
    if (request > open) assert(map.delete(request - open))
  }
  for (const [request, value] of map) expect(value.request).toBe(request)
  expect([...map].map(([request]) => request).sort((a, b) => a - b)).toEqual(
    Array.from({ length: open }, (_, i) => 19_900 + i),
  )
})

test('an iteration is not affected by removals and additions during it', () => {
  const map = new NumberMap<string>()
  for (let request = 1; request <= 50; request++) map.set(request, 'open')
  const seen: number[] = []
  for (const [request] of map) {
    seen.push(request)
    map.delete(request)
    map.set(request + 1_000, 'again')
  }
  expect(seen.sort((a, b) => a - b)).toEqual(Array.from({ length: 50 }, (_, i) => i + 1))
  expect(map.size).toBe(50)
})

test('0 is not a valid key', () => {
  const map = new NumberMap<string>()
  expect(map.get(0)).toBeUndefined()
  expect(map.has(0)).toBe(false)
  expect(map.delete(0)).toBe(false)
  expect(() => map.set(0, 'x')).toThrow('not a valid request ID')
})
