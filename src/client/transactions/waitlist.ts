// A transaction's places in the waitlists of its keys (bucket/update-waitlist.ts). It queues for its first
// key, and for contended keys, because transactions with different first keys may share one.
//
// Invariant: all its places have one arrival time, even under a new holder process. It therefore waits only
// for earlier transactions, and a change of holder does not let later ones overtake it.

import type { Key, Millis } from '../../base/units.js'
import { now } from '../../runtime/threads/clock.js'
import type { Waitlist } from '../../transactions/ports.js'
import { briefWaitMs, UpdateWaitlist } from '../bucket/update-waitlist.js'
import type { CacheTables } from '../cache/thread/tables.js'
import type { ClusterCore } from '../cluster/core.js'

/** Each place takes a slot of the lease table, and a request if the thread is attached through the socket. */
const placesMax = 4

export class TransactionWaitlist implements Waitlist {
  private readonly queuedKeys = new Set<Key>()
  private readonly places = new Map<Key, UpdateWaitlist>()
  /** The tables that hold the places. They are replaced when another process takes over the nodes. */
  private tables: CacheTables | undefined
  private arrivedAt: Millis | undefined

  constructor(
    private readonly core: ClusterCore,
    private readonly keys: readonly Key[],
  ) {
    this.queuedKeys.add(keys.reduce((least, key) => (key < least ? key : least)))
  }

  get isContested(): boolean {
    return this.keys.some((key) => this.waitlistOf(key).isContested)
  }

  noteConflict(key: Key): void {
    if (this.queuedKeys.size < placesMax) this.queuedKeys.add(key)
  }

  waitBriefly(isWanted: () => boolean): Promise<boolean> | undefined {
    const expectsWrite = this.keys.some((key) => this.waitlistOf(key).expectsWrite)
    return expectsWrite ? this.waitUntilFirst(isWanted, now() + briefWaitMs) : undefined
  }

  async waitUntilFirst(isWanted: () => boolean, until?: Millis): Promise<boolean> {
    this.arrivedAt ??= now()
    const isCurrent = (): boolean => this.tables === this.core.current.caches
    let areFirst: boolean[]
    do {
      if (!isCurrent()) this.leave()
      this.tables = this.core.current.caches
      for (const key of this.keys) if (this.waitlistOf(key).isContested) this.noteConflict(key)
      const places = [...this.queuedKeys].map((key) =>
        this.places.getOrInsertComputed(key, () => this.waitlistOf(key)),
      )
      areFirst = await Promise.all(
        places.map((place) => place.waitUntilFirst(() => isCurrent() && isWanted(), until)),
      )
    } while (!isCurrent() && isWanted())
    return areFirst.every(Boolean)
  }

  leave(): void {
    for (const place of this.places.values()) place.leave()
    this.places.clear()
  }

  private waitlistOf(key: Key): UpdateWaitlist {
    const { current } = this.core
    return new UpdateWaitlist(current.caches, current.hash(key), this.arrivedAt)
  }
}
