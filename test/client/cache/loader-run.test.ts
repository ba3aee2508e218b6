// Tests the argument that a loader receives.

import { expect, test } from 'vitest'
import { LoaderRun } from '../../../dist/client/cache/loading/loader-run.js'
import { CacheEntry, kinds, zeroTimes } from '../../../dist/client/cache/store/entry.js'
import { encodeValue } from '../../../dist/client/values/codec.js'

test('a loader can spread its argument, and call keep without it', async () => {
  const head = { kind: kinds.value, ...zeroTimes, number: 0, slots: [] }
  const run = new LoaderRun('home', CacheEntry.of(head, encodeValue('old', 'auto', 100)))
  const { keep, ...rest } = await run.call((load) => ({ ...load }))
  keep({ ttl: 5 })
  expect([rest, run.kept]).toEqual([{ key: 'home', previous: 'old', signal: run.signal }, { ttl: 5 }])
})
