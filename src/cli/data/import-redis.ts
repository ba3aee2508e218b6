// Reads the strings, hashes and sets of a running Redis, Valkey or Redis Cluster as export lines, with their
// expiry. It sends only read commands.
//
// Invariants: a key that exists for the whole import yields an entry or a fault, or is counted in `leftOut`.
// A key that cannot be imported does not affect other keys. A value is measured before it is fetched.

import { RingspunError, withRemedy } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { expiresMax } from '../../client/bucket/change.js'
import { type BucketRules, itemBytesMin } from '../../import-export/entries.js'
import { pairsJson, textJson } from '../../import-export/format-entry.js'
import type { Json } from '../../import-export/json-values.js'
import type { ImportSource, SourceLine } from '../../import-export/source.js'
import { nameOf, parseRedisUrl, type RedisAddress } from '../../redis-client/address.js'
import { Pipe } from '../../redis-client/pipe.js'
import { ReplyError } from '../../redis-client/reply-reader.js'
import { plural } from '../terminal/table.js'
import { isMigrating, sendIfAllowed, type Topology, topologyOf } from './redis-primaries.js'

/** The approximate number of keys that one SCAN returns. */
const pageKeys = 100
/** The approximate size of the values that are fetched together. */
const fetchBytesMax = 4 * 1024 * 1024
/** Redis can stall for several seconds while it saves its data. */
const replyTimeoutMs = 60_000
/** Redis needs less than this many times the memory that ringspun needs for a hash or set. */
const memoryRatioMax = 16

/** For each supported Redis type, the commands that measure and fetch a value. */
const commands = {
  string: { measure: 'STRLEN', fetch: 'GET', type: 'bytes' },
  hash: { measure: 'HLEN', fetch: 'HGETALL', type: 'hash' },
  set: { measure: 'SCARD', fetch: 'SMEMBERS', type: 'set' },
} as const

/** A key whose value may fit into the bucket. */
interface SizedKey {
  readonly key: Buffer
  readonly type: keyof typeof commands
  readonly expiresAt: string | undefined
  /** An estimate of the size. */
  readonly bytes: number
}

type Fault = Extract<SourceLine, { readonly fault: string }>

/** The general remedy names --dir, --host and --port, which select the target and not the source. */
function withSourceRemedy(error: RingspunError): RingspunError {
  if (error.code !== 'server-unreachable') return error
  if (/\b(?:NOAUTH|WRONGPASS|AUTH)\b/.test(error.message))
    return withRemedy(
      error,
      'check the user and password in the URL of the source, as in redis://USER:PASSWORD@HOST',
    )
  if (/\bNOPERM\b/.test(error.message))
    return withRemedy(error, 'grant the Redis user +@read, +select, +cluster|slots and +cluster|nodes')
  return withRemedy(error, 'check the host, port and database in the URL of the source; TLS needs rediss://')
}

export class RedisSource implements ImportSource {
  readonly isRereadable = false
  /** SCAN may return a key more than once. */
  readonly reportsDuplicates = false
  readonly notes: string[] = []
  private readonly address: RedisAddress
  /** The keys that ringspun has no equivalent for, by their type. */
  private readonly unsupported = new Map<string, { count: number; readonly example: string }>()
  private readonly gaps: string[] = []
  private mayHaveFieldExpiry = true

  constructor(url: string) {
    this.address = parseRedisUrl(url)
  }

  get leftOut(): readonly string[] {
    const types = [...this.unsupported].map(
      ([type, { count, example }]) => `${plural(count, 'key')} of type ${type}, for instance ${example}`,
    )
    return [...types, ...this.gaps]
  }

