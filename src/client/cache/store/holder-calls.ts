// A socket client's calls of one cache, which the holder runs (runtime/relay/relayed-calls.ts). Whatever the
// holder declines continues with messages to the nodes.
//
// Invariant: a lease that a read has taken is claimed by a load or released within one turn of the event
// loop.

import { limits } from '../../../base/limits.js'
import type { CallResult, ChangeCall, LeaseTerms, StoreCall } from '../../../runtime/relay/call-codec.js'
import type { RelayedCalls } from '../../../runtime/relay/relayed-calls.js'
import { setImmediate } from '../../../runtime/threads/clock.js'
import type { Lease } from '../../../runtime/threads/leases.js'
import { errorOfFailure } from '../../attach/failures.js'
import type { Failure } from '../../attach/handle.js'
import type { CallDeadline } from '../../requests/window/deadline.js'
import { holder } from '../thread/circuit-breaker.js'
import type { CacheTables } from '../thread/tables.js'
import { CacheEntry, missingEntry } from './entry.js'
import type { WritePath } from './write-path.js'

/** A lease that a read has taken. The key had no outcome, and no entry but this one, which was not fresh. */
export interface Grant {
  readonly lease: Lease
  readonly entry: CacheEntry | undefined
}

export class HolderCalls {
  /** The grants that no load has claimed yet, by the low word of their lease key. */
  private readonly grants = new Map<number, Grant & { readonly high: number }>()
  private isReleaseDue = false

  constructor(
    private readonly calls: RelayedCalls,
    private readonly tables: CacheTables,
    readonly cache: string,
    private readonly path: WritePath,
  ) {}

  /** False between holders, and while the holder has yet to store the cache's new options. */
  get isUsable(): boolean {
    return !this.tables.isDetached && !this.tables.holdsWrites(this.path.bucket.name)
  }

  /** Returns a number that changes whenever the holder responds. */
  readonly replies = (): number => this.calls.replies

  /** Resolves to `missingEntry` if the key has no entry, and to undefined if the nodes must be asked. */
  read(text: string, isOutcome: boolean, terms: LeaseTerms | undefined): Promise<CacheEntry | undefined> {
    const { calls, cache } = this
    const { breaker } = this.tables
    return breaker.guard(holder, async () => {
      const call = { type: 'read', cache, text, isOutcome, terms } as const
      let result = await calls.send(call)
      // A get would be skipped if the key's node hangs, although the holder may have the entry.
      while (result.type === 'batch-full' && breaker.isProbing) result = await calls.send(call)
      if (result.type !== 'found') return undefined
      const entry = result.entry.length === 0 ? undefined : new CacheEntry(result.entry)
      if (result.lease !== undefined && terms !== undefined) this.grant(terms, result.lease, entry)
      return entry ?? missingEntry
    })
  }

  private grant({ key }: LeaseTerms, lease: Lease, entry: CacheEntry | undefined): void {
    const earlier = this.grants.get(key.low)
    if (earlier !== undefined) this.tables.leases.release(earlier.lease)
    this.grants.set(key.low, { lease, entry, high: key.high })
    if (!this.isReleaseDue) setImmediate(this.releaseUnclaimed)
    this.isReleaseDue = true
  }

  private readonly releaseUnclaimed = (): void => {
    this.isReleaseDue = false
    for (const { lease } of this.grants.values()) this.tables.leases.release(lease)
    this.grants.clear()
  }

  /** Returns the lease that a read of the key has just taken. The caller must release it. */
  claim({ low, high }: LeaseTerms['key']): Grant | undefined {
    const grant = this.grants.get(low)
    if (grant?.high !== high) return undefined
    this.grants.delete(low)
    return grant
  }

  /**
   * Stores the result of a load in the cache front. Resolves to false if that takes a message, and returns
   * undefined if that is known already. A result whose lease has ended counts as stored.
   */
  store(
    { text, lease, isOutcome, releases, removesOutcome }: Omit<StoreCall, 'type' | 'cache' | 'entry'>,
    { bytes: entry }: CacheEntry,
  ): Promise<boolean> | undefined {
    const isKept = this.path.bucket.properties.durability !== 'memory' && !isOutcome
    if (isKept || !this.isUsable || this.tables.breaker.isOpen(holder)) return undefined
    if (!isOutcome) this.path.warnIfTooLarge(entry.length)
    const sent = this.calls.send({
      type: 'store',
      cache: this.cache,
      text,
      entry,
      lease,
      isOutcome,
      releases,
      removesOutcome,
    })
    return sent.then(({ type }) => {
      if (type === 'yes' && !isOutcome) this.path.countWrite()
      return type !== 'declined'
    })
  }

  /** Sends a set or delete. Pass the result to `existedIn`. */
  change(call: ChangeCall): Promise<CallResult> {
    this.path.warnIfTooLarge(call.entry.length)
    return this.calls.send(call)
  }

  /** Follows the change that has just been made, until it is sent. */
  progress(): () => boolean {
    return this.calls.progress()
  }

  /** Returns a function that frees the change that has just been made, for a call that fails without it. */
  withdrawal(): () => void {
    return this.calls.withdrawal()
  }

  /**
   * Returns whether the key of a delete existed, or undefined if the holder has declined the change. A change
   * that has ended without its node does not move the key's line.
   */
  existedIn({ entry, isRare }: ChangeCall, result: CallResult, deadline: CallDeadline): boolean | undefined {
    if (result.type === 'failed')
      throw errorOfFailure(JSON.parse(Buffer.from(result.failure).toString()) as Failure)
    if (result.type === 'declined') return undefined
    if ('hasGivenUp' in result) deadline.end(false)
    // The holder counts the writes that take a message.
    const isInFront =
      this.path.bucket.properties.durability === 'memory' && entry.length < limits.frontLogBytesMax
    if (isInFront && !(isRare && result.type === 'no')) this.path.countWrite()
    return result.type === 'yes'
  }
}
