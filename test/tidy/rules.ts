// The tables behind test/tidy/tidy.test.ts: which folder may import which, and what the pure folders must not
// use. To change a rule, change it here and explain why in docs/internals/.

/**
 * A folder may import from itself and from the folders listed before it. A file belongs to the longest
 * matching entry.
 */
export const layers = [
  'src/base/version.ts',
  'src/base/system',
  'src/base',
  'src/program.ts',
  'src/base/installation',
  'src/core/ring',
  'src/core/crdt',
  'src/core/versions',
  'src/core/indexing',
  'src/core/quorum',
  'src/core/merkle',
  'src/core/membership',
  'src/core/protocol',
  'src/replication',
  'src/transactions',
  'src/actors',
  'src/storage/backup',
  'src/storage/buffer',
  'src/storage',
  'src/runtime',
  'src/runtime/threads',
  'src/runtime/relay',
  'src/client',
  'src/client/testing',
  'src/owner',
  'src/processes',
  'src/adapters',
  'src/tables',
  'src/import-export',
  'src/redis-client',
  'src/server',
  'src/monitor/charts',
  'src/monitor',
  'src/lab/sim',
  'src/lab/load',
  'src/lab/tune',
  'src/lab/paper',
  'src/cli',
  'test/simulation/home',
  'test/simulation',
  'test/simulation/hosts',
  'test/simulation/transactions',
  'test/simulation/ring-changes',
  'test/simulation/processes',
  'test/simulation/cli',
  'src/index.ts',
  'src/entry.ts',
  'src/edge.ts',
] as const

export type Layer = (typeof layers)[number]

export function layerOf(path: string): Layer | undefined {
  let found: Layer | undefined
  for (const layer of layers) {
    const inside = path === layer || path.startsWith(`${layer}/`)
    if (inside && layer.length > (found?.length ?? 0)) found = layer
  }
  return found
}

const pureLayers: readonly Layer[] = [
  'src/base/version.ts',
  'src/base',
  'src/core/ring',
  'src/core/crdt',
  'src/core/versions',
  'src/core/indexing',
  'src/storage/backup',
  'src/core/quorum',
  'src/replication',
  'src/transactions',
  'src/core/merkle',
  'src/core/membership',
  'src/core/protocol',
  'src/actors',
  'src/runtime',
  'src/lab/sim',
  'test/simulation/home',
  'test/simulation',
  'test/simulation/hosts',
  'test/simulation/transactions',
  'test/simulation/ring-changes',
]

/**
 * A pure file uses clocks, randomness, timers, threads, files and sockets only through injected dependencies.
 */
export function isPure(path: string): boolean {
  const layer = layerOf(path)
  return layer !== undefined && pureLayers.includes(layer)
}

/** Pure folders that may use promises, to talk to a home or the nodes. Tests settle them in virtual time. */
const waitingLayers: readonly Layer[] = [
  'src/replication',
  'src/transactions',
  'test/simulation/home',
  'test/simulation/hosts',
  'test/simulation/transactions',
  'test/simulation/ring-changes',
]

/** The retry policy, which those folders share with the client. It waits only on an injected clock. */
const retryFile = 'src/base/retry.ts'

export function mayWait(path: string): boolean {
  if (path === retryFile) return true
  const layer = layerOf(path)
  return layer !== undefined && waitingLayers.includes(layer)
}

/** The imports from other packages that pure files may use, because they have no side effects. */
export const pureImports: Readonly<Record<string, readonly string[]>> = {
  'node:zlib': ['crc32'],
  'node:crypto': ['createHash', 'createHmac', 'hash'],
  'node:util': ['isDeepStrictEqual'],
  'msgpackr/index-no-eval': ['Packr', 'Unpackr', 'pack', 'unpack'],
}

