// Runs BentoCache's own driver test suite against ringspun/bentocache.

import { registerCacheDriverTestSuite } from 'bentocache/test_suite'
import { afterAll } from 'vitest'
import { bentocacheDriver } from '../../dist/adapters/bentocache.js'
import { Cluster } from '../../dist/index.js'
import { small } from '../client/helpers.js'
import { japa } from './suite-under-vitest.js'

const cluster = await Cluster.open({ ...small, conflicts: 'last-write-wins' })
afterAll(() => cluster.close())
/** The settings that docs/guides/adapters.md recommends. */
const cache = { durability: 'memory', memory: 8 * 1024 * 1024, n: 1, r: 1, w: 1 } as const

registerCacheDriverTestSuite({
  ...(japa as never),
  createDriver: (options = {}) =>
    bentocacheDriver(cluster.bucket('bento', cache)).factory({ prefix: 'suite', ...options }),
})