  async *lines(rules: BucketRules): AsyncGenerator<SourceLine> {
    let current = this.address
    // HGETALL replies with two items per field.
    const itemsMax = Math.max(limits.replyItemsMaxDefault, (2 * rules.valueBytesMax) / itemBytesMin)
    const pipes: Pipe[] = []
    try {
      const seed = await Pipe.open(current, replyTimeoutMs, itemsMax)
      pipes.push(seed)
      const topology = await topologyOf(seed, current)
      if (topology === undefined) {
        await this.noteOtherDatabases(seed)
        return yield* this.scan(seed, rules)
      }
      // An unreachable primary fails the import before anything is written.
      for (const primary of topology.primaries) pipes.push(await Pipe.open(primary, replyTimeoutMs, itemsMax))
      for (const [at, primary] of topology.primaries.entries()) {
        current = primary
        yield* this.scan(pipes[at + 1] as Pipe, rules)
      }
      await this.noteCluster(topology, pipes)
    } catch (error) {
      if (error instanceof RingspunError) throw withSourceRemedy(error)
      const how = error instanceof ReplyError ? 'replied' : 'could not be read'
      const reason = `${nameOf(current)} ${how}: ${(error as Error).message}`
      throw withSourceRemedy(new RingspunError('server-unreachable', reason, {}, error))
    } finally {
      for (const pipe of pipes) pipe.close()
    }
  }

  private async noteOtherDatabases(pipe: Pipe): Promise<void> {
    const info = await sendIfAllowed(pipe, ['INFO', 'keyspace'])
    if (info === undefined) this.notes.push('Other databases were not checked, because INFO is not available')
    for (const [, database, keys] of String(info).matchAll(/^db(\d+):keys=(\d+)/gm)) {
      if (Number(database) === this.address.database) continue
      this.gaps.push(`${plural(Number(keys), 'key')} in database ${database}: add /${database} to the URL`)
    }
  }

  /** A key that moves to a primary that was already scanned is missed, so any movement is reported. */
  private async noteCluster(before: Topology, pipes: readonly Pipe[]): Promise<void> {
    const { primaries, unassignedSlots, owners } = before
    this.notes.push(`Read a Redis Cluster from its primaries: ${primaries.map(nameOf).join(', ')}`)
    if (unassignedSlots > 0)
      this.gaps.push(
        `any keys in ${plural(unassignedSlots, 'hash slot')} that no primary of the cluster serves`,
      )
    const migrations = await Promise.all(pipes.map(isMigrating))
    const after = await topologyOf(pipes[0] as Pipe, this.address)
    if (after?.owners !== owners || migrations.includes(true))
      this.gaps.push(
        'any keys that moved while the cluster was resharding: repeat the import when it is stable',
      )
  }

  private async *scan(pipe: Pipe, rules: BucketRules): AsyncGenerator<SourceLine> {
    let cursor = '0'
    do {
      const [next, keys] = (await pipe.send(['SCAN', cursor, 'COUNT', String(pageKeys)])) as [
        Buffer,
        Buffer[],
      ]
      const page = await Promise.all(keys.map((key) => orFault(key, this.measure(pipe, key, rules))))
      yield* page.filter((each) => each !== undefined && 'fault' in each)
      for (const group of groupsOf(page.filter((each) => each !== undefined && 'bytes' in each))) {
        const lines = await Promise.all(group.map((each) => orFault(each.key, this.fetch(pipe, each, rules))))
        yield* lines.filter((line) => line !== undefined)
      }
      cursor = String(next)
    } while (cursor !== '0')
  }

  /** Resolves with undefined for a key that no longer exists, or whose type is not supported. */
  private async measure(pipe: Pipe, key: Buffer, rules: BucketRules): Promise<SizedKey | Fault | undefined> {
    const replies = await Promise.all([pipe.send(['TYPE', key]), pipe.send(['PTTL', key])])
    const [name, ttl] = replies as [string, number]
    if (name === 'none' || ttl === -2) return undefined
    if (!Object.hasOwn(commands, name)) return this.leaveOut(name, key)
    const type = name as SizedKey['type']
    const expires = ttl < 0 ? undefined : Date.now() + ttl
    if (expires !== undefined && expires > expiresMax)
      return { place: placeOf(key), fault: 'the key expires after the year 9999' }
    const length = Number((await sendIfAllowed(pipe, [commands[type].measure, key])) ?? 0)
    let bytes = type === 'string' ? length : length * itemBytesMin
    if (bytes > rules.valueBytesMax) return tooLarge(key, bytes, rules)
    if (type !== 'string') {
      bytes = Number((await sendIfAllowed(pipe, ['MEMORY', 'USAGE', key, 'SAMPLES', '0'])) ?? bytes)
      const least = Math.floor((bytes - key.length - 1024) / memoryRatioMax)
      if (least > rules.valueBytesMax) return tooLarge(key, least, rules)
    }
    return {
      key,
      type,
      bytes,
      expiresAt: expires === undefined ? undefined : new Date(expires).toISOString(),
    }
  }