/** Names that a pure file must not use, and their replacements. */
export const impureNames: Readonly<Record<string, string>> = {
  Date: 'take the time from the turn (now, wall)',
  performance: 'take the time from the turn (now)',
  setTimeout: 'arm a timer with turn.after',
  setInterval: 'arm a timer with turn.after, and re-arm it each time',
  setImmediate: "send a message to the same actor, or use the dispatcher's ports",
  queueMicrotask: "send a message to the same actor, or use the dispatcher's ports",
  clearTimeout: 'let the timer fire, and have its handler ignore it',
  clearInterval: 'let the timer fire, and have its handler ignore it',
  Promise: 'respond with a message or a callback, because pure code never waits',
  process: "inject it through the dispatcher's ports",
  WeakRef: 'hold a strong reference, because garbage collection is not deterministic',
  FinalizationRegistry: 'release resources explicitly, because garbage collection is not deterministic',
  structuredClone: 'copy the fields that matter',
  Intl: 'compare by code units: locales differ between machines',
}

/** Impure members of allowed globals: object, member, remedy. */
export const impureMembers: readonly (readonly [string, string, string])[] = [
  ['Math', 'random', 'use turn.random'],
]

/** The last layer of the library that the simulation of processes runs. */
export const lastSimulatedLayer: Layer = 'src/processes'

/** The only files up to that layer that may read the system's clocks or draw random numbers from it. */
export const seams: readonly string[] = [
  'src/base/system/entropy.ts',
  'src/base/system/fake-timers.ts',
  'src/base/system/real-time.ts',
  'src/runtime/threads/clock.ts',
]

/** Globals that bypass the seams, unless a file imports the name. */
export const timerNames: readonly string[] = [
  'performance',
  'queueMicrotask',
  'setImmediate',
  'setInterval',
  'setTimeout',
]

/** Members that bypass the seams. */
export const unseededMembers =
  /^(Date\.now|Math\.random|process\.(hrtime|uptime)|AbortSignal\.timeout|crypto\..*)$/

/** Only this file in src/ may allocate shared memory, so that other processes can map all of it. */
export const sharedMemoryFile = 'src/base/system/shared-memory.ts'

/**
 * Modules and files that only certain folders may import. Other modules are unrestricted outside the pure
 * folders.
 */
export const guardedModules: Readonly<Record<string, readonly Layer[]>> = {
  // The metronome of the load generator sleeps until a request is due.
  'src/base/system/waking.ts': ['src/base/system', 'src/runtime/threads', 'src/lab/load'],
  'node:worker_threads': ['src/runtime/threads', 'src/lab/load'],
  // The load generator runs client threads, the tuner reads on a second thread, and the command line runs
  // simulation seeds in parallel.
  piscina: ['src/runtime/threads', 'src/lab/load', 'src/lab/tune', 'src/cli'],
  comlink: ['src/runtime/threads', 'src/lab/load'],
  rocksdb: ['src/storage'],
  'fs-native-extensions': ['src/storage'],
  // src/storage/buffer reads the kernel's settings for huge pages.
  'node:fs': [
    'src/base/installation',
    'src/base/system',
    'src/storage/buffer',
    'src/storage',
    'src/processes',
    'src/tables',
    'src/import-export',
    'src/redis-client',
    'test/simulation/processes',
    'src/lab/load',
    'src/monitor',
    'src/lab/paper',
    'src/cli',
    'test/simulation/cli',
  ],
  'node:fs/promises': ['src/storage', 'src/cli'],
  'node:net': ['src/base/system', 'src/processes', 'src/server', 'src/redis-client', 'src/cli'],
  'node:tls': ['src/server', 'src/redis-client'],
  'node:http': ['src/monitor'],
  'node:https': ['src/monitor'],
  // The load generator can run its clients in processes.
  'node:child_process': ['src/processes', 'src/lab/load', 'src/cli'],
}

/** The entry points `ringspun` and `ringspun/load`, which may re-export from other files. */
export const publicFaces: readonly string[] = [
  'src/index.ts',
  'src/entry.ts',
  'src/edge.ts',
  'src/lab/load/index.ts',
]

/** A hard limit. A file should be split along its concepts long before it gets this long. */
export const fileLinesMax = 500
export const functionLinesMax = 70
export const openingLinesMax = 24

/** The formatter's line width. It does not wrap comments, so a test does. */
export const lineWidthMax = 110
