// The clients of the ring change simulation, and their record of what each key must hold. No value is ever
// overwritten, because that would hide its loss: a key gets one value, or more siblings, and may finally be
// deleted.
//
// Invariant: requests use strict, overlapping quorums, so every successful read must find all earlier writes.

import { type Random, randomBelow } from '../../../dist/base/random.js'
import type { Partition } from '../../../dist/base/units.js'
import { isCacheBucket } from '../../../dist/client/arguments/keys.js'
import { preferenceList } from '../../../dist/core/ring/preference.js'
import { hashOf, partitionOf } from '../../../dist/core/ring/ring.js'
import type { StoredObject } from '../../../dist/core/versions/object.js'
import { contextOf } from '../../../dist/core/versions/read.js'
import type { Fail } from '../../../dist/lab/sim/check-name.js'
import { keyInBucket, type SimWrite, textsOf } from '../../../dist/lab/sim/client.js'
import { storedAt } from '../../../dist/lab/sim/replicas.js'
import type { SimCatalog } from './catalog.js'

const siblingsMax = 20

interface KeyRecord {
  readonly bucket: string
  readonly key: string
  /** The values whose put was acknowledged, and that no delete has tried to remove. */
  readonly present: Set<string>
  /** The values whose delete was acknowledged. */
  readonly deleted: Set<string>
  puts: number
  isClosed: boolean
  /** Whether a write went to memory only, so that a power failure leaves the key's state unknown. */
  isVolatile: boolean
}

export class WriteOnce {
  readonly outcomes = { ok: 0, failed: 0, reads: 0, failedReads: 0 }
  private readonly records: KeyRecord[] = []

  constructor(
    private readonly catalog: SimCatalog,
    private readonly random: Random,
    private readonly fail: Fail,
  ) {}

  /** Starts one random operation. */
  act(): void {
    const { random, records } = this
    const draw = random()
    const choices = draw < 0.45 ? records.filter((each) => this.acceptsSibling(each)) : records
    const known = choices[randomBelow(random, choices.length)]
    if (known === undefined || draw < 0.2) this.add(this.newRecord())
    else if (draw < 0.45) this.add(known)
    else this.read(known, (object) => draw > 0.9 && this.delete(known, object))
  }

  /** Adds a sibling to the oldest key of the partition that has room for one. */
  addSibling(partition: Partition): void {
    const record = this.records.find(
      (each) => this.acceptsSibling(each) && this.locate(each).partition === partition,
    )
    if (record !== undefined) this.add(record)
  }

  powerFailed(): void {
    for (const { isVolatile, present, deleted } of this.records) {
      if (isVolatile) for (const values of [present, deleted]) values.clear()
    }
  }

  /** Makes the primaries evict the tombstones of deleted cache entries, as a busy cache does. */
  evictTombstones(): void {
    for (const record of this.records) {
      if (!isCacheBucket(record.bucket) || record.deleted.size === 0) continue
      const { key, hash, replicas } = this.locate(record)
      for (const node of replicas) this.catalog.world.nodes.get(node)?.storage?.memory.remove(key, hash)
    }
  }

  readAll(): void {
    for (const record of this.records) this.read(record, () => {})
  }

  /** Describes a key that is not on exactly its first n nodes. A dead key may be missing from any of them. */
  misplacedKey(): string | undefined {
    const { world } = this.catalog
    for (const record of this.records) {
      const { key, hash, replicas } = this.locate(record)
      const holders = [...world.nodes.keys()].filter((node) => storedAt(world, node, key, hash))
      const hasAll = record.present.size === 0 || holders.length === replicas.length
      if (hasAll && holders.every((node) => replicas.includes(node))) continue
      return `${record.bucket} ${record.key} is on the nodes [${holders}], and belongs on [${replicas}]`
    }
    return undefined
  }

  private locate(record: KeyRecord) {
    const { world, buckets } = this.catalog
    const key = keyInBucket(record.bucket, record.key)
    const hash = hashOf(world.ring, key)
    const partition = partitionOf(world.ring, hash)
    const list = preferenceList(world.ring, partition)
    return { key, hash, partition, replicas: list.slice(0, buckets.get(record.bucket).n) }
  }

  private newRecord(): KeyRecord {
    const names = this.catalog.buckets.names()
    const record: KeyRecord = {
      bucket: names[randomBelow(this.random, names.length)] as string,
      key: `k${this.records.length}`,
      present: new Set(),
      deleted: new Set(),
      puts: 0,
      isClosed: false,
      isVolatile: false,
    }
    this.records.push(record)
    return record
  }

  private acceptsSibling({ bucket, puts, isClosed }: KeyRecord): boolean {
    return !isClosed && puts < siblingsMax && this.catalog.buckets.get(bucket).conflicts === 'siblings'
  }

  private add(record: KeyRecord): void {
    const value = `v${++record.puts}`
    this.write(record, value, {}, () => record.isClosed || record.present.add(value))
  }

  /** Deletes the acknowledged values that a read has found. */
  private delete(record: KeyRecord, object: StoredObject | undefined): void {
    const values = textsOf(object)
    if (record.isClosed || object === undefined || !values.every((each) => record.present.has(each))) return
    record.isClosed = true
    for (const value of values) record.present.delete(value)
    this.write(record, '', { change: 'delete', context: contextOf(object) }, () => {
      for (const value of values) record.deleted.add(value)
    })
  }

  private write(record: KeyRecord, value: string, change: SimWrite, acknowledged: () => void): void {
    const { bucket, key } = record
    const { n, w, dw, conflicts, durability: level, exact = false } = this.catalog.buckets.get(bucket)
    record.isVolatile ||= level === 'memory'
    const options = { bucket, n, w, dw, pw: w, conflicts, level, exact, ...change }
    this.catalog.world.client.put(key, value, options).onResponse = ({ type }) => {
      this.outcomes[type === 'put-answered' ? 'ok' : 'failed']++
      if (type === 'put-answered') acknowledged()
    }
  }

  private read(record: KeyRecord, then: (object: StoredObject | undefined) => void): void {
    const { bucket, key } = record
    const { n, r, w, conflicts, exact } = this.catalog.buckets.get(bucket)
    const [present, deleted] = [[...record.present], [...record.deleted]]
    const options = { bucket, n, r, pr: r, conflicts, ...(exact && { w }) }
    this.catalog.world.client.get(key, options).onResponse = (response) => {
      this.outcomes[response.type === 'get-answered' ? 'reads' : 'failedReads']++
      if (response.type !== 'get-answered') return
      const found = textsOf(response.object)
      const lost = present.find((value) => record.present.has(value) && !found.includes(value))
      const back = deleted.find((value) => found.includes(value))
      if (lost) this.fail('a read missed what it must see', `${bucket} ${key}: ${lost}, with n = ${n}`)
      if (back) this.fail('a value that was replaced is back', `${bucket} ${key}: ${back}, with n = ${n}`)
      then(response.object)
    }
  }
}
