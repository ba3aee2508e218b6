// Faults are injected through the public API, and the nodes recover automatically, with and without a data
// directory.

import { describe } from 'vitest'
import { openCluster, temporary } from '../../runtime/threads/cluster-helpers.js'
import { hurtNodes } from './hurt-nodes.js'

describe('in memory only', () => hurtNodes((nodes) => openCluster({ nodes })))
describe('in a directory', () => hurtNodes((nodes) => openCluster({ nodes, dir: temporary() })))
