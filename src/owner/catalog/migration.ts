// Completes a catalog that does not cover every bucket with objects, as in a directory of an earlier release.
// The nodes find those buckets while they start, before any bucket is used.

import { attempt } from '../../base/system/attempt.js'
import { isBucketName, isCacheBucket, isStoredName } from '../../client/arguments/keys.js'
import type { Buckets } from '../../client/catalog/buckets.js'
import { cacheProperties } from '../../client/catalog/internal-buckets.js'
import { keptModesText } from '../../client/operator/logged-events.js'
import { type BucketMode, latestModes } from '../../runtime/background/bucket-modes.js'

/** Returns what the nodes must read from their objects: the modes of the buckets, or only their names. */
export function missingFrom({ coverage, settings }: Buckets): 'modes' | 'names' | undefined {
  if (settings.dir === undefined || coverage === 'modes') return undefined
  if (settings.defaults.conflicts === 'last-write-wins') return 'modes'
  return coverage === 'partial' ? 'names' : undefined
}

/** Stores the reported buckets. They keep their mode, whatever `conflicts` the cluster is opened with. */
export function migrate(catalog: Buckets, reported: readonly BucketMode[]): void {
  const missing = missingFrom(catalog)
  if (missing === undefined) return
  const found = [...latestModes(reported)].filter(({ bucket }) => isStoredName(bucket))
  for (const { bucket, conflicts } of found) {
    if (catalog.has(bucket) || catalog.dropped.has(bucket)) continue
    if (missing === 'modes') catalog.reset(bucket, isCacheBucket(bucket) ? cacheProperties : { conflicts })
    else if (isBucketName(bucket)) catalog.reset(bucket, {})
  }
  catalog.coverage = missing
  if (missing === 'modes') return saveModes(catalog)
  // The cluster must open on a full disk too. The next open repeats the search.
  if (found.length > 0) attempt(() => catalog.queue.runNow(catalog.save()))
}

function saveModes(catalog: Buckets): void {
  catalog.queue.runNow(catalog.save())
  const kept = catalog
    .list()
    .flatMap(({ name, properties }) => (properties.conflicts === 'siblings' ? name : []))
  if (kept.length > 0) catalog.settings.log('warn', keptModesText(catalog.settings, kept))
}
