// The package's entry point in Node.js, with the same exports as index.ts. It loads the library on first use,
// with V8's code cache, so V8 parses only the functions that a program calls.
//
// Invariant: the library belongs to the release that was imported (installation.ts).

import { fileURLToPath } from 'node:url'
import { runInThisContext } from 'node:vm'
import * as errors from './base/errors.js'
import { loadProgram, saveCodeCaches, saveFirstCodeCache } from './base/system/code-cache.js'
import { runtime } from './base/system/node-process.js'
import * as realTime from './base/system/real-time.js'
import { findProgram, isBundled, openCodeFolder } from './installation.js'
import { libraryProgram } from './program.js'

export { RingspunError } from './base/errors.js'
export { checkMerge } from './core/versions/merge-function.js'
export { version } from './version.js'

type Library = typeof import('./index.js')

/** The library must use this file's errors, timers and code cache. scripts/build.mjs leaves them out. */
const provided = {
  './base/errors.js': errors,
  './base/system/real-time.js': realTime,
  './base/system/code-cache.js': { saveCodeCaches },
}

let library: Library | undefined

// Some test runners evaluate modules in a context of their own, with other classes such as `Map`.
const canLoad = !isBundled && runtime === 'node' && runInThisContext('Object') === Object

/** Returns undefined where only the application's own module loader can load the library. */
function loadLibrary(): Library | undefined {
  if (library !== undefined || !canLoad) return library
  library = loadProgram(fileURLToPath(findProgram(libraryProgram)), openCodeFolder(), provided) as Library
  return library
}

export const Cluster: Library['Cluster'] = {
  // A program may exit without closing its cluster, which would save the cache.
  open: async (options) =>
    (loadLibrary() ?? (await import('./index.js'))).Cluster.open(options).finally(saveFirstCodeCache),
  attach: async (handle) => (loadLibrary() ?? (await import('./index.js'))).Cluster.attach(handle),
}
