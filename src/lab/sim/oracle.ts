// The oracle: a causal history of all writes, kept outside the cluster. Every value is written once with a
// unique id, and its writer records which values its context covered. That alone determines what a read may
// return and what must survive, independently of the cluster's clocks and dots (Dynamo 4.4).

import { errorTable } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import type { ClientMessage } from '../../core/protocol/envelope.js'
import type { Level } from '../../core/protocol/write.js'
import type { StoredObject } from '../../core/versions/object.js'
import { exactPrefix, generationOf } from './client.js'
import type { DataLoss } from './nemesis.js'

export type Fate = 'open' | 'ok' | 'refused' | 'unknown'

export interface SimWritten {
  readonly id: string
  readonly key: string
  readonly isDelete: boolean
  /** Whether the write had the condition `absent`. */
  readonly isFirst: boolean
  /** The ids of all writes that this write certainly replaces, and its own id. */
  readonly history: ReadonlySet<string>
  /** The ids of all writes this one may replace, including those replaced by a tombstone in its context. */
  readonly covered: ReadonlySet<string>
  readonly w: number
  readonly dw: number
  readonly level: Level
  readonly isStrict: boolean
  readonly expires: Millis
  readonly at: Millis
  respondedAt: Millis
  fate: Fate
}

/** The fields that determine whether a write must survive. */
export type WriteAttempt = Pick<SimWritten, 'key' | 'w' | 'dw' | 'level' | 'at' | 'fate'>

type DraftWrite = Omit<SimWritten, 'id' | 'history' | 'covered' | 'respondedAt' | 'fate'>

/** Returns the outcome of a put according to the error table. */
export function fateOf(response: ClientMessage): Exclude<Fate, 'open'> {
  if (response.type !== 'put-failed') return 'ok'
  return errorTable[response.code]?.outcome === 'refused' ? 'refused' : 'unknown'
}

export function conflictsOf(key: string): 'last-write-wins' | 'siblings' {
  return Oracle.isLatest(key) ? 'last-write-wins' : 'siblings'
}

/** The result of reading a key. */
export interface Found {
  readonly key: string
  /** The ids of all values, including expired ones. */
  readonly ids: readonly string[]
  /** Whether the read found a tombstone or no object at all. */
  readonly isDead: boolean
}

export class Oracle {
  readonly writes = new Map<string, SimWritten>()
  readonly keys = new Set<string>()
  /** The latest time that the wall clock has shown. */
  wallMax: Millis = 0
  private readonly byKey = new Map<string, SimWritten[]>()
  private last = 0

  constructor(
    private readonly dataLosses: readonly DataLoss[],
    /** Whether dead objects are purged in this run. */
    private readonly purges: boolean,
    /** Returns the current generation of the bucket. */
    private readonly generation = () => 0,
  ) {}

  noteWall(wall: Millis): void {
    this.wallMax = Math.max(this.wallMax, wall)
  }

  /** Records a write before it is sent. `seen` has the ids that its context covers. */
  begin(draft: DraftWrite, seen: Pick<SimWritten, 'history' | 'covered'>): SimWritten {
    const id = `v${++this.last}`
    const history = new Set(seen.history).add(id)
    const covered = new Set(seen.covered).add(id)
    const write: SimWritten = { id, history, covered, respondedAt: 0, fate: 'open', ...draft }
    this.writes.set(write.id, write)
    this.keys.add(write.key)
    const same = this.byKey.get(write.key)
    if (same === undefined) this.byKey.set(write.key, [write])
    else same.push(write)
    return write
  }

  writesOf(key: string): readonly SimWritten[] {
    return this.byKey.get(key) ?? []
  }

  /** Whether this write replaced the value `id`, in which case the two must not appear as siblings. */
  hasReplaced(write: SimWritten | undefined, id: string): boolean {
    return write !== undefined && write.id !== id && write.history.has(id)
  }

  isCleared(key: string): boolean {
    return generationOf(key) < this.generation()
  }

  /** Whether an acknowledged write must still exist, given the faults that have since destroyed data. */
  survives(write: WriteAttempt): boolean {
    if (write.fate !== 'ok' || this.isCleared(write.key)) return false
    let wipes = 0
    for (const { at, kind } of this.dataLosses) {
      if (at < write.at) continue
      if (kind === 'wipe') wipes++
      else if (write.dw === 0) return false
      else if (kind === 'power' && write.level !== 'disk') return false
    }
    return wipes < write.w
  }

  /** Returns the ids that this result certainly covers. */
  historyOf(found: Found): Set<string> {
    const history = new Set<string>()
    for (const id of found.ids) for (const each of this.writes.get(id)?.history ?? []) history.add(each)
    return history
  }

  /**
   * Returns the ids that this result may cover. A tombstone has no id, so it may come from any delete. If
   * dead objects are purged, a later write may also have found the key empty.
   */
  coveredBy(found: Found): Set<string> {
    const covered = new Set<string>()
    for (const id of found.ids) for (const each of this.writes.get(id)?.covered ?? []) covered.add(each)
    if (!found.isDead && !this.purges) return covered
    for (const write of this.writesOf(found.key)) {
      if (this.mayBeDead(write)) for (const each of write.covered) covered.add(each)
    }
    return covered
  }

  /**
   * Whether the write may be absent because a later put discarded it, or the write that replaced it, as a
   * dead sibling. Every value that the dead write replaced must then be absent too.
   */
  mayBeDiscarded({ id, key }: SimWritten, { ids }: Found): boolean {
    const isFollowed = (dead: SimWritten) =>
      ids.some((each) => {
        const later = this.writes.get(each)
        return later !== undefined && (later.fate !== 'ok' || later.respondedAt >= dead.at)
      })
    return this.writesOf(key).some(
      (dead) =>
        dead.covered.has(id) &&
        this.mayBeDead(dead) &&
        isFollowed(dead) &&
        !ids.some((each) => dead.history.has(each)),
    )
  }

  /** Whether this write may be the reason that a value is absent. */
  mayBeDead(write: SimWritten): boolean {
    if (write.fate === 'refused') return false
    return write.isDelete || (write.expires !== 0 && write.expires <= this.wallMax)
  }

  static isExact(key: string): boolean {
    return key.includes(exactPrefix)
  }

  /** Whether the key belongs to a last-write-wins bucket. */
  static isLatest(key: string): boolean {
    return key.startsWith('l.')
  }
}

/** The field by which range queries sort values. A value's "place" is its number in this field. */
export const placeField = 'p'
/** `{ p: place, t: text }` in MessagePack, up to the place. No plain string value starts with these bytes. */
const placedHead = [0x82, 0xa1, placeField.charCodeAt(0)]
/** The length of the header, including the place, the field name `t` and the string's length. */
const placedBytes = placedHead.length + 6

/** Returns the place of a value that `placedValue` has encoded. */
export function placeIn(value: Uint8Array): number {
  return value[placedHead.length] as number
}

/** Encodes a value with a place below 128, which determines its order in range queries. */
export function placedValue(place: number, text: string): Buffer {
  const bytes = Buffer.from(text)
  const head = [...placedHead, place, 0xa1, 't'.charCodeAt(0), 0xda, bytes.length >>> 8, bytes.length & 0xff]
  return Buffer.concat([Buffer.from(head), bytes])
}

/** The id is the first word of a value. The rest belongs to the workload. */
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
