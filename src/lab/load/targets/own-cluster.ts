// Opens the cluster of a `cluster:` target. The options of `Cluster.open` apply to all buckets of a
// directory, and events wipe and remove its nodes, so a run needs a directory of its own.
//
// Invariant: an existing directory is opened only if its catalog names no buckets but those of load runs.

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { attempt } from '../../../base/system/attempt.js'
import type { Cluster, ClusterOptions } from '../../../client/api/api.js'
import { bucketsFile, ringFile } from '../../../storage/data-directory.js'
import { readJson } from '../../../storage/json-files.js'
import { optionError } from '../option-error.js'

const ownPrefix = 'load:'
/** Marks a directory as the generator's, even if its first run is refused before it creates a bucket. */
const markerBucket = `${ownPrefix}directory`

function isForeign(dir: string): boolean {
  if (![ringFile, bucketsFile].some((file) => existsSync(join(dir, file)))) return false
  const catalog = attempt(() => readJson(join(dir, bucketsFile))) ?? {}
  const names = Object.keys(catalog).filter((name) => name !== '*')
  return names.length === 0 || names.some((name) => !name.startsWith(ownPrefix))
}

export async function openOwnCluster(options: ClusterOptions): Promise<Cluster> {
  const { dir } = options
  if (typeof dir === 'string' && isForeign(dir)) {
    const reason = `${dir} holds an application's cluster, whose settings the run would replace: give dir a new directory, or pass the URL of a running server as the target`
    throw optionError('target', reason)
  }
  const { Cluster } = await import('../../../processes/open.js')
  const cluster = await Cluster.open(options)
  try {
    if (dir !== undefined) await cluster.setBucket(markerBucket, { conflicts: 'last-write-wins' })
    return cluster
  } catch (error) {
    await cluster.close()
    throw error
  }
}
