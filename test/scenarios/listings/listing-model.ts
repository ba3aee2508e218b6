// Compares the listings of a real cluster with a `Map`, during concurrent writes and faults. The seed fixes
// the calls, but not their timing.
//
// Invariant: a key is exempt from a comparison only if it was written or expired during that listing, or if
// one of its writes has failed. No key may ever be listed twice.

import { deepEqual, equal, ok } from 'node:assert/strict'
import { isTemporary } from '../../../dist/base/errors.js'
import { type Random, randomBelow } from '../../../dist/base/random.js'
import type { Bucket } from '../../../dist/index.js'
import { all } from '../../runtime/threads/cluster-helpers.js'

const alphabet = ['\0', 'a', '\x80', '\xff']
const patient = { timeout: 60_000 }
/** A listing may miss a write that only fallback nodes have, so the writes wait for two primaries. */
const strict = { ...patient, pw: 2 }
/** A listing with a cursor always scans. This one starts at the first partition, and at the present time. */
export const scanCursor = '0.999999999999999.'

const bytesOf = (key: string) => Buffer.from(key, 'latin1')
const textOf = (key: Uint8Array) => Buffer.from(key).toString('latin1')

interface Version {
  readonly value: number
  readonly ends: number
}

type Listed = readonly { readonly key: Uint8Array; readonly values?: readonly number[] }[] | number

export class ListingModel {
  private readonly versions = new Map<string, readonly Version[]>()
  private readonly unknown = new Set<string>()
  private writes = 0

  constructor(
    private readonly bucket: Bucket<number>,
    private readonly random: Random,
  ) {}

  private word(length: number): string {
    return Array.from({ length }, () => alphabet[randomBelow(this.random, alphabet.length)]).join('')
  }

  private someKeys(count: number): Set<string> {
    return new Set(
      Array.from({ length: count }, () => this.word(Math.min(4, 1 + randomBelow(this.random, 12)))),
    )
  }

  async write(keys = this.someKeys(150)): Promise<void> {
    const failed = (key: string, error: unknown) => {
      if (!isTemporary(error)) throw error
      this.unknown.add(key)
    }
    await Promise.all([...keys].map((key) => this.writeKey(key).catch((error) => failed(key, error))))
  }

  private async writeKey(key: string): Promise<void> {
    const { bucket, random, versions } = this
    if (random() < 0.2) {
      await bucket.delete(bytesOf(key), strict)
      return void versions.delete(key)
    }
    const value = ++this.writes
    const expiresAt = random() < 0.2 ? Date.now() + 50 + randomBelow(random, 500) : undefined
    await bucket.put(bytesOf(key), value, { ...strict, expiresAt })
    const kept = bucket.properties.conflicts === 'siblings' ? (versions.get(key) ?? []) : []
    versions.set(key, [...kept, { value, ends: expiresAt ?? Number.POSITIVE_INFINITY }])
  }

  /** Clears the keys with a random prefix of this length. */
  async clear(length: number): Promise<void> {
    const prefix = this.word(length)
    const keys = [...this.versions.keys()].filter((key) => key.startsWith(prefix))
    await this.bucket.clear({ ...patient, prefix: bytesOf(prefix) }).catch((error) => {
      if (!isTemporary(error)) throw error
      for (const key of keys) this.unknown.add(key)
    })
    for (const key of keys) this.versions.delete(key)
  }

  /** Lists a random prefix in every way, while other calls write. */
  async compare(): Promise<void> {
    const { bucket, random } = this
    const prefix = this.word(randomBelow(random, 4))
    const options = { ...patient, prefix: bytesOf(prefix), limit: random() < 0.5 ? 7 : 512 }
    const calls: Record<string, () => Promise<Listed>> = {
      entries: () => all(bucket.entries(options)),
      keys: async () => (await all(bucket.keys(options))).map((key) => ({ key })),
      count: () => bucket.count({ ...patient, prefix: options.prefix }),
      scan: () => this.scanAll(options),
      'entries without the list': () => all(bucket.entries({ ...options, cursor: scanCursor })),
    }
    const written = this.someKeys(6)
    const start = Date.now()
    const listings = Promise.allSettled(Object.values(calls).map((call) => call()))
    await this.write(written)
    for (const [at, result] of (await listings).entries()) {
      const what = `${Object.keys(calls)[at]} of ${bucket.name}, prefix ${options.prefix.toString('hex')}`
      if (result.status === 'fulfilled') this.check(what, prefix, result.value, start, written)
      else if (!isTemporary(result.reason)) throw result.reason
    }
  }

  private async scanAll(options: object): Promise<Listed> {
    const pages = [await this.bucket.scan(options)]
    for (const { cursor } of pages) if (cursor) pages.push(await this.bucket.scan({ ...options, cursor }))
    return pages.flatMap(({ entries }) => entries)
  }

  private check(what: string, prefix: string, listed: Listed, start: number, written: Set<string>): void {
    const exempt = new Set([...written, ...this.unknown].filter((key) => key.startsWith(prefix)))
    const expected = new Map<string, number[]>()
    for (const [key, versions] of this.versions) {
      if (!key.startsWith(prefix) || exempt.has(key)) continue
      const live = versions.filter(({ ends }) => ends >= start)
      if (live.some(({ ends }) => ends <= Date.now())) exempt.add(key)
      else if (live.length > 0) expected.set(key, live.map(({ value }) => value).sort())
    }
    if (typeof listed === 'number') {
      const excess = listed - expected.size
      return ok(excess >= 0 && excess <= exempt.size, `wrong listing: ${what} is off by ${excess}`)
    }
    const found = new Map(listed.map(({ key, values }) => [textOf(key), values]))
    equal(found.size, listed.length, `wrong listing: ${what} repeats a key`)
    for (const key of new Set([...found.keys(), ...expected.keys()])) {
      if (exempt.has(key)) continue
      const where = `wrong listing: ${what}, key 0x${bytesOf(key).toString('hex')}`
      equal(found.has(key), expected.has(key), where)
      const values = found.get(key)
      if (values !== undefined) deepEqual([...new Set(values)].sort(), expected.get(key), where)
    }
  }
}
