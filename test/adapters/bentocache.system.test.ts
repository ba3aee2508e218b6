// ringspun/bentocache by the test suite that BentoCache has for drivers.

import { registerCacheDriverTestSuite } from 'bentocache/test_suite'
import { afterAll } from 'vitest'
import { bentocacheDriver } from '../../dist/adapters/bentocache.js'
import { Cluster } from '../../dist/index.js'
import { small } from '../client/helpers.js'
import { japa } from './suite-under-vitest.js'

const cluster = await Cluster.open({ ...small, conflicts: 'last-write-wins' })
afterAll(() => cluster.close())
/** As docs/guides/adapters.md recommends it. */
const cache = { durability: 'memory', memory: 8 * 1024 * 1024, n: 1, r: 1, w: 1 } as const

registerCacheDriverTestSuite({
  ...(japa as never),
  createDriver: (options = {}) =>
    bentocacheDriver(cluster.bucket('bento', cache)).factory({ prefix: 'suite', ...options }),
})
