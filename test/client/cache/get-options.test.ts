// getOrSet checks its options by name, for speed. No option of its shape may be left out there.

import { expect, test } from 'vitest'
import { checkGetOptions, getShape } from '../../../src/client/cache/options.js'

test.each(Object.keys(getShape))('a wrong %s is refused', (option) => {
  expect(() => checkGetOptions({ [option]: Symbol('wrong') })).toThrow(`${option} must be`)
})
