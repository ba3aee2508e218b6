// Checks that the life-cycle matrix has a row for every public method.

import { expect, test } from 'vitest'
import { publicMethods } from '../docs/public-methods.js'
import { rows } from './rows/all.mjs'

test('every public method has a row in the life-cycle matrix, and no row names a missing method', () => {
  const covered = Object.values(rows).flatMap(({ covers = [] }) => covers)
  expect(new Set(covered)).toEqual(new Set(publicMethods()))
})
