// The operator commands behind `ringspun buckets`, `keys` and `get`. They reply with JSON, in which keys and
// values have the type markers of an export.
//
// Invariant: they create no bucket or cache that the user names, build no sorted key list, and never call a
// cache's loader or tier.

import { closest } from '../../base/closest.js'
import { RingspunError } from '../../base/errors.js'
import { cacheBucketPrefix } from '../../base/internal-key.js'
import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import { describe, isBucketName, isDatabaseBucket } from '../../client/arguments/keys.js'
import type { Cache } from '../../client/cache/api/api.js'
import type { ClusterCache } from '../../client/cache/cache.js'
import { type CacheContext, stateOf } from '../../client/cache/loading/context.js'
import { openInternally } from '../../client/cache/open-cache.js'
import { CacheEntry, type EntryState } from '../../client/cache/store/entry.js'
import { storedBuckets } from '../../client/operator/backup.js'
import { textJson } from '../../import-export/format-entry.js'
import { type Json, type JsonObject, toJson } from '../../import-export/json-values.js'
import type { LocalCluster } from '../../owner/cluster/cluster.js'
import { cacheWall } from '../../runtime/threads/clock.js'
import { type Arguments, adminCommand, type Command } from './command.js'

export interface BucketSummary {
  readonly name: string
  readonly keys: number
  /** The memory that all replicas take. It is measured only where there is a memory budget. */
  readonly memoryBytes: number | undefined
  readonly properties: JsonObject
}

export interface BucketList {
  readonly buckets: BucketSummary[]
  readonly caches: BucketSummary[]
}

export interface KeyListPage {
  readonly keys: readonly Json[]
  /** The namespaces of a cache that have entries on this page. Their keys are not listed. */
  readonly namespaces: readonly string[]
  readonly cursor: string | undefined
}

export interface KeyContents {
  /** The siblings, with the latest last. There are none if the key has no value. */
  readonly values: readonly Json[]
  /** An ISO 8601 time. For a cache entry, it is the end of the `ttl`. */
  readonly expiresAt?: string | undefined
  readonly state?: EntryState
}

const isCache = (name: string): boolean => name.startsWith(cacheBucketPrefix)
const isVisible = (name: string): boolean => isBucketName(name) || isDatabaseBucket(name) || isCache(name)
const shortName = (name: string): string => (isCache(name) ? name.slice(cacheBucketPrefix.length) : name)

/** Includes the buckets that have keys on disk, but have not been opened since the cluster started. */
async function allNames(cluster: LocalCluster): Promise<string[]> {
  return [...new Set([...cluster.storedNames(), ...(await storedBuckets(cluster))])].filter(isVisible).sort()
}

/** Resolves a bucket name, or a path such as `@cache:users/namespace`. */
async function find(
  cluster: LocalCluster,
  path: string,
): Promise<{ readonly name: string; readonly cache?: CacheContext<unknown> }> {
  const [name = '', ...namespaces] = isCache(path) ? path.split('/') : [path]
  if (!isVisible(name) || !cluster.hasBucket(name)) checkExists(name, await allNames(cluster))
  if (!isCache(name)) return { name }
  const cache = namespaces.reduce(
    (outer, each) => outer.namespace(each),
    openInternally(cluster, shortName(name)) as Cache,
  )
  return { name, cache: (cache as ClusterCache<unknown>).context }
}

function checkExists(name: string, names: readonly string[]): void {
  if (names.includes(name)) return
  const kindOf = (each: string) => (isCache(each) ? 'cache' : 'bucket')
  const wanted = shortName(name).slice(0, 80)
  const near = closest(wanted, names.map(shortName))
  const match = names.find((each) => shortName(each) === near)
  const flag = match !== undefined && isCache(match) && !isCache(name) ? ' Add --cache.' : ''
  const hint = match === undefined ? '' : `; did you mean the ${kindOf(match)} ${near}?${flag}`
  throw new RingspunError('bucket-invalid', `there is no ${kindOf(name)} ${describe(wanted)}${hint}`)
}

/** RS.BUCKETS. */
async function listBuckets(cluster: LocalCluster): Promise<BucketList> {
  const list: BucketList = { buckets: [], caches: [] }
  for (const name of await allNames(cluster)) {
    const { keys } = await cluster.countStored(name)
    const stored = cluster.core.current.propertiesOf(name)
    const { cache } = await find(cluster, name)
    const properties = cache === undefined ? stored : { ...cache.settings.plain, memory: stored.memory }
    const defined = Object.entries(properties).filter(([, value]) => value !== undefined)
    list[cache === undefined ? 'buckets' : 'caches'].push({
      name: shortName(name),
      keys,
      memoryBytes: cluster.core.current.memoryOf(name)?.bytes,
      properties: toJson(Object.fromEntries(defined)) as JsonObject,
    })
  }
  return list
}

/** RS.KEYS bucket prefix cursor. The first cursor is empty. */
async function listKeys(cluster: LocalCluster, args: Arguments): Promise<KeyListPage> {
  const { name, cache } = await find(cluster, String(args[1]))
  const bucket = cluster.storedBucket<Uint8Array>(name, {})
  const prefix = args[2] as Buffer
  const cursor = String(args[3]) || undefined
  if (cache === undefined) {
    const page = await bucket.scan({ prefix, cursor, limit: limits.listedKeysMax, values: false })
    return { keys: page.entries.map(({ key }) => textJson(key)), namespaces: [], cursor: page.cursor }
  }
  await cache.numbers()?.restored
  const stored = cache.keys.storedKey(prefix.length === 0 ? '' : prefix)
  const page = await bucket.scan({ prefix: stored, cursor, limit: limits.walkRowsMax })
  const keys: Json[] = []
  const namespaces = new Set<string>()
  for (const { key, value } of page.entries) {
    const parsed = cache.keys.parse(key)
    if (parsed === undefined || stateOf(cache, new CacheEntry(value as Uint8Array), cacheWall()) === 'gone')
      continue
    if ('key' in parsed) keys.push(textJson(parsed.key))
    else namespaces.add(parsed.namespace)
  }
  return { keys, namespaces: [...namespaces], cursor: page.cursor }
}

/** RS.VALUE bucket key. */
async function readKey(cluster: LocalCluster, args: Arguments): Promise<KeyContents> {
  const { name, cache } = await find(cluster, String(args[1]))
  const key = args[2] as Buffer
  if (cache === undefined) {
    const { values, expiresAt } = await cluster.storedBucket(name, {}).get(key)
    return { values: values.map(toJson), expiresAt: isoTime(expiresAt) }
  }
  const entry = await cache.entries.read(cache.keys.storedKey(key))
  const state = stateOf(cache, entry, cacheWall())
  if (entry === undefined || state === 'gone') return { values: [] }
  return { values: [toJson(entry.value)], expiresAt: isoTime(entry.expiresAt), state }
}

/** Both 0 and a time beyond the range of dates mean "never". */
function isoTime(time: Millis): string | undefined {
  return time === 0 ? undefined : (new Date(time).toJSON() ?? undefined)
}

function command(
  name: string,
  arity: number,
  read: (cluster: LocalCluster, args: Arguments) => Promise<object>,
): Command {
  return adminCommand(name, arity, 'alone', async ({ server }, args) =>
    JSON.stringify(await read(server.cluster as LocalCluster, args)),
  )
}

export const inspectCommands: readonly Command[] = [
  command('rs.buckets', 1, listBuckets),
  command('rs.keys', 4, listKeys),
  command('rs.value', 3, readKey),
]
