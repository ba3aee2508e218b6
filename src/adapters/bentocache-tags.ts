// Keeps BentoCache's `deleteByTag` in effect. BentoCache writes the time of a deletion to a *record*, an
// ordinary entry that it compares with the creation time of each tagged value. It takes a missing record to
// mean "never deleted", although the record may have been evicted or have expired.
//
// Invariant: BentoCache never finds a record missing that may once have covered a value.
//
// - In a store that may evict, a tag gets a record along with its first value. A missing record is replaced
//   by one that covers all earlier values, so losing it costs misses. This requires BentoCache's default
//   serializer, JSON. With another one, a deletion is refused.
// - In any other store, a record never expires.

import { RingspunError, withRemedy } from '../base/errors.js'
import type { Millis } from '../base/units.js'
import { warnOnce } from './adapter-bucket.js'
import { endless } from './checked-bucket.js'
import type { Store } from './store.js'

const recordPrefix = '___bc:t:'
/** The lifetime that BentoCache gives a record. */
const recordMs: Millis = 10 * 86_400_000

/** The fields that follow the value in a new entry. An entry that is rewritten has them in another order. */
interface Tail {
  readonly tags: readonly unknown[]
  readonly createdAt: Millis
}

/** In all methods, `prefix` is that of the namespace, which has its own records. */
export class TagRecords {
  /** Whether an entry has shown that BentoCache can read a record in JSON. */
  private usesJson = false
  /** The first unfinished set that may add each record. A later call's record would cover that value. */
  private readonly adding = new Map<string, Promise<void>>()

  constructor(private readonly store: Store<string>) {}

  async get(prefix: string, key: string): Promise<string | undefined> {
    const found = await this.store.get(prefix + key)
    this.usesJson ||= isJson(found)
    if (found !== undefined || !this.usesJson || !isRecord(key)) return found
    await this.adding.get(prefix + key)
    // BentoCache stamps its entries with this clock.
    return (await this.store.mayEvict()) ? this.addRecord(prefix + key, Date.now()) : undefined
  }

  set(prefix: string, key: string, entry: string, ttl: Millis | undefined): Promise<boolean> {
    this.usesJson ||= isJson(entry)
    if (isRecord(key)) return this.setRecord(prefix + key, entry, ttl)
    const stored = this.store.set(prefix + key, entry, ttl)
    const tail = tailOf(entry)
    if (tail === undefined) return stored
    const keys = tail.tags.map((tag) => prefix + recordPrefix + tag)
    const own = keys.filter((each) => !this.adding.has(each))
    const added = this.addMissingRecords(own, tail.createdAt).finally(() => {
      for (const each of own) this.adding.delete(each)
    })
    for (const each of own) this.adding.set(each, added)
    return Promise.all([stored, ...keys.map((each) => this.adding.get(each))]).then(([isStored]) => isStored)
  }

  private async setRecord(key: string, record: string, ttl: Millis | undefined): Promise<boolean> {
    if (!(await this.store.mayEvict())) return this.store.set(key, record, endless - 1)
    if (isJson(record)) return this.store.set(key, record, ttl)
    const error = withRemedy(
      new RingspunError(
        'option-invalid',
        'deleteByTag with a custom serializer needs a store that never evicts',
      ),
      "use BentoCache's default serializer, or pass bentocacheDriver a bucket that is not memory-only",
    )
    // With a first layer, BentoCache swallows the error.
    warnOnce('bentocacheDriver', error, 'could not delete by tag', 'tags')
    throw error
  }

  /** Without these records, the first read of the new value would invalidate it. */
  private async addMissingRecords(keys: readonly string[], createdAt: Millis): Promise<void> {
    if (keys.length === 0 || !(await this.store.mayEvict())) return
    const found = await this.store.getMany(keys).catch(() => [])
    await Promise.all(keys.map((key, at) => found[at] ?? this.addRecord(key, createdAt - 1)))
  }

  /** Returns the key's record, or a deletion at `deletedAt` if there was none or the store fails. */
  private addRecord(key: string, deletedAt: Millis): Promise<string> {
    const times = { logicalExpiration: deletedAt + recordMs, tags: [], createdAt: deletedAt }
    const record = JSON.stringify({ value: deletedAt, ...times })
    return this.store.getOrAdd(key, record, recordMs).catch(() => record)
  }
}

function isRecord(key: string): boolean {
  return String(key).startsWith(recordPrefix)
}

function isJson(entry: unknown): entry is string {
  return typeof entry === 'string' && entry.startsWith('{"value":')
}

/** Reads the tags of a new entry, without parsing its value. Returns undefined if there are none. */
function tailOf(entry: unknown): Tail | undefined {
  if (!isJson(entry)) return undefined
  const at = entry.lastIndexOf('"tags":[')
  if (at < 0 || entry.startsWith('"tags":[]', at)) return undefined
  try {
    const tail: Tail = JSON.parse(`{${entry.slice(at)}`)
    return typeof tail.createdAt === 'number' ? tail : undefined
  } catch {
    // The property belongs to the value.
    return undefined
  }
}
