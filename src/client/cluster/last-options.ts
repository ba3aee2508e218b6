// Records the effective options of the application's last `Cluster.open` in the data directory. A command
// such as `ringspun import` that opens the directory while the application is down uses the same options.
//
// Invariants: a command never changes the application's options, and none is inferred from other files.
// `Cluster.open` applies the record only to replace the holder of processes that are still attached, and does
// not fail if it is missing, corrupt or cannot be written.

import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { attempt } from '../../base/system/attempt.js'
import { type DataDirectory, ringFile } from '../../storage/data-directory.js'
import { readJson } from '../../storage/json-files.js'
import type { ClusterOptions } from '../api/api.js'
import {
  type ClusterSettings,
  checkClusterOptions,
  defaultNames,
  effectiveDefaults,
} from '../arguments/options.js'
import { upgrade } from './upgrade-steps.js'

const file = 'options.json'
const names = ['memory', 'valueBytesMax', 'reapAfterMs', ...defaultNames] as const
const overrideNames = ['valueBytesMax'] as const

type Recorded = Pick<ClusterOptions, (typeof names)[number]>

/** An import's `--value-max`, which later commands need for its values until the application next opens. */
export interface Overrides {
  readonly valueBytesMax?: number
}

interface OptionsFile extends Recorded {
  /** An old record lacks this field, and has only the options that were passed. */
  readonly effective?: true
  readonly overrides?: Overrides
}

export interface LastOptions {
  readonly application: Recorded
  readonly overrides: Overrides
}

function pick<T extends object, K extends keyof T>(from: T, keys: readonly K[]): Pick<T, K> {
  const defined = keys.filter((key) => from[key] !== undefined)
  return Object.fromEntries(defined.map((key) => [key, from[key]])) as Pick<T, K>
}

function read(dir: string): OptionsFile {
  const json = attempt(() => readJson(join(dir, file)))
  const record: OptionsFile = typeof json === 'object' && json !== null ? json : {}
  upgrade('options', record)
  return record
}

function write(directory: DataDirectory, record: OptionsFile): void {
  if (isDeepStrictEqual(read(directory.path), record)) return
  // A cluster on a full disk must still open and serve reads.
  attempt(() => directory.writeJson(file, record))
}

export function recordOptions(directory: DataDirectory, settings: ClusterSettings): void {
  write(directory, { effective: true, ...pick({ ...settings, ...effectiveDefaults(settings) }, names) })
}

export function recordOverrides(directory: DataDirectory, overrides: Overrides): void {
  if (Object.keys(overrides).length === 0) return
  const found = read(directory.path)
  write(directory, { ...found, overrides: { ...found.overrides, ...overrides } })
}

/** Returns the recorded options, if they are valid. `replicaCount` is the n to use if none is recorded. */
export function lastOptionsOf(dir: string, replicaCount: number | undefined): LastOptions {
  const found = read(dir)
  const fallback = replicaCount === undefined ? {} : { n: replicaCount }
  const application = { ...fallback, ...pick(found, names) }
  const overrides = pick(found.overrides ?? {}, overrideNames)
  try {
    checkClusterOptions({ ...application, dir })
    checkClusterOptions(overrides)
    return { application, overrides }
  } catch {
    return { application: fallback, overrides: {} }
  }
}

/** Returns the options with which a command opens a directory, or undefined if it has no cluster. */
export function commandOptionsOf(dir: string): LastOptions | undefined {
  const stored = readJson(join(dir, ringFile)) as { readonly ring?: { readonly copies?: number } } | undefined
  return stored && lastOptionsOf(dir, stored.ring?.copies)
}
