// Tells the generator's directories from those of applications. The options of `Cluster.open` apply to all
// buckets of a directory, and events wipe and remove its nodes, so only its own directory is a run's to open
// exclusively, to configure, or to inject faults into nodes.
//
// Invariant: an existing directory is the generator's only if its catalog names a bucket that starts with
// `load:`, and none of an application. A run creates no such bucket in an application's directory.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { outcomesBucket } from '../../../base/internal-key.js'
import { attempt } from '../../../base/system/attempt.js'
import type { AttachedCluster, Cluster, ClusterOptions } from '../../../client/api/api.js'
import { isManaged } from '../../../client/catalog/internal-buckets.js'
import { bucketsFile, ringFile } from '../../../storage/data-directory.js'
import { readJson } from '../../../storage/json-files.js'
import { optionError } from '../option-error.js'
import { scopedName } from './run-scope.js'

const ownPrefix = 'load:'

export function isForeign(dir: string): boolean {
  if (![ringFile, bucketsFile].some((file) => existsSync(join(dir, file)))) return false
  const catalog = attempt(() => readJson(join(dir, bucketsFile))) ?? {}
  const names = Object.keys(catalog).filter(
    (name) => name !== '*' && name !== outcomesBucket && !isManaged(name) && !scopedName.test(name),
  )
  return names.length === 0 || names.some((name) => !name.startsWith(ownPrefix))
}

/** Marks a directory as the generator's, even if its first run is refused before it creates a bucket. */
export function markAsOwn(cluster: AttachedCluster): Promise<unknown> {
  return cluster.setBucket(`${ownPrefix}directory`, { conflicts: 'last-write-wins' })
}

export async function openOwnCluster(options: ClusterOptions): Promise<Cluster> {
  const { dir } = options
  if (typeof dir === 'string' && isForeign(dir)) {
    const reason = `${dir} holds an application's cluster, whose settings the run would replace: add shared=true to the target, or give dir a new directory`
    throw optionError('target', reason)
  }
  const { Cluster } = await import('../../../processes/open.js')
  const cluster = await Cluster.open(options)
  try {
    if (dir !== undefined) await markAsOwn(cluster)
    return cluster
  } catch (error) {
    await cluster.close()
    throw error
  }
}
