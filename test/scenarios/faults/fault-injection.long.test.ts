// Faults are injected through the public API, and the nodes recover automatically, with and without a data
// directory.

import { describe } from 'vitest'
import { openCluster, temporary } from '../../runtime/threads/cluster-helpers.js'
import { testNodeFaults } from './node-faults.js'

describe('in memory only', () => testNodeFaults((nodes) => openCluster({ nodes })))
describe('in a directory', () => testNodeFaults((nodes) => openCluster({ nodes, dir: temporary() })))
