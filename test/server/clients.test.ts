// Runs the Redis client scenarios on the fake cluster.

import { clientStories } from './client-stories.js'
import { startServer } from './harness.js'

clientStories(startServer)
