// A `getOrSetMany` yields to the event loop before it has looked up all its keys. A later call that misses
// one of them makes the batch look that key up at once, and thus joins the batch's load instead of overtaking
// it.
//
// The keys of a batch are indexed only when a later call misses, so batches of hits pay nothing.

import type { KeyInput } from '../../api/api.js'
import { keyText } from '../../arguments/keys.js'

export interface PausedBatch {
  readonly cacheName: string
  /** Returns the stored keys that the batch has yet to look up, with their positions. */
  remainingKeys(): Iterable<readonly [KeyInput, number]>
  hasVisited(position: number): boolean
  lookUpEarly(position: number): void
}

interface Claim {
  readonly batch: PausedBatch
  readonly position: number
}

export class PausedBatches {
  /** In call order. */
  private readonly unindexed = new Set<PausedBatch>()
  /** The names that each indexed batch has in `claims`. */
  private readonly indexed = new Map<PausedBatch, readonly string[]>()
  /** The earliest batch that wants each key. */
  private readonly claims = new Map<string, Claim>()

  add(batch: PausedBatch): void {
    this.unindexed.add(batch)
  }

  delete(batch: PausedBatch): void {
    const { claims } = this
    for (const name of this.indexed.get(batch) ?? [])
      if (claims.get(name)?.batch === batch) claims.delete(name)
    this.indexed.delete(batch)
    this.unindexed.delete(batch)
  }

  /** Lets an earlier batch look up this key first. `caller` is set if the later call is a batch too. */
  yieldKey(cacheName: string, stored: KeyInput, caller?: PausedBatch): void {
    if (caller === undefined || !this.indexed.has(caller)) {
      for (const batch of this.unindexed) {
        if (batch === caller) break
        this.index(batch)
      }
    }
    if (this.claims.size === 0) return
    const claim = this.openClaim(nameOf(cacheName, stored))
    if (claim !== undefined && claim.batch !== caller) claim.batch.lookUpEarly(claim.position)
  }

  private index(batch: PausedBatch): void {
    const names: string[] = []
    for (const [stored, position] of batch.remainingKeys()) {
      const name = nameOf(batch.cacheName, stored)
      if (this.openClaim(name) !== undefined) continue
      this.claims.set(name, { batch, position })
      names.push(name)
    }
    this.unindexed.delete(batch)
    this.indexed.set(batch, names)
  }

  private openClaim(name: string): Claim | undefined {
    const claim = this.claims.get(name)
    return claim?.batch.hasVisited(claim.position) ? undefined : claim
  }
}

function nameOf(cacheName: string, stored: KeyInput): string {
  return `${cacheName}\0${keyText(stored)}`
}