  private async fetch(
    pipe: Pipe,
    { key, type, expiresAt }: SizedKey,
    rules: BucketRules,
  ): Promise<SourceLine | undefined> {
    const reply = (await pipe.send([commands[type].fetch, key])) as Buffer | Buffer[] | null
    const parts = reply === null ? [] : [reply].flat()
    if (parts.length === 0) return undefined
    // The value may have grown since it was measured, or the user may not be allowed to measure it.
    const bytes = parts.reduce((sum, part) => sum + part.length, 0)
    if (bytes > rules.valueBytesMax) return tooLarge(key, bytes, rules)
    if (type === 'hash' && (await this.hasExpiringFields(pipe, key, parts)))
      return this.leaveOut('hash with expiring fields', key)
    const entry = { key: textJson(key), value: jsonOf(type, parts), type: commands[type].type, expiresAt }
    return { place: placeOf(key), entry: Buffer.from(JSON.stringify(entry)) }
  }

  /** Since version 7.4, Redis can expire single fields. In ringspun, a hash expires as a whole. */
  private async hasExpiringFields(pipe: Pipe, key: Buffer, parts: readonly Buffer[]): Promise<boolean> {
    if (!this.mayHaveFieldExpiry) return false
    const names = parts.filter((_, at) => at % 2 === 0)
    const times = await sendIfAllowed(pipe, ['HPTTL', key, 'FIELDS', String(names.length), ...names])
    if (times === undefined) this.mayHaveFieldExpiry = false
    return Array.isArray(times) && times.some((time) => time >= 0)
  }

  private leaveOut(type: string, key: Buffer): undefined {
    const known = this.unsupported.get(type) ?? { count: 0, example: JSON.stringify(String(key)) }
    known.count++
    this.unsupported.set(type, known)
  }
}

const placeOf = (key: Buffer): string => `key ${JSON.stringify(key.toString('utf8', 0, 200))}`

function tooLarge(key: Buffer, bytes: number, { valueBytesMax }: BucketRules): Fault {
  const fault = `the value is too large: it needs at least ${bytes} bytes, and the limit is ${valueBytesMax}`
  return { place: placeOf(key), fault }
}

const moved = 'the key moved to another node of the cluster: repeat the import'
/** Error replies that concern only one key, by their code. */
const keyErrors = new Map([
  ['NOPERM', 'this user is not allowed to read the key'],
  ['WRONGTYPE', 'the key changed its type while it was read: repeat the import'],
  ['TOOLARGE', 'the value is too large: it has too many fields or members'],
  ['MOVED', moved],
  ['ASK', moved],
])

async function orFault<T>(key: Buffer, reading: Promise<T>): Promise<T | Fault> {
  try {
    return await reading
  } catch (error) {
    const fault = error instanceof ReplyError ? keyErrors.get(error.code) : undefined
    if (fault === undefined) throw error
    return { place: placeOf(key), fault }
  }
}

function* groupsOf(keys: readonly SizedKey[]): Generator<SizedKey[]> {
  const group: SizedKey[] = []
  let bytes = 0
  for (const key of keys) {
    group.push(key)
    bytes += key.bytes
    if (bytes < fetchBytesMax) continue
    yield group.splice(0)
    bytes = 0
  }
  yield group
}

function jsonOf(type: SizedKey['type'], parts: readonly Buffer[]): Json {
  const texts = parts.map(textJson)
  if (type !== 'hash') return type === 'set' ? texts : (texts[0] as Json)
  const pairAt = (_: unknown, at: number) => texts.slice(2 * at, 2 * at + 2) as [Json, Json]
  return pairsJson(Array.from({ length: texts.length / 2 }, pairAt))
}
