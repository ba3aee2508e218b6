// Compares both binary searches with a linear one.

import { expect, test } from 'vitest'
import { firstWhere, lowerBound } from '../../dist/base/binary-search.js'

test('a binary search finds the first of equal items, a gap, and both ends', () => {
  const letters = [...'bbdfffhjj']
  for (let length = 0; length <= letters.length; length++) {
    const sorted = letters.slice(0, length)
    for (const sought of 'abcdefghijk') {
      const before = sorted.filter((letter) => letter < sought).length
      expect(lowerBound(sorted, sought)).toBe(before)
      expect(firstWhere(sorted, (letter) => letter >= sought)).toBe(before)
    }
  }
})
