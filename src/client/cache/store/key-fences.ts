// Invalidates single keys of one cache in shared memory, when their nodes cannot confirm a change. All caches
// share the key slots, so a fence also raises one of the cache's own tags, and applies only where both are
// raised. A burst of failed writes therefore spares the other caches.
//
// Invariant: a key slot that is raised as 'gone' applies to all caches.

import { type Invalidations, keySlot, tagSlot } from '../../../runtime/shared/invalidations.js'
import { cacheWall } from '../../../runtime/threads/clock.js'
import type { KeyInput } from '../../api/api.js'
import { keyText } from '../../arguments/keys.js'

/** With a single tag, one fence would expose all entries of a cache to the fences of its neighbors. */
const tagsPerCache = 64

export class KeyFences {
  constructor(private readonly cache: string) {}

  slotOf(key: KeyInput): number {
    return keySlot(`${this.cache}\0${keyText(key)}`)
  }

  private tagOf(slot: number): number {
    return tagSlot(`${this.cache}\0\0fence ${slot % tagsPerCache}`)
  }

  /** Voids the key's entry and its writes in flight. Returns the slots that a kept cache must persist. */
  raise(invalidations: Invalidations, key: KeyInput): number[] {
    const slot = this.slotOf(key)
    const tag = this.tagOf(slot)
    invalidations.raise([tag], 'stale', cacheWall())
    invalidations.raiseKey(slot, cacheWall(), 'stale')
    return [tag, slot]
  }

  /** Whether a fence applies to the key's entry with this invalidation number. */
  covers(invalidations: Invalidations, key: KeyInput, number: number): boolean {
    const slot = this.slotOf(key)
    if (!invalidations.isVoid(slot, number)) return false
    return invalidations.isGone(slot, number) || invalidations.isVoid(this.tagOf(slot), number)
  }
}
