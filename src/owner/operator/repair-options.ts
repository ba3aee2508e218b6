// Connects the repair of corrupt stores to the data directory and to the properties of the buckets.
//
// Invariant: the directory requires the feature `repair` while damage.json has entries. An earlier release
// would ignore them, and report lost keys as absent.

import { bucketOf, bucketPrefix, generationOfPrefix } from '../../base/internal-key.js'
import type { Key } from '../../base/units.js'
import { isCacheBucket } from '../../client/arguments/keys.js'
import type { Buckets } from '../../client/catalog/buckets.js'
import { missingFrom } from '../../client/cluster/upgrade-steps.js'
import type { DurableBucket } from '../../runtime/repair/ledger.js'
import type { RepairOptions } from '../../runtime/threads/machine-options.js'
import { type DamageRecord, damageFile, parseDamageRecord } from '../../storage/damage-record.js'
import { corruptFile, type DataDirectory, type DirectoryFiles } from '../../storage/data-directory.js'

const feature = 'repair'

/** Returns the number of replicas that can vouch for a bucket. It differs from n while n is changing. */
type ReplicasOf = (name: string) => number

export function repairOptionsOf(
  directory: DataDirectory,
  buckets: Buckets,
  replicasOf: ReplicasOf,
): RepairOptions {
  return {
    record: readDamageRecord(directory),
    write: (record) => writeRecord(directory, record),
    nodeDirectory: (node) => directory.nodeDirectory(node),
    isCleared: (prefix) =>
      generationOfPrefix(prefix.slice(0, -1)) < buckets.generations.storedOf(bucketOf(prefix as Key)),
    buckets: () => durableBuckets(directory, buckets, replicasOf),
    clearCaches(matches) {
      const names = persistentCaches(buckets, matches)
      if (names.length > 0) buckets.queue.runNow(buckets.generations.beginUnconfirmed(names))
    },
  }
}

/** Returns the prefix of the bucket's keys on disk. */
export function storedPrefix(buckets: Buckets, name: string): string {
  return bucketPrefix(name, buckets.generations.storedOf(name))
}

export function durableBuckets(
  { identity }: DirectoryFiles,
  buckets: Buckets,
  replicasOf: ReplicasOf,
): DurableBucket[] {
  const durable = buckets
    .names()
    .filter((name) => !isCacheBucket(name) && buckets.inspect(name).durability !== 'memory')
    .map((name) => ({ prefix: storedPrefix(buckets, name), n: replicasOf(name) }))
  // The first releases did not list every bucket that has objects.
  const mayHaveOthers = missingFrom(buckets) !== undefined && identity.createdBy === '0.1.0'
  return mayHaveOthers ? [...durable, { prefix: '', n: buckets.settings.defaults.n }] : durable
}

/** Returns the buckets of the caches with `keep: 'restart'` whose prefixes match. */
export function persistentCaches(buckets: Buckets, matches: (prefix: string) => boolean): string[] {
  const isPersistent = (name: string) => isCacheBucket(name) && buckets.inspect(name).durability !== 'memory'
  return buckets.names().filter((name) => isPersistent(name) && matches(storedPrefix(buckets, name)))
}

export function readDamageRecord(directory: DirectoryFiles): DamageRecord {
  const json = directory.readJson(damageFile)
  if (json === undefined && directory.identity.needs.includes(feature))
    throw corruptFile(directory.path, damageFile, ': it is missing')
  try {
    return parseDamageRecord(json)
  } catch (error) {
    throw corruptFile(directory.path, damageFile, `: ${(error as Error).message}`, error)
  }
}

/** The file comes first, so that a directory that requires the feature always has it. */
function writeRecord(directory: DataDirectory, record: DamageRecord): void {
  const hasEntries = record.repairs.length > 0 || record.losses.length > 0
  if (hasEntries && !directory.identity.needs.includes(feature)) {
    directory.writeJson(damageFile, { ...record, repairs: [], losses: [] })
    directory.need(feature)
  }
  directory.writeJson(damageFile, record)
  if (!hasEntries) directory.dropNeed(feature)
}
