// Writes the lines of an export into a bucket that may be in use. Each line replaces whatever its key holds.
//
// Invariants: every line is written, counted as expired, or listed in the report. A line is validated before
// its key is touched, and the key never appears absent in between. If lines share a key, the last one wins.

import { RingspunError } from '../base/errors.js'
import { limits } from '../base/limits.js'
import type { BucketProperties, Cluster } from '../client/api/api.js'
import { checkBucketOrDatabase } from '../client/arguments/keys.js'
import type { ClusterBucket } from '../client/bucket/bucket.js'
import { valueBytesMaxOf } from '../client/home/value-limit.js'
import { decodeValue } from '../client/values/codec.js'
import type { WithDatabases } from '../owner/catalog/databases.js'
import { writeWithRetries } from '../owner/operator/restore.js'
import { wall } from '../runtime/threads/clock.js'
import { objectBytesMaxOf } from '../storage/buffer/layout.js'
import { type BucketRules, entryOf, type ImportVersion, liveVersions } from './entries.js'

/** The parts of a cluster that an import uses. */
export interface ImportTarget extends Pick<WithDatabases, 'storedBucket' | 'inspectBucket'> {
  readonly options: Cluster['options']
  hasBucket(name: string): boolean
}

/** This is plain data, which a server sends to the command line. */
export interface ImportReport {
  readonly written: number
  /** How many of the written lines replaced a value. */
  readonly replaced: number
  /** Lines that were skipped because all their values have expired. */
  readonly expired: number
  /** Lines with siblings, of which a last-write-wins bucket kept only the newest. */
  readonly reduced: number
  /** Lines that were refused, by their index. */
  readonly faults: readonly { readonly at: number; readonly reason: string }[]
}

const concurrentLines = 512

/** Accepts the buckets of an application and the databases of the Redis protocol. */
export function checkStoredBucket(name: string): string {
  checkBucketOrDatabase(name)
  return name
}

/** Looks up the properties that a bucket has or would get, without creating it. */
export function propertiesIn(cluster: ImportTarget, name: string): BucketProperties {
  return cluster.inspectBucket(checkStoredBucket(name))
}

export function rulesOf(cluster: ImportTarget, name: string): BucketRules {
  const { conflicts, exact, home, indexes } = propertiesIn(cluster, name)
  const { memory, valueBytesMax } = cluster.options
  const hasHome = home === 'all'
  return {
    valueBytesMax: hasHome ? valueBytesMaxOf(open(cluster, name, 'auto').types.core, name) : valueBytesMax,
    objectBytesMax: objectBytesMaxOf(memory),
    conflicts,
    ...(exact && !cluster.hasBucket(name) && { isExactByDefault: true }),
    allowsDataTypes: !hasHome,
    ...(hasHome && exact && { allowsCounters: true }),
    ...(indexes !== undefined && { indexes }),
  }
}

function open(cluster: ImportTarget, name: string, codec: 'auto' | 'bytes'): ClusterBucket<unknown> {
  return cluster.storedBucket(name, { codec }) as ClusterBucket<unknown>
}

/** Splits the body of a request into lines, without copying it to the heap. */
export function splitLines(body: Buffer): Buffer[] {
  const lines: Buffer[] = []
  for (let start = 0; start < body.length;) {
    if (lines.length === limits.batchKeysMax)
      throw new RingspunError('import-invalid', `a request may have at most ${limits.batchKeysMax} lines`)
    const lineFeed = body.indexOf(10, start)
    const end = lineFeed < 0 ? body.length : lineFeed
    lines.push(body.subarray(start, end))
    start = end + 1
  }
  return lines
}

export async function importLines(
  cluster: ImportTarget,
  name: string,
  lines: readonly Buffer[],
): Promise<ImportReport> {
  const rules = rulesOf(cluster, name)
  const buckets = { decoded: open(cluster, name, 'auto'), raw: open(cluster, name, 'bytes') }
  const counts = { written: 0, replaced: 0, expired: 0, reduced: 0 }
  const faults: { at: number; reason: string }[] = []
  /** The most recent write of each key, which the next line with that key has to wait for. */
  const writes = new Map<string, Promise<unknown>>()
  const write = async (at: number, line: Buffer) => {
    try {
      const entry = entryOf(line, rules)
      const live = liveVersions(entry, wall())
      const kept = rules.conflicts === 'last-write-wins' ? live.slice(-1) : live
      if (kept.length === 0) {
        counts.expired++
        return
      }
      const id = entry.key.toString('latin1')
      const done = (writes.get(id) ?? Promise.resolve()).then(() => replace(buckets, entry.key, kept))
      writes.set(
        id,
        done.catch(() => {}),
      )
      if (await done) counts.replaced++
      counts.written++
      if (kept.length < live.length) counts.reduced++
    } catch (error) {
      if (!concernsLine(error)) throw error
      faults.push({ at, reason: error.message })
    }
  }
  for (let at = 0; at < lines.length; at += concurrentLines) {
    await Promise.all(lines.slice(at, at + concurrentLines).map((line, index) => write(at + index, line)))
    writes.clear()
  }
  return { ...counts, faults: faults.sort((a, b) => a.at - b.at) }
}

/** True for an error that concerns a single line. Any other error would also hit the following lines. */
export function concernsLine(error: unknown): error is RingspunError {
  const { code = '' } = error as Partial<RingspunError>
  return /^(import|key|value|expiry|number|option)-/.test(code) || code === 'too-many-siblings'
}

/** Resolves with whether the key had a value. Reading through `raw` avoids decoding the old value. */
async function replace(
  { decoded, raw }: Readonly<Record<'decoded' | 'raw', ClusterBucket<unknown>>>,
  key: Buffer,
  versions: readonly ImportVersion[],
): Promise<boolean> {
  let existed: boolean | undefined
  await writeWithRetries(async () => {
    const { context, count } = await raw
      .get(key)
      .then((old) => ({ context: raw.properties.exact ? undefined : old.context, count: old.values.length }))
    // A retry may find the value of its own first attempt.
    existed ??= count > 0
    // Puts with the same context become siblings. They run in order, so that the last one is the newest.
    for (const version of versions) {
      const expiry = expiryOf(version)
      if ('operation' in version) await decoded.types.operate(key, version.operation, expiry)
      else {
        const { bytes: value, encoding } = version.encoded
        await decoded.put(key, decodeValue({ value, encoding }, 'auto'), { context, ...expiry })
      }
    }
  })
  return existed === true
}

/** A value without an expiry never expires, even in a bucket with a default `ttl`. */
function expiryOf({ expiresAt }: ImportVersion): { readonly expiresAt: number } | { readonly ttl: number } {
  return expiresAt === 0 ? { ttl: Number.POSITIVE_INFINITY } : { expiresAt }
}
