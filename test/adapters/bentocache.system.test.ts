// Runs BentoCache's own driver test suite against ringspun/bentocache.

import { registerCacheDriverTestSuite } from 'bentocache/test_suite'
import { afterAll, describe } from 'vitest'
import { bentocacheDriver } from '../../dist/adapters/bentocache.js'
import { Cluster } from '../../dist/index.js'
import { small } from '../client/helpers.js'
import { japa } from './suite-under-vitest.js'

const cluster = await Cluster.open({ ...small, conflicts: 'last-write-wins' })
afterAll(() => cluster.close())
const memory = 8 * 1024 * 1024
const sources = {
  bucket: () => cluster.bucket('bento', { durability: 'memory', memory, n: 1, r: 1, w: 1 }),
  cache: () => cluster.cache('bento', { memory }),
}

describe.each(['bucket', 'cache'] as const)('on a %s', (kind) => {
  registerCacheDriverTestSuite({
    ...(japa as never),
    createDriver: (options = {}) =>
      bentocacheDriver(sources[kind]()).factory({ prefix: 'suite', ...options }),
  })
})
