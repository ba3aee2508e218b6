// Runs the Redis client scenarios on the fake cluster.

import { clientScenarios } from './client-scenarios.js'
import { startServer } from './harness.js'

clientScenarios(startServer)
