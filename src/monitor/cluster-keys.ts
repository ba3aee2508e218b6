// The keys and values of a cluster as text, for the dashboard: one page of keys or one value at a time.
//
// Invariant: it only reads. It opens no bucket that is neither in use nor stored, because the first use of
// a bucket fixes its properties. It sorts a listing instead of calling `range`, which would make the nodes
// maintain an ordered list of the bucket from then on.

import { isUtf8 } from 'node:buffer'
import { setTimeout as pause } from 'node:timers/promises'
import { inspect } from 'node:util'
import { isBytes } from '../base/bytes.js'
import { RingspunError } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import type { AttachedCluster } from '../client/api/api.js'
import { isBucketName, isDatabaseBucket } from '../client/arguments/keys.js'
import type { ClusterBucket } from '../client/bucket/bucket.js'
import type { ClusterBase } from '../client/cluster/cluster-base.js'
import { storedBuckets } from '../client/operator/backup.js'
import { idOf, isLongId, labelOf, prefixOf, textOfBytes } from './key-labels.js'
import type { KeyBrowser, KeyPage, StoredValue } from './source.js'

const keysMax = 100
/** Each page lists the matching keys again, up to these limits. */
const sortedKeysMaxDefault = 100_000
const sortedBytesMax = 64 * 1024 * 1024
const textCharactersMax = 20_000
const shownDepth = 20
/** The maximum wait for the search for stored buckets, which can be slow while nodes are down. */
const searchMsMax: Millis = 3_000

const byName = new Intl.Collator('en', { numeric: true }).compare

export class ClusterKeys implements KeyBrowser {
  private readonly cluster: ClusterBase
  private readonly sortedKeysMax: number
  /** Buckets that have keys. The application may not have opened them since it started. */
  private stored: readonly string[] = []
  private search: Promise<void> | undefined

  constructor(cluster: AttachedCluster, sortedKeysMax = sortedKeysMaxDefault) {
    this.sortedKeysMax = sortedKeysMax
    this.cluster = cluster as ClusterBase
  }

  async buckets(): Promise<readonly string[]> {
    this.search ??= this.findStored()
    await Promise.race([this.search, pause(searchMsMax, undefined, { ref: false })])
    const names = [...new Set([...this.cluster.buckets().map(({ name }) => name), ...this.stored])]
    return [...names.filter(isBucketName).sort(byName), ...names.filter(isDatabaseBucket).sort(byName)]
  }

  private async findStored(): Promise<void> {
    this.stored = await storedBuckets(this.cluster).catch(() => this.stored)
    this.search = undefined
  }

  private bucket(name: string): ClusterBucket<unknown> {
    const exists = this.cluster.hasBucket(name) || this.stored.includes(name)
    if (exists && (isBucketName(name) || isDatabaseBucket(name)))
      return this.cluster.storedBucket(name, {}) as ClusterBucket<unknown>
    throw new RingspunError('bucket-invalid', `no bucket ${JSON.stringify(name)} is in use`, { bucket: name })
  }

  async keys(name: string, prefix: string, cursor?: string): Promise<KeyPage> {
    const bucket = this.bucket(name)
    // If a long key was deleted since the last page, the next page starts at its prefix.
    const from = cursor === undefined ? undefined : ((await keyOf(bucket, cursor)) ?? prefixOf(cursor))
    let smallest: Uint8Array[] = []
    let count = 0
    let bytes = 0
    let isPartial = false
    for await (const key of bucket.scanKeys({ prefix: prefix === '' ? undefined : prefix })) {
      isPartial = count === this.sortedKeysMax || bytes > sortedBytesMax
      if (isPartial) break
      count++
      bytes += key.length
      if (from !== undefined && Buffer.compare(key, from) <= 0) continue
      if (smallest.push(key) > 10 * keysMax) smallest = smallest.sort(Buffer.compare).slice(0, keysMax + 1)
    }
    const page = smallest.sort(Buffer.compare).slice(0, keysMax)
    const keys = page.map((key) => ({ id: idOf(key), ...labelOf(key) }))
    const next = smallest.length > keysMax ? keys.at(-1)?.id : undefined
    return { keys, cursor: next, ...(isPartial && { sampleSize: count }) }
  }

  async value(name: string, id: string): Promise<StoredValue> {
    const bucket = this.bucket(name)
    const key = await keyOf(bucket, id)
    if (key === undefined) return { siblings: [], expiresAt: 0 }
    const { values, expiresAt } = await bucket.get(key)
    const siblings = values.map((value) => {
      const text = textOf(value)
      return {
        text: text.slice(0, textCharactersMax),
        isCut: text.length > textCharactersMax,
        type: typeOf(value),
      }
    })
    return { siblings, expiresAt, ...(labelOf(key).isCut && { key: textOfBytes(key) }) }
  }
}

/** Returns undefined when the id names a long key that does not exist. */
async function keyOf(bucket: ClusterBucket<unknown>, id: string): Promise<Buffer | undefined> {
  const prefix = prefixOf(id)
  if (!isLongId(id)) return prefix
  for await (const key of bucket.scanKeys({ prefix })) {
    if (idOf(key) === id) return Buffer.from(key)
  }
  return undefined
}

function typeOf(value: unknown): string {
  if (typeof value === 'string') return `string of length ${value.length}`
  if (isBytes(value))
    return `byte array of length ${value.length}, shown as ${isUtf8(value) ? 'UTF-8' : 'hexadecimal'}`
  if (value instanceof Date) return 'date'
  return value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value
}

function textOf(value: unknown): string {
  if (typeof value === 'string') return value
  if (isBytes(value)) return textOfBytes(value, textCharactersMax)
  return inspect(withReadableBytes(value, shownDepth), {
    depth: shownDepth,
    maxArrayLength: 1_000,
    maxStringLength: textCharactersMax,
    breakLength: 100,
  })
}

/** Replaces the byte arrays in a value, such as the fields of a Redis hash, by their text. */
function withReadableBytes(value: unknown, depth: number): unknown {
  if (isBytes(value)) {
    const text = textOfBytes(value, textCharactersMax)
    return { [inspect.custom]: () => `<bytes ${isUtf8(value) ? JSON.stringify(text) : text}>` }
  }
  if (typeof value !== 'object' || value === null || depth < 0) return value
  const convert = (inner: unknown) => withReadableBytes(inner, depth - 1)
  if (Array.isArray(value)) return value.map(convert)
  if (value instanceof Set) return new Set([...value].map(convert))
  if (value instanceof Map) return new Map([...value].map(([key, inner]) => [convert(key), convert(inner)]))
  if (![Object.prototype, null].includes(Object.getPrototypeOf(value))) return value
  return Object.fromEntries(Object.entries(value).map(([key, inner]) => [key, convert(inner)]))
}
