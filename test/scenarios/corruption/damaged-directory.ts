// Builds a closed directory with aged data, and damages its stores.

import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import fs from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { join } from 'node:path'
import { expect, vi } from 'vitest'
import { seededRandom } from '../../../dist/base/random.js'
import type { Cluster, ClusterOptions } from '../../../dist/index.js'
import type { LocalCluster } from '../../../dist/owner/cluster/cluster.js'
import { openCluster, temporary, until } from '../../runtime/threads/cluster-helpers.js'

export const keys = Array.from({ length: 40 }, (_, at) => `k${10 + at}`)
export const patient = { timeout: 50_000 }
export const storeOf = (dir: string, node: number) => join(dir, `node-${node}`, 'objects')

/** Values of this size bypass the redo log, and their noise keeps the store from compressing the mark. */
const random = seededRandom(1)
const noise = Buffer.from(Array.from({ length: 17_000 }, () => random() * 256))
const marked = (key: string) => Buffer.concat([Buffer.from(`<${key}>`), noise])

/** Returns the options that open the directory. Its values are still in RocksDB's write-ahead log. */
export async function logged(given: ClusterOptions) {
  const options = { partitions: 1, threads: 0, ...given, dir: temporary() }
  const cluster = await openCluster(options)
  const { n } = cluster.options
  const users = cluster.bucket('users', { conflicts: 'last-write-wins', w: n })
  for (const key of keys) await users.put(key, marked(key), patient)
  // A close on a nearly full disk leaves the write-ahead log as it is.
  const statfs = vi.spyOn(fs, 'statfs').mockResolvedValue({ bavail: 0, bsize: 4096 } as never)
  syncBuiltinESMExports()
  await cluster.close().finally(() => {
    statfs.mockRestore()
    syncBuiltinESMExports()
  })
  expect(readdirSync(storeOf(options.dir, 1)).filter((name) => name.endsWith('.sst'))).toEqual([])
  return options
}

/** Like `logged`, but the values are in tables. */
export async function aged(given: ClusterOptions) {
  const options = await logged(given)
  await (await openCluster(options)).close()
  return options
}

/** Flips one bit in the stored value of a key. */
export function flip(dir: string, node: number, key: string): void {
  const store = storeOf(dir, node)
  const files = readdirSync(store).filter((name) => /\.(sst|log|sqlite)$/.test(name))
  const paths = files
    .map((name) => join(store, name))
    .filter((path) => readFileSync(path).includes(`<${key}>`))
  expect(paths).not.toEqual([])
  for (const path of paths)
    writeFileSync(path, readFileSync(path, 'latin1').replaceAll(`<${key}>`, `=${key}>`), 'latin1')
}

/** Returns the keys that do not have their value, each with its error code or 'absent'. */
export async function missingIn(cluster: Cluster): Promise<Record<string, string>> {
  const missing: Record<string, string> = {}
  for (const key of keys) {
    try {
      const { value } = await cluster.bucket<Buffer>('users').get(key, patient)
      if (value === undefined || !marked(key).equals(value)) missing[key] = value ? 'wrong' : 'absent'
    } catch (error) {
      missing[key] = (error as { code: string }).code
    }
  }
  return missing
}

export function untilRepaired(cluster: LocalCluster): Promise<void> {
  return until('no repair is left', () => cluster.machine.repairs?.ledger.record.repairs.length === 0, 50_000)
}
