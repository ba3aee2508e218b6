// What the home has of the keys that were heard or carried last. The revision lets the next put replace just this entry; the versions tell
// without a question whether the home has what this host has.
//
// Invariant: an entry is noted when this host holds its versions, and not before. Otherwise a put could replace versions that it lacks.

import type { Millis } from '../base/units.js'
import type { VersionVector } from '../core/versions/object.js'
import type { HomedKey, HomeKey, Revision } from './home.js'

const entriesMax = 65_536

export interface KnownEntry {
  /** Of the key in the home. To find it again would take longer than all else here. */
  readonly name: HomeKey
  readonly revision: Revision
  /** `versionsOf` its object. */
  readonly versions: string
  /** That of its object. */
  readonly clock: VersionVector
}

export class KnownEntries {
  /** The latest last. */
  private readonly entries = new Map<HomedKey, KnownEntry>()
  private readonly quiet = new Map<HomedKey, Millis>()
  /** The greatest revision that the home has named. */
  latest: Revision = 0

  get(key: HomedKey): KnownEntry | undefined {
    return this.entries.get(key)
  }

  set(key: HomedKey, entry: KnownEntry): void {
    keep(this.entries, key, entry)
    this.latest = Math.max(this.latest, entry.revision)
  }

  delete(key: HomedKey): void {
    this.entries.delete(key)
  }

  /** The home was set back, and gives its numbers again. */
  clear(): void {
    this.entries.clear()
    this.latest = 0
  }

  /** The keys whose entries are later than this. */
  later(revision: Revision): Map<HomedKey, Revision> {
    const keys = new Map<HomedKey, Revision>()
    for (const [key, known] of this.entries) if (known.revision > revision) keys.set(key, known.revision)
    return keys
  }

  /** The key was heard or carried, and its next carrying can wait. */
  rest(key: HomedKey, until: Millis): void {
    keep(this.quiet, key, until)
  }

  restsUntil(key: HomedKey): Millis {
    return this.quiet.get(key) ?? 0
  }
}

function keep<V>(map: Map<HomedKey, V>, key: HomedKey, value: V): void {
  map.delete(key)
  map.set(key, value)
  if (map.size <= entriesMax) return
  for (const oldest of map.keys()) {
    map.delete(oldest)
    return
  }
}

// The keys that the home has named: 48 bits of each, 16 bytes or so. A key that it has not named passes for a named one once in 2^48 / size
// cases.

const tablesCount = 256
const slotsMin = 16

export class NamedKeys {
  /** Open addressing with linear probing; 0 is empty. Many small tables, because a large one would stop the thread when it grows. */
  private readonly tables = Array.from({ length: tablesCount }, () => new Float64Array(slotsMin))
  private readonly counts = new Int32Array(tablesCount)

  add(key: HomeKey): void {
    const { at, number } = placeOf(key)
    const table = this.tables[at] as Float64Array
    const slot = slotOf(table, number)
    if (table[slot] === number) return
    table[slot] = number
    const count = (this.counts[at] as number) + 1
    this.counts[at] = count
    if (count * 2 <= table.length) return
    const grown = new Float64Array(table.length * 2)
    for (const each of table) if (each !== 0) grown[slotOf(grown, each)] = each
    this.tables[at] = grown
  }

  has(key: HomeKey): boolean {
    const { at, number } = placeOf(key)
    const table = this.tables[at] as Float64Array
    return table[slotOf(table, number)] === number
  }
}

function placeOf(key: HomeKey): { at: number; number: number } {
  const bytes = Buffer.from(key, 'base64url')
  return { at: bytes[15] as number, number: bytes.readUIntBE(0, 6) + 1 }
}

/** Of this number, or the empty one where it belongs. */
function slotOf(table: Float64Array, number: number): number {
  let slot = number % table.length
  while (table[slot] !== 0 && table[slot] !== number) slot = (slot + 1) % table.length
  return slot
}
