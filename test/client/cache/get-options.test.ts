// For speed, getOrSet validates each option explicitly by name. This test ensures that it covers every option
// in its shape.

import { expect, test } from 'vitest'
import { checkGetOptions, getShape } from '../../../dist/client/cache/api/options.js'

test.each(Object.keys(getShape))('an invalid %s is refused', (option) => {
  expect(() => checkGetOptions({ [option]: Symbol('wrong') })).toThrow(`${option} must be`)
})
