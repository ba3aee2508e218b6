// The contents of damage.json: the repairs that are in progress, and the ranges in which data may be lost.
// docs/internals/repair.md has the rules, and runtime/repair/ledger.ts applies them.

import { Malformed } from '../base/bytes.js'
import type { NodeId } from '../base/units.js'
import type { Timestamp } from '../core/versions/object.js'
import type { RowRanges } from './row-ranges.js'

export const damageFile = 'damage.json'

/** A store that was set aside. */
export interface RepairSource {
  /** Its folder in the node's directory. */
  readonly name: string
  /** The rows that may be out of date in it. Once a new store has taken over, these are all rows. */
  readonly gaps: RowRanges
}

const stages = ['copying', 'merging', 'syncing'] as const

export interface Repair {
  readonly node: NodeId
  /** The rows for which the node cannot vouch. */
  readonly gaps: RowRanges
  /** Oldest first. */
  readonly sources: readonly RepairSource[]
  /**
   * - `copying`: the node has yet to fill a new store from the sources.
   * - `merging`: it must read the sources again, because objects that it left behind are needed after all.
   * - `syncing`: it is fetching the rest from its peers.
   */
  readonly stage: (typeof stages)[number]
  /** The smallest replica count of the objects that were left behind, or 0 if there are none. */
  readonly discardedCopies: number
}

/** Object rows for which no replica can vouch. */
export interface Loss {
  /** The key prefixes of the affected buckets. The empty prefix stands for all buckets except caches. */
  readonly prefixes: readonly string[]
  readonly ranges: RowRanges
}

export interface DamageRecord {
  /** The highest values in the meta rows of the corrupt stores (meta.ts), which the new stores inherit. */
  readonly purgedUntil: Timestamp
  readonly stampFloor: Timestamp
  readonly repairs: readonly Repair[]
  readonly losses: readonly Loss[]
}

export const noDamage: DamageRecord = { purgedUntil: 0, stampFloor: 0, repairs: [], losses: [] }

/** `json` is undefined if the file is missing. Throws `Malformed` if it is not a record. */
export function parseDamageRecord(json: unknown): DamageRecord {
  if (json === undefined) return noDamage
  const { purgedUntil, stampFloor, repairs, losses } = Object(json) as DamageRecord
  const isValid =
    [purgedUntil, stampFloor].every(Number.isFinite) &&
    isListOf(repairs, isRepair) &&
    isListOf(losses, isLoss)
  if (!isValid) throw new Malformed('it is not a record of repairs and losses')
  return { purgedUntil, stampFloor, repairs, losses }
}

function isListOf<T>(list: readonly T[], isItem: (item: T) => boolean): boolean {
  return Array.isArray(list) && list.every((item) => item !== null && isItem(item))
}

function isRepair({ node, gaps, sources, stage, discardedCopies }: Repair): boolean {
  return (
    [node, discardedCopies].every(Number.isInteger) &&
    stages.includes(stage) &&
    areRanges(gaps) &&
    isListOf(sources, (source) => /^objects\.damaged-\d+$/.test(source.name) && areRanges(source.gaps))
  )
}

function isLoss({ prefixes, ranges }: Loss): boolean {
  return isListOf(prefixes, (prefix) => typeof prefix === 'string') && areRanges(ranges)
}

function areRanges(ranges: RowRanges): boolean {
  return isListOf(ranges, ({ from, to }) => typeof from === 'string' && typeof to === 'string')
}
