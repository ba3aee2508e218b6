// The program of a node's thread: it loads node-thread.ts, with its code from earlier processes where that is kept.

import { fileURLToPath } from 'node:url'
import { loadProgram } from '../../base/system/kept-code.js'
import { nodeRest } from '../../program.js'
import { codeFolder } from './ready-threads.js'

export const { live } = loadProgram(
  fileURLToPath(nodeRest()),
  codeFolder(),
) as typeof import('./node-thread.js')
