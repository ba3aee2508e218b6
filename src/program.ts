// The locations of the files that are loaded by name. scripts/build.mjs bundles each program into one file
// next to the package's entry point, which loads in a third of the time that the separate modules would take.
// A program's first file is small, and loads the rest.
//
// Invariant: each function returns `new URL(string, import.meta.url)`. File tracers, such as Next.js with
// `output: 'standalone'`, rely on that pattern to find the files.

import { arch, platform } from 'node:os'

/** Everything that the entry point (entry.ts) loads on first use. */
export function libraryProgram(): URL {
  return new URL('./library.cjs', import.meta.url)
}

/** The program of a node's thread. */
export function nodeProgram(): URL {
  return new URL('./node.cjs', import.meta.url)
}

export function nodeRest(): URL {
  return new URL('./node-rest.cjs', import.meta.url)
}

/** The program of the holder process, which hosts a data directory's nodes for other processes. */
export function holderProgram(): URL {
  return new URL('./holder.cjs', import.meta.url)
}

export function holderRest(): URL {
  return new URL('./holder-rest.cjs', import.meta.url)
}

/** The code that serves operator requests in a process that hosts nodes. */
export function operatorProgram(): URL {
  return new URL('./operator.cjs', import.meta.url)
}

/** The program of the `ringspun serve` command. */
export function serveProgram(): URL {
  return new URL('./serve.js', import.meta.url)
}

/** The dashboard's HTTP server. */
export function dashboardModule(): URL {
  return new URL('./monitor/http-server.js', import.meta.url)
}

/** The replication to a home. */
export function replicatorModule(): URL {
  return new URL('./owner/home/create-replicator.js', import.meta.url)
}

/** The list of the files and packages that a running process may still have to load. */
export function programList(): URL {
  return new URL('./programs.json', import.meta.url)
}

// The native binaries of three packages that compute their paths at run time. File tracers can evaluate
// `platform()`, but not `process.platform`.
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
