// Nodes are hurt through the public API, and recover by themselves, with and without a directory.

import { describe } from 'vitest'
import { openCluster, temporary } from '../../runtime/threads/cluster-helpers.js'
import { hurtNodes } from './hurt-nodes.js'

describe('in memory only', () => hurtNodes((nodes) => openCluster({ nodes })))
describe('in a directory', () => hurtNodes((nodes) => openCluster({ nodes, dir: temporary() })))
