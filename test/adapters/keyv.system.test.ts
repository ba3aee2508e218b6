// Runs Keyv's own store and iterator test suites against ringspun/keyv.

import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite'
import Keyv from 'keyv'
import * as vitest from 'vitest'
import { keyvStore } from '../../dist/adapters/keyv.js'
import { Cluster } from '../../dist/index.js'
import { small } from '../client/helpers.js'

const cluster = await Cluster.open({ ...small, conflicts: 'last-write-wins' })
vitest.afterAll(() => cluster.close())
const memory = 8 * 1024 * 1024

const sources = {
  bucket: () => cluster.bucket('keyv', { durability: 'memory', memory, n: 1, r: 1, w: 1 }),
  cache: () => cluster.cache('keyv', { memory }),
}

vitest.describe.each(['bucket', 'cache'] as const)('on a %s', (kind) => {
  const store = () => keyvStore(sources[kind]())
  keyvTestSuite(vitest as never, Keyv as never, store as never)
  /** The iterator suite gives one store to two namespaces, which `keyvStore` refuses. */
  class KeyvWithOwnStore extends Keyv {
    constructor(options: object) {
      super({ ...options, store: store() })
    }
  }
  keyvIteratorTests(vitest as never, KeyvWithOwnStore as never, store as never)
})
