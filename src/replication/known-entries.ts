// A cache of the home's entries for the most recently received or uploaded keys. The revision lets the next
// put replace exactly that entry, and the versions show without a round trip whether the home is up to date.
//
// Invariant: an entry is recorded only once this host holds its versions. Otherwise a put could overwrite
// versions that this host is missing.

import type { Millis } from '../base/units.js'
import type { VersionVector } from '../core/versions/object.js'
import type { HomedKey, HomeKey, Revision } from './home.js'

const entriesMax = 65_536
/** A new iterator must skip the slots of all earlier evictions, so each one evicts many entries. */
const evictedAtOnce = 4_096

export interface KnownEntry {
  /** The key's name in the home, cached because rehashing would cost more than everything else here. */
  readonly name: HomeKey
  readonly revision: Revision
  /** The result of `versionsOf` for the entry's object. */
  readonly versions: string
  /** The version clock of the entry's object. */
  readonly clock: VersionVector
  readonly lastExpiry?: Millis | undefined
}

export class KnownEntries {
  private readonly entries = new Map<HomedKey, KnownEntry>()
  private readonly postponed = new Map<HomedKey, Millis>()
  /** The highest revision that the home has reported. */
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

  /** Discards all entries, because the home was rolled back and will reuse revisions. */
  clear(): void {
    this.entries.clear()
    this.latest = 0
  }

  /** Returns the keys whose entries have a higher revision than this. */
  later(revision: Revision): Map<HomedKey, Revision> {
    const keys = new Map<HomedKey, Revision>()
    for (const [key, known] of this.entries) if (known.revision > revision) keys.set(key, known.revision)
    return keys
  }

  /** Postpones the next upload of a key that was just received or uploaded. */
  postpone(key: HomedKey, until: Millis): void {
    keep(this.postponed, key, until)
  }

  postponedUntil(key: HomedKey): Millis {
    return this.postponed.get(key) ?? 0
  }
}

/** Sets a key, and evicts the least recently set keys if the map is full. */
function keep<V>(map: Map<HomedKey, V>, key: HomedKey, value: V): void {
  map.delete(key)
  map.set(key, value)
  if (map.size <= entriesMax) return
  for (const oldest of map.keys()) {
    map.delete(oldest)
    if (map.size <= entriesMax - evictedAtOnce) return
  }
}
