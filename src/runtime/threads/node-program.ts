// The entry point of a node thread. It loads node-thread.ts, using V8's code cache from earlier processes if
// there is one.

import { fileURLToPath } from 'node:url'
import { loadProgram } from '../../base/system/code-cache.js'
import { nodeRest } from '../../program.js'
import { codeFolder } from './ready-threads.js'

export const { live } = loadProgram(
  fileURLToPath(nodeRest()),
  codeFolder(),
) as typeof import('./node-thread.js')
