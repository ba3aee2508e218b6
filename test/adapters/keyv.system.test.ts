// Runs Keyv's own store and iterator test suites against ringspun/keyv.

import keyvTestSuite, { keyvIteratorTests } from '@keyv/test-suite'
import Keyv from 'keyv'
import * as vitest from 'vitest'
import { keyvStore } from '../../dist/adapters/keyv.js'
import { Cluster } from '../../dist/index.js'
import { small } from '../client/helpers.js'

const cluster = await Cluster.open({ ...small, conflicts: 'last-write-wins' })
vitest.afterAll(() => cluster.close())
/** The settings that docs/guides/adapters.md recommends. */
const cache = { durability: 'memory', memory: 8 * 1024 * 1024, n: 1, r: 1, w: 1 } as const

const store = () => keyvStore(cluster.bucket('keyv', cache))
keyvTestSuite(vitest as never, Keyv as never, store as never)
keyvIteratorTests(vitest as never, Keyv as never, store as never)
