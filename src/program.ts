// The places of files that are loaded by name. scripts/build.mjs bundles each program into one file beside the package's entry: it loads in
// a third of the time that its modules take. The first file of a program is small, and loads the rest.
//
// Invariant: each function returns `new URL(text, import.meta.url)`. Tools that copy what a program needs, such as Next.js with
// `output: 'standalone'`, find the files by that.

import { existsSync } from 'node:fs'
import { arch, platform } from 'node:os'
import { RingspunError } from './base/errors.js'

/** Of a node's thread. */
export function nodeProgram(): URL {
  return new URL('./node.cjs', import.meta.url)
}

export function nodeRest(): URL {
  return new URL('./node-rest.cjs', import.meta.url)
}

/** Of the process that holds the nodes of a data directory for others. */
export function holderProgram(): URL {
  return new URL('./holder.cjs', import.meta.url)
}

export function holderRest(): URL {
  return new URL('./holder-rest.cjs', import.meta.url)
}

/** What operators ask of a process with nodes. */
export function operatorProgram(): URL {
  return new URL('./operator.cjs', import.meta.url)
}

/** Of the command `ringspun serve`. */
export function serveProgram(): URL {
  return new URL('./serve.js', import.meta.url)
}

// The binaries of three packages, which make their names at run time. Tools know the value of `platform()`, not that of `process.platform`.
const host = `${platform()}-${arch()}`

export function storeBinary(): URL {
  return new URL(`../../rocksdb/prebuilds/${host}/rocksdb-native.node`, import.meta.url)
}

export function lockBinary(): URL {
  return new URL(`../../fs-native-extensions/prebuilds/${host}/fs-native-extensions.node`, import.meta.url)
}

/** The binaries of koffi on Linux, for glibc and for musl. Processes need one of them to share memory. */
export function koffiBinaries(): URL[] {
  return [
    new URL(`../../@koromix/koffi-${host}/linux_${arch()}/koffi.node`, import.meta.url),
    new URL(`../../@koromix/koffi-${host}/musl_${arch()}/koffi.node`, import.meta.url),
  ]
}

/** Fails in the bundle of an application: it has no such file beside it, or no address at all. */
export function findProgram(program: () => URL): URL {
  try {
    const found = program()
    if (existsSync(found)) return found
  } catch {
    // A bundle of CommonJS has no `import.meta.url`.
  }
  throw new RingspunError('bundled', 'ringspun is in a bundle, and does not find the programs of its threads')
}
