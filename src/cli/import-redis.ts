// Reads the keys of a running Redis as lines of entries: strings, hashes and sets, with their expiry. It changes nothing there.
//
// Invariant: a key that exists throughout is in the result, or counted among those that were left out.

import { RingspunError } from '../base/errors.js'
import { pairsJson, textJson } from '../exchange/entries.js'
import type { Json } from '../exchange/json-values.js'
import type { SourceLine } from '../exchange/read-lines.js'
import { nameOf, parseRedisUrl } from '../load/targets/redis/address.js'
import { Pipe } from '../load/targets/redis/pipe.js'
import { type Reply, ReplyError } from '../server/resp/reply-reader.js'

/** Values of about so many keys are in memory at a time. */
const pageKeys = 100
/** A Redis that saves its data may stand still for some seconds. */
const silentMsMax = 60_000

export class RedisSource {
  private readonly url: string
  /** By its kind, what has no counterpart here. */
  private readonly left = new Map<string, { count: number; readonly example: string }>()
  private otherDatabases: string[] = []
  private knowsFieldExpiry = true

  constructor(url: string) {
    this.url = url
  }

  async *lines(): AsyncGenerator<SourceLine> {
    const address = parseRedisUrl(this.url)
    const pipe = await Pipe.open(address, silentMsMax)
    const ask = (...words: readonly (string | Buffer)[]) => pipe.send(words)
    try {
      this.otherDatabases = databasesIn(String(await ask('INFO', 'keyspace')), address.database)
      let cursor = '0'
      do {
        const [next, keys] = (await ask('SCAN', cursor, 'COUNT', String(pageKeys))) as [Buffer, Buffer[]]
        for (const line of await Promise.all(keys.map((key) => this.read(key, ask))))
          if (line !== undefined) yield line
        cursor = String(next)
      } while (cursor !== '0')
    } catch (error) {
      if (error instanceof RingspunError) throw error
      const how = error instanceof ReplyError ? 'replied' : 'ended the connection'
      const reason = `${nameOf(address)} has ${how}: ${(error as Error).message}`
      throw new RingspunError('server-unreachable', reason, {}, error)
    } finally {
      pipe.close()
    }
  }

  /** Such as `12 of type list, for instance queue:1`. */
  get leftOut(): readonly string[] {
    const kinds = [...this.left].map(([kind, { count, example }]) => {
      const keys = `${count.toLocaleString('en')} ${count === 1 ? 'key' : 'keys'}`
      return `${keys} of type ${kind}, for instance ${example}`
    })
    return [...kinds, ...this.otherDatabases]
  }

  private leaveOut(kind: string, place: string): undefined {
    const known = this.left.get(kind) ?? { count: 0, example: place.slice(4) }
    known.count++
    this.left.set(kind, known)
  }

  /** Redis has them since 7.4. Here a hash expires as a whole. */
  private async hasExpiringFields(key: Buffer, ask: Ask): Promise<boolean> {
    if (!this.knowsFieldExpiry) return false
    try {
      const names = (await ask('HKEYS', key)) as Buffer[]
      if (names.length === 0) return false
      const times = (await ask('HPTTL', key, 'FIELDS', String(names.length), ...names)) as readonly number[]
      return times.some((time) => time >= 0)
    } catch (error) {
      if (!(error instanceof ReplyError)) throw error
      this.knowsFieldExpiry = !/unknown command/i.test(error.message)
      return false
    }
  }

  /** Undefined for a key that was left out, or has ended meanwhile. */
  private async read(key: Buffer, ask: Ask): Promise<SourceLine | undefined> {
    const [type, ttl] = (await Promise.all([ask('TYPE', key), ask('PTTL', key)])) as [string, number]
    const read = Object.hasOwn(readers, type) ? readers[type] : undefined
    if (type === 'none' || ttl === -2) return undefined
    const place = `key ${JSON.stringify(String(key))}`
    if (read === undefined) return this.leaveOut(type, place)
    if (type === 'hash' && (await this.hasExpiringFields(key, ask)))
      return this.leaveOut('hash, with fields that expire', place)
    const expiresAt = ttl < 0 ? undefined : new Date(Date.now() + ttl).toISOString()
    try {
      const found = await read(key, ask)
      if (found === undefined) return undefined
      return { place, entry: JSON.stringify({ key: textJson(key), ...found, expiresAt }) }
    } catch (error) {
      // Another client has put a value of another type there.
      if (error instanceof ReplyError && error.code === 'WRONGTYPE') return this.read(key, ask)
      throw error
    }
  }
}

type Ask = (...words: readonly (string | Buffer)[]) => Promise<Reply>
type Found = { readonly value: Json; readonly type: string } | undefined

/** By the type of Redis. Undefined: the key has ended meanwhile. */
const readers: Readonly<Record<string, (key: Buffer, ask: Ask) => Promise<Found>>> = {
  string: async (key, ask) => {
    const value = (await ask('GET', key)) as Buffer | null
    return value === null ? undefined : { value: textJson(value), type: 'bytes' }
  },
  hash: async (key, ask) => {
    const parts = ((await ask('HGETALL', key)) as Buffer[]).map(textJson)
    const pairs = Array.from(
      { length: parts.length / 2 },
      (_, at) => parts.slice(2 * at, 2 * at + 2) as [Json, Json],
    )
    return pairs.length === 0 ? undefined : { value: pairsJson(pairs), type: 'hash' }
  },
  set: async (key, ask) => {
    const members = (await ask('SMEMBERS', key)) as Buffer[]
    return members.length === 0 ? undefined : { value: members.map(textJson), type: 'set' }
  },
}

function databasesIn(info: string, own: number): string[] {
  return [...info.matchAll(/^db(\d+):keys=(\d+)/gm)].flatMap(([, database, keys]) => {
    return Number(database) === own
      ? []
      : `${keys} keys of database ${database}: add /${database} to the address`
  })
}
