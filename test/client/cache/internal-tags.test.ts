// A custom tier may store tags as text, in which PostgreSQL, for example, refuses a NUL.

import { expect, it } from 'vitest'
import { dataTag } from '../../../dist/client/cache/loading/internal-tags.js'
import { plainTag } from '../../../dist/client/cache/store/key-space.js'

it('the tags of memoized functions are printable, whatever the key contains', () => {
  for (const tag of [plainTag, dataTag('\0users\0find(\x91\x01)')]) expect(tag).toMatch(/^[!-~]+$/)
})
