// The package's entry point in Node.js, with the same exports as index.ts. It loads the library on first use,
// so a program that opens no cluster does not pay for it.
//
// Invariant: the library has the version that was imported.

import { createRequire } from 'node:module'
import { fileURLToPath } from 'node:url'
import { runInThisContext } from 'node:vm'
import * as errors from './base/errors.js'
import { runtime } from './base/system/node-process.js'
import * as realTime from './base/system/real-time.js'
import { version } from './base/version.js'
import { libraryProgram, programList } from './program.js'

export { RingspunError } from './base/errors.js'
export { version } from './base/version.js'
export { checkMerge } from './core/versions/merge-function.js'

type Library = typeof import('./index.js')

/** The library must use this file's errors and timers. scripts/build.mjs leaves them out. */
const provided: Record<string, unknown> = {
  './base/errors.js': errors,
  './base/system/real-time.js': realTime,
}

/** Returns undefined inside an application's bundle, and after the package was removed. */
function installedVersion(): unknown {
  try {
    const [load, path] = [createRequire(programList()), fileURLToPath(programList())]
    delete load.cache[path]
    return load(path).version
  } catch {
    return undefined
  }
}

// Some test runners evaluate modules in a context of their own, with other classes such as `Map`.
const canRequire =
  runtime === 'node' && runInThisContext('Object') === Object && installedVersion() === version
let library: Library | undefined

/** Returns undefined where only the application's own module loader can load the library. */
function loadLibrary(): Library | undefined {
  errors.checkRuntime()
  if (library !== undefined || !canRequire) return library
  if (installedVersion() !== version) throw errors.packageChanged()
  const load = createRequire(libraryProgram())
  library = load(fileURLToPath(libraryProgram()))((name: string) => provided[name] ?? load(name))
  return library
}

export const Cluster: Library['Cluster'] = {
  open: async (options) => (loadLibrary() ?? (await import('./index.js'))).Cluster.open(options),
  attach: async (handle) => (loadLibrary() ?? (await import('./index.js'))).Cluster.attach(handle),
}
