// The oracle of the damage simulation. It knows the last acknowledged value of each key, and looks into all
// stores to see which copies survived. From that it judges the responses to gets and listings.

import type { NodeId, Partition } from '../../../dist/base/units.js'
import type { ClientMessage } from '../../../dist/core/protocol/envelope.js'
import { preferenceList } from '../../../dist/core/ring/preference.js'
import { hashOf, partitionOf } from '../../../dist/core/ring/ring.js'
import { decodeObject } from '../../../dist/core/versions/object-codec.js'
import type { Violation } from '../../../dist/lab/sim/checks.js'
import { internalKey, keyOf, textsOf } from '../../../dist/lab/sim/client.js'
import { readableRows } from '../../../dist/lab/sim/damage/repairs.js'
import type { World } from '../../../dist/lab/sim/world.js'
import { LostKeys } from '../../../dist/runtime/repair/lost-keys.js'
import { objectKeyOf } from '../../../dist/runtime/repair/survey.js'
import type { AgedData } from './aged-data.js'

type DamageCheck =
  | 'a loss is silent'
  | 'an intact copy was not recovered'
  | 'a deleted key is back'
  | 'a loss is stated although a replica is intact'
  | 'the repair does not finish'

export class Survivors {
  readonly violations: Violation<DamageCheck>[] = []
  readonly damagedNodes = new Set<NodeId>()
  /** The values that have an intact copy. Every value is written only once. */
  private values = new Set<string>()

  constructor(
    private readonly world: World,
    private readonly data: AgedData,
  ) {}

  /** Call this after each damage. */
  takeStock(): void {
    const { ring, nodes, repairs } = this.world
    const rows = [
      ...[...nodes.values()].flatMap(({ disk }) => readableRows(disk, ring)),
      ...[...repairs.setAside.values()].flat(),
    ]
    this.values = new Set(
      rows.flatMap(({ row, value }) => textsOf(decodeObject(value, hashOf(ring, objectKeyOf(row))))),
    )
  }

  report(check: DamageCheck, text: string): void {
    this.violations.push({ check, at: this.world.now(), text })
  }

  private partitionOf(key: string): Partition {
    return partitionOf(this.world.ring, hashOf(this.world.ring, internalKey(key)))
  }

  /** A write that only some replicas have received is guaranteed as long as one of its copies survives. */
  private mustNotBeAbsent(key: string): boolean {
    const value = this.data.expected.get(key)
    return value !== undefined && (this.values.has(value) || !this.data.underReplicated.has(key))
  }

  /** Judges a get during the repair, which may fail. */
  checkEarlyGet(key: string, response: ClientMessage | undefined): void {
    const isAbsent = response?.type === 'get-answered' && response.object === undefined
    if (isAbsent && this.mustNotBeAbsent(key)) this.report('a loss is silent', `${key} reads as absent`)
  }

  /** Judges a get after the repair. */
  checkGet(key: string, response: ClientMessage | undefined): void {
    this.checkEarlyGet(key, response)
    const { ring, replicaCount, repairs } = this.world
    const partition = this.partitionOf(key)
    const isStated = new LostKeys(repairs.ledger.record.losses, ring.partitions).has(
      partition,
      internalKey(key),
    )
    const replicas = preferenceList(ring, partition).slice(0, replicaCount)
    if (isStated && !replicas.every((node) => this.damagedNodes.has(node)))
      this.report('a loss is stated although a replica is intact', key)
    const expected = this.data.expected.get(key)
    const found = response?.type === 'get-answered' ? textsOf(response.object) : []
    const text = `${key} should be ${expected ?? 'absent'}, and is ${codeOf(response) ?? `[${found}]`}`
    if (expected !== undefined && this.values.has(expected) && !found.includes(expected))
      this.report('an intact copy was not recovered', text)
    else if (response?.type !== 'get-answered') {
      if (!isStated || codeOf(response) !== 'data-lost') this.report('the repair does not finish', text)
    } else if (!isStated && expected === undefined && found.length > 0)
      this.report('a deleted key is back', text)
    else if (!isStated && this.mustNotBeAbsent(key) && found.join() !== expected)
      this.report('a loss is silent', text)
  }

  /** Judges the first page of a partition's listing. */
  checkListing(partition: Partition, response: ClientMessage | undefined): void {
    if (response?.type !== 'scan-answered') return
    const listed = new Set(response.rows.map(({ key }) => keyOf(key)))
    for (const key of this.data.expected.keys()) {
      const isInPage = response.next === undefined || internalKey(key) <= response.next
      if (isInPage && this.partitionOf(key) === partition && this.mustNotBeAbsent(key) && !listed.has(key))
        this.report('a loss is silent', `${key} is missing from a listing`)
    }
  }
}

function codeOf(response: ClientMessage | undefined): string | undefined {
  return response !== undefined && 'code' in response ? response.code : undefined
}
