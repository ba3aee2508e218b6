// The entry point of a node thread. It loads node-thread.ts, using V8's code cache from earlier processes if
// there is one.

import { fileURLToPath } from 'node:url'
import { loadProgram, saveFirstCodeCache } from '../../base/system/code-cache.js'
import { nodeRest } from '../../program.js'
import { codeFolder } from './code-folder.js'

const program = loadProgram(fileURLToPath(nodeRest()), codeFolder()) as typeof import('./node-thread.js')

export const live: typeof program.live = (task) => program.live(task, saveFirstCodeCache)
export const preload: typeof program.preload = program.preload
