// A custom tier may store tags as text, in which PostgreSQL, for example, refuses a NUL.

import { expect, it } from 'vitest'
import { plainTag } from '../../../dist/client/cache/store/key-space.js'

it('the tag of memoized functions is printable', () => {
  expect(plainTag).toMatch(/^[!-~]+$/)
})
