// Records some options of the last `Cluster.open` in the data directory. When a command such as `ringspun
// import` opens the directory while the application is down, it uses the same limits and defaults.
//
// Invariant: the record is only a hint for the command line. `Cluster.open` never applies it, and does not
// fail if the record is missing, corrupt or cannot be written.

import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { bucketsFile, type DataDirectory } from '../storage/data-directory.js'
import { readJson } from '../storage/json-files.js'
import type { ClusterOptions } from './api.js'
import { checkClusterOptions } from './options.js'

const file = 'options.json'
const names = ['memory', 'valueBytesMax', 'conflicts', 'r', 'w'] as const

type LastOptions = Pick<ClusterOptions, (typeof names)[number]>

function recordOf(options: LastOptions): LastOptions {
  return Object.fromEntries(
    names.flatMap((name) => (options[name] === undefined ? [] : [[name, options[name]]])),
  )
}

function readIfValid(path: string): object | undefined {
  try {
    const json = readJson(path)
    return typeof json === 'object' && json !== null ? json : undefined
  } catch {
    return undefined
  }
}

/** Records the options that the application set explicitly, if they have changed. */
export function recordOptions(directory: DataDirectory, options: ClusterOptions): void {
  const record = recordOf(options)
  if (isDeepStrictEqual(readIfValid(join(directory.path, file)) ?? {}, record)) return
  try {
    directory.writeJson(file, record)
  } catch {
    // A cluster on a full disk must still open and serve reads.
  }
}

/** Returns the recorded options, if they are valid for a cluster with `n` replicas. */
export function lastOptionsOf(dir: string, n: number | undefined): LastOptions {
  const found = readIfValid(join(dir, file))
  if (found === undefined) {
    // Earlier versions kept no record, but they wrote the entry '*' only under this default (buckets.ts).
    return '*' in (readIfValid(join(dir, bucketsFile)) ?? {}) ? { conflicts: 'last-write-wins' } : {}
  }
  try {
    const record = recordOf(found)
    checkClusterOptions({ ...record, dir, ...(n !== undefined && { n, nodes: n }) })
    return record
  } catch {
    return {}
  }
}
