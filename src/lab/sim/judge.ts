// Checks the result of a read, or the final state of a key, against the oracle's history of writes.

import { limits } from '../../base/limits.js'
import type { StoredObject } from '../../core/versions/object.js'
import type { CheckName } from './check-name.js'
import { type Found, idOf, Oracle, type SimWritten } from './oracle.js'

export class Judge {
  constructor(
    private readonly oracle: Oracle,
    /** Returns false once a fault has moved a wall clock. */
    private readonly isClockTrue: () => boolean,
    private readonly fail: (check: CheckName, text: string) => void,
  ) {}

  /** Whether a read found neither the write nor a version that replaces it. */
  isMissing(write: SimWritten, found: Found): boolean {
    if (!Oracle.isLatest(write.key))
      return !this.oracle.coveredBy(found).has(write.id) && !this.oracle.mayBeDiscarded(write, found)
    // With last-write-wins, any concurrent write may have won, but an earlier write may not.
    const candidates: SimWritten[] = []
    for (const id of found.ids) {
      const other = this.oracle.writes.get(id)
      if (other !== undefined) candidates.push(other)
    }
    if (found.isDead)
      candidates.push(...this.oracle.writesOf(write.key).filter((each) => this.oracle.mayBeDead(each)))
    return !candidates.some((other) => !this.isBefore(other, write))
  }

  /** Checks that the final state of a key contains or replaces a write that must have survived. */
  checkSurvivor(write: SimWritten, found: Found): void {
    const { key, ids } = found
    if (this.isMissing(write, found)) {
      const text = `${key}: found ${describe(found)}, which does not include or replace ${write.id}`
      this.fail('an acknowledged write is lost', text)
    }
    const back = Oracle.isLatest(key) ? undefined : ids.find((id) => this.oracle.hasReplaced(write, id))
    if (back !== undefined)
      this.fail('a value that was replaced is back', `${key}: ${back}, which ${write.id} had replaced`)
  }

  private isBefore(earlier: SimWritten, later: SimWritten): boolean {
    if (earlier === later) return false
    if (later.history.has(earlier.id)) return true
    // Compare by the shared wall clock, unless a fault has moved it.
    return this.isClockTrue() && earlier.fate === 'ok' && earlier.respondedAt + 1 < later.at
  }

  /** Checks that each value was written to this key, was not refused, is unique, and replaces no sibling. */
  checkFound(found: Found, object: StoredObject | undefined): void {
    const { oracle } = this
    const { key, ids } = found
    if (new Set(ids).size !== ids.length) this.fail('a value stands twice', `${key}: ${describe(found)}`)
    if (ids.length > limits.siblingsMax) this.fail('a limit is passed', `${key}: ${ids.length} siblings`)
    for (const id of ids) {
      const write = oracle.writes.get(id)
      if (write === undefined || write.key !== key) {
        this.fail('a value from nowhere', `${key}: ${id}`)
        continue
      }
      if (write.fate === 'refused') this.fail('a refused write is seen', `${key}: ${id}`)
      const sibling = object?.siblings.find((each) => !each.deleted && idOf(each.value) === id)
      if (sibling !== undefined && sibling.expires !== write.expires) {
        this.fail('a value from nowhere', `${key}: ${id} has the wrong expiry`)
      }
      for (const other of ids) {
        if (oracle.hasReplaced(oracle.writes.get(other), id)) {
          this.fail('siblings of which one replaces the other', `${key}: ${other} replaces ${id}`)
        }
      }
    }
  }
}

export function describe(found: Found): string {
  return [...found.ids, ...(found.isDead ? ['dead'] : [])].join(' ') || 'nothing'
}
