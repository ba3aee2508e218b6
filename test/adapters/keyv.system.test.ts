// Runs Keyv's own store and iterator test suites against ringspun/keyv. A cache has no iterator.

import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite'
import Keyv from 'keyv'
import * as vitest from 'vitest'
import { keyvStore } from '../../dist/adapters/keyv.js'
import { Cluster } from '../../dist/index.js'
import { small } from '../client/helpers.js'

const cluster = await Cluster.open({ ...small, conflicts: 'last-write-wins' })
vitest.afterAll(() => cluster.close())
const memory = 8 * 1024 * 1024

vitest.describe('on a bucket', () => {
  const store = () => keyvStore(cluster.bucket('keyv', { durability: 'memory', memory, n: 1, r: 1, w: 1 }))
  keyvTestSuite(vitest as never, Keyv as never, store as never)
  keyvIteratorTests(vitest as never, Keyv as never, store as never)
})

vitest.describe('on a cache', () => {
  const store = () => keyvStore(cluster.cache('keyv', { memory }))
  keyvTestSuite(vitest as never, Keyv as never, store as never)
})
