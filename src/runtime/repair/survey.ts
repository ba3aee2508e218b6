// Summarizes what is readable in a corrupt store, before anything is changed.

import type { Key } from '../../base/units.js'
import { keyOfHint } from '../../core/protocol/hint.js'
import { hashOf, type Ring } from '../../core/ring/ring.js'
import { latestTimestamp, modeOf } from '../../core/versions/encoded-object.js'
import type { Timestamp } from '../../core/versions/object.js'
import { hasValidChecksum } from '../../core/versions/object-codec.js'
import type { Meta } from '../../storage/meta.js'
import { hintKeyOfRow, isObjectRow, keyOfRow } from '../../storage/row-keys.js'
import { everyRow, type RowRanges } from '../../storage/row-ranges.js'
import { isInGap, onlyRow, unionOf } from '../../storage/salvage/gaps.js'
import type { Row, RowKey } from '../../storage/store.js'

export interface Survey {
  readonly gaps: RowRanges
  /** True if every start notices the damage. Other damage stays hidden until its rows are read. */
  readonly isEvident: boolean
  /** The number of objects that were already corrupt when the store wrote them. */
  readonly corruptObjects: number
  readonly meta: Meta | undefined
  readonly latestStamp: Timestamp
  /**
   * The smallest replica count outside the gaps, by bucket prefix. If it is below the bucket's n, then n was
   * raised, and the new replicas cannot vouch for the bucket yet.
   */
  readonly fewestReplicas: ReadonlyMap<string, number>
}

/** Returns the key of the object in an object row or a hint row. */
export function objectKeyOf(row: RowKey): Key {
  return isObjectRow(row) ? keyOfRow(row) : keyOfHint(hintKeyOfRow(row))
}

export class Surveyor {
  private readonly gaps: RowRanges
  private readonly corruptRows: RowKey[] = []
  private readonly fewestReplicas = new Map<string, number>()
  private latestStamp: Timestamp = 0

  constructor(
    private readonly ring: Ring,
    gaps: RowRanges,
    private readonly meta: Meta | undefined,
    private readonly isEvident = true,
  ) {
    this.gaps = meta === undefined ? everyRow : gaps
  }

  /** Adds object rows and hint rows. */
  add(rows: readonly Row[]): void {
    for (const { row, value } of rows) {
      const key = objectKeyOf(row)
      if (!hasValidChecksum(value, hashOf(this.ring, key))) {
        this.corruptRows.push(row)
        continue
      }
      this.latestStamp = Math.max(this.latestStamp, latestTimestamp(value))
      if (!isObjectRow(row) || isInGap(this.gaps, row)) continue
      const prefix = key.slice(0, key.indexOf('\0') + 1)
      const { replicaCount } = modeOf(value)
      this.fewestReplicas.set(prefix, Math.min(replicaCount, this.fewestReplicas.get(prefix) ?? replicaCount))
    }
  }

  result(): Survey {
    const { isEvident, meta, latestStamp, fewestReplicas } = this
    return {
      gaps: unionOf([...this.gaps, ...this.corruptRows.map(onlyRow)]),
      isEvident,
      corruptObjects: this.corruptRows.length,
      meta,
      latestStamp,
      fewestReplicas,
    }
  }
}

/** Returns the survey of a store that is known to have lost a batch, which may have changed any row. */
export function asOutdated(survey: Survey): Survey {
  return { ...survey, gaps: everyRow, isEvident: true, fewestReplicas: new Map() }
}
