// A causal history of all writes, kept outside the cluster. Every value is written once, with a unique id, and its writer
// records which values its context covered. From that alone follows what a read may return and what must survive, whatever the
// cluster believes about clocks and dots (Dynamo 4.4).

import type { Millis } from '../../base/units.js'
import type { Level } from '../../core/protocol/write.js'
import type { StoredObject } from '../../core/versions/object.js'
import { exactPrefix, generationOf } from './client.js'
import type { Damage } from './nemesis.js'

export type Fate = 'open' | 'ok' | 'refused' | 'unknown'

export interface SimWritten {
  readonly id: string
  readonly key: string
  readonly isDelete: boolean
  /** Written with the condition `absent`. */
  readonly isFirst: boolean
  /** The ids of all writes that this one certainly replaces, and its own. */
  readonly history: ReadonlySet<string>
  /** The ids of all writes that it may replace, including those that a tombstone in its context had replaced. */
  readonly covered: ReadonlySet<string>
  readonly w: number
  readonly dw: number
  readonly level: Level
  readonly isStrict: boolean
  readonly expires: Millis
  readonly at: Millis
  answeredAt: Millis
  fate: Fate
}

/** What a read returned for a key. */
export interface Found {
  readonly key: string
  /** Of all values, including expired ones. */
  readonly ids: readonly string[]
  /** There is a tombstone, or no object. */
  readonly isDead: boolean
}

export class Oracle {
  readonly writes = new Map<string, SimWritten>()
  readonly keys = new Set<string>()
  /** The latest time that the wall clock has shown. */
  wallMax: Millis = 0
  private readonly byKey = new Map<string, SimWritten[]>()
  private readonly damages: readonly Damage[]
  /** True when dead objects are forgotten. */
  private readonly forgets: boolean
  /** The present generation of the bucket. */
  private readonly generation: () => number
  private last = 0

  constructor(damages: readonly Damage[], forgets: boolean, generation = () => 0) {
    this.damages = damages
    this.forgets = forgets
    this.generation = generation
  }

  nextId(): string {
    return `v${++this.last}`
  }

  begin(write: SimWritten): void {
    this.writes.set(write.id, write)
    this.keys.add(write.key)
    const same = this.byKey.get(write.key)
    if (same === undefined) this.byKey.set(write.key, [write])
    else same.push(write)
  }

  writesOf(key: string): readonly SimWritten[] {
    return this.byKey.get(key) ?? []
  }

  /** True when this write had replaced the value `id`, which must then not appear beside it. */
  hasReplaced(write: SimWritten | undefined, id: string): boolean {
    return write !== undefined && write.id !== id && write.history.has(id)
  }

  isCleared(key: string): boolean {
    return generationOf(key) < this.generation()
  }

  /** True when an acknowledged write must still exist, after all data that faults have destroyed since. */
  survives(write: SimWritten): boolean {
    if (write.fate !== 'ok' || this.isCleared(write.key)) return false
    let wipes = 0
    for (const { at, kind } of this.damages) {
      if (at < write.at) continue
      if (kind === 'wipe') wipes++
      else if (write.dw === 0) return false
      else if (kind === 'power' && write.level !== 'disk') return false
    }
    return wipes < write.w
  }

  /** The ids that this result certainly covers. */
  historyOf(found: Found): Set<string> {
    const history = new Set<string>()
    for (const id of found.ids) for (const each of this.writes.get(id)?.history ?? []) history.add(each)
    return history
  }

  /**
   * The ids that it may cover. A tombstone has no id, so it may be any delete. And where dead objects are forgotten, a later
   * write may have found an empty key.
   */
  coveredBy(found: Found): Set<string> {
    const covered = new Set<string>()
    for (const id of found.ids) for (const each of this.writes.get(id)?.covered ?? []) covered.add(each)
    if (!found.isDead && !this.forgets) return covered
    for (const write of this.writesOf(found.key)) {
      if (this.mayBeDead(write)) for (const each of write.covered) covered.add(each)
    }
    return covered
  }

  /** True when this write may be the reason that a value is absent. */
  mayBeDead(write: SimWritten): boolean {
    if (write.fate === 'refused') return false
    return write.isDelete || (write.expires !== 0 && write.expires <= this.wallMax)
  }

  static isExact(key: string): boolean {
    return key.includes(exactPrefix)
  }

  /** True for keys of last-write-wins buckets. */
  static isLatest(key: string): boolean {
    return key.startsWith('l.')
  }
}

/** The field by which ranges sort values. */
export const placeField = 'p'
/** MessagePack of `{ p: place, t: text }`, up to the place. No text begins so. */
const placedHead = [0x82, 0xa1, placeField.charCodeAt(0)]
/** Place, name of the text, and its length. */
const placedBytes = placedHead.length + 6

/** A value with a place below 128 in the order of ranges. */
export function placedValue(place: number, text: string): Buffer {
  const bytes = Buffer.from(text)
  const head = [...placedHead, place, 0xa1, 't'.charCodeAt(0), 0xda, bytes.length >>> 8, bytes.length & 0xff]
  return Buffer.concat([Buffer.from(head), bytes])
}

/** The id is the first word of a value; the rest belongs to the workload. */
export function idOf(value: Uint8Array): string {
  const start = value[0] === placedHead[0] ? placedBytes : 0
  const text = Buffer.from(value.subarray(start, start + 40)).toString('latin1')
  const end = text.search(/[ ]/)
  return end < 0 ? text : text.slice(0, end)
}

export function foundOf(key: string, object: StoredObject | undefined): Found {
  const ids: string[] = []
  let isDead = object === undefined
  for (const sibling of object?.siblings ?? []) {
    if (sibling.deleted) isDead = true
    else ids.push(idOf(sibling.value))
  }
  return { key, ids, isDead }
}
