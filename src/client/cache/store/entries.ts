// Stores a cache's entries in a dedicated bucket, and reads them from shared memory whenever possible. A load
// that fails, or whose value is not stored, writes its outcome to a second bucket for the calls that are
// waiting in other threads. entry-changes.ts writes the changes that the application makes.
//
// Invariant: a failure of the store is not a failure of the cache. The key then counts as missing, and its
// value is not cached.
//
// `find` and the writes of loads are refused once the cluster is closing. The other methods are steps of
// calls that have already been accepted.

import { RingspunError } from '../../../base/errors.js'
import { limits } from '../../../base/limits.js'
import type { Millis, NodeId } from '../../../base/units.js'
import { findLatest, ValuePlace } from '../../../core/versions/encoded-object.js'
import { bypassed, type FrontClient, type FrontWrite, inFront } from '../../../runtime/front/client.js'
import type { LeaseTerms } from '../../../runtime/relay/call-codec.js'
import type { Invalidations } from '../../../runtime/shared/invalidations.js'
import type { SharedReads } from '../../../runtime/shared/shared-reads.js'
import { cacheWall, now } from '../../../runtime/threads/clock.js'
import { within } from '../../../runtime/threads/within.js'
import { emptyPool, type PoolUse } from '../../../storage/buffer/pools.js'
import { absent } from '../../../storage/buffer/reader.js'
import type { KeyInput } from '../../api/api.js'
import { keyText } from '../../arguments/keys.js'
import type { ClusterBucket } from '../../bucket/bucket.js'
import { expiresMax } from '../../bucket/change.js'
import { totalUse } from '../../catalog/bucket-memory.js'
import type { ClusterCore } from '../../cluster/core.js'
import { pace } from '../../requests/pace.js'
import { pauses } from '../../requests/ticker.js'
import type { CacheCounts } from '../thread/cache-counts.js'
import { primaryOf } from '../thread/probes.js'
import { type DecodedValues, freeze } from './decoded-values.js'
import { CacheEntry, missingEntry } from './entry.js'
import { type RoomWait, unlessStuck, whenRoom } from './front-waits.js'
import { HolderCalls } from './holder-calls.js'
import { KeyFences } from './key-fences.js'
import type { PersistedInvalidations } from './persisted-invalidations.js'
import { WritePath } from './write-path.js'

/** How long the cache waits for the store. */
export const storeMsMax: Millis = 2_000
/** The timeout for storing a loaded entry, which may continue after its callers have their value. */
export const writeMsMax: Millis = 5_000
/** How long a read waits for the persisted invalidations before it reports a miss. */
const restoreWaitMs: Millis = 10_000
/** How long the store keeps an entry past its lifetime, so that calls that waited for it still find it. */
const spareMs: Millis = 2_000

type Bytes = ClusterBucket<Uint8Array>

export class Entries {
  /** Set in a socket client whose holder runs cache calls. */
  readonly holder: HolderCalls | undefined
  private readonly prefix: string
  private readonly fences: KeyFences
  /** Aborted when another holder takes over, to which the writes of loads must not move. */
  private readonly retired: AbortSignal
  private readonly found = new CacheEntry(new Uint8Array())
  private readonly place = new ValuePlace()
  private foundInFront = new CacheEntry(new Uint8Array())
  readonly valuePath: WritePath
  readonly outcomePath: WritePath

  /**
   * If `areShared` is true, calls receive frozen objects. `decoded` is undefined if this thread does not
   * cache decoded values.
   */
  constructor(
    private readonly core: ClusterCore,
    name: string,
    private readonly values: Bytes,
    private readonly outcomes: Bytes,
    private readonly numbers: () => PersistedInvalidations | undefined,
    private readonly areShared: boolean,
    private readonly decoded: DecodedValues | undefined,
    private readonly counts: CacheCounts,
    /** Returns the cache's entries under the current holder. */
    private readonly current: () => Entries,
  ) {
    this.retired = core.current.caches.retirement.signal
    this.fences = new KeyFences(name)
    this.valuePath = new WritePath(core, values)
    this.outcomePath = new WritePath(core, outcomes)
    this.prefix = `${name}\0`
    const { caches } = core.current
    this.holder = caches.relayedCalls && new HolderCalls(caches.relayedCalls, caches, name, this.valuePath)
  }

  /** The invalidations of the current nodes, against which entries are checked. */
  get invalidations(): Invalidations {
    return this.core.current.caches.invalidations
  }

  /**
   * Looks up an entry in shared memory, or returns undefined if the nodes must be asked (`read`). A key
   * without an entry gives `missingEntry`. The result is a view of a reused buffer, and is valid until the
   * next call. Throws if the key is invalid or the cluster is closed.
   */
  find(key: KeyInput, bucket: Bytes = this.values): CacheEntry | undefined {
    this.core.current.requests.check(undefined)
    return this.locate(key, bucket)
  }

  /** Like `find`, but it works while the cluster is closing. */
  locate(key: KeyInput, { internalKeys, properties }: Bytes): CacheEntry | undefined {
    const { shared } = this.core.current
    internalKeys.prepare(key)
    if (shared === undefined || this.numbers()?.isRestored === false) return undefined
    const { words } = internalKeys
    const { front } = shared
    words.isMemoryOnly = properties.durability === 'memory'
    words.acceptsSlowNode = true
    let result = words.isMemoryOnly && front !== undefined ? front.read(words) : bypassed
    if (result === bypassed) result = shared.readValue(words, properties.n, properties.r, properties.w)
    if (result === undefined) return undefined
    if (result === absent) return missingEntry
    const found = result === inFront ? this.entryInFront(front as FrontClient) : this.entryInBuffer(shared)
    if (found === undefined) return missingEntry
    pace.charge(found.end - found.start)
    found.hash = words.hash
    return this.isFenced(key, found) ? missingEntry : found
  }

  private entryInBuffer({ copy }: SharedReads): CacheEntry | undefined {
    const { found, place } = this
    if (!findLatest(copy.bytes, copy.valueStart, copy.valueEnd, place)) return undefined
    found.bytes = copy.bytes
    found.data = copy.data
    found.start = place.start
    found.end = place.end
    return found
  }

  private entryInFront({ slots }: FrontClient): CacheEntry {
    if (this.foundInFront.bytes !== slots.found) this.foundInFront = new CacheEntry(slots.found)
    this.foundInFront.isInFront = true
    this.foundInFront.end = slots.foundLength
    return this.foundInFront
  }

  /** Whether this thread's writes usually go to the front, and so do not depend on the nodes. */
  get usesFront(): boolean {
    return this.valuePath.front !== undefined
  }

  /** Undefined if the cache has no `memory` budget. */
  memoryUse(): PoolUse | undefined {
    const { name, internalKeys, properties } = this.values
    const uses = this.core.current.shared?.cacheUses(name, internalKeys.prefix, properties.memory)
    const use = uses === undefined ? this.core.current.memoryOf(name) : totalUse(uses)
    return use ?? (properties.memory ? emptyPool : undefined)
  }

  /** Decodes the value of an entry for the application. */
  valueOf(entry: CacheEntry): unknown {
    pace.charge(entry.end - entry.start)
    return this.forCaller(entry.decodeWith(this.core.current.memo))
  }

  private forCaller(value: unknown): unknown {
    if (this.areShared) freeze(value)
    return value
  }

  /** Like `valueOf`, for a fresh entry that `find` has just returned. It is offered to the decoded values. */
  freshValueOf(key: KeyInput, entry: CacheEntry, scopeSlots: readonly number[]): unknown {
    const { decoded } = this
    if (decoded === undefined || typeof key !== 'string') return this.valueOf(entry)
    if (entry.isRaw) return entry.value
    if (!decoded.admits(entry)) return this.forCaller(entry.value)
    const value = entry.decode(true)
    const slots = scopeSlots.concat(entry.slots, this.fences.slotOf(key))
    decoded.keep(key, entry, value, slots, this.values.internalKeys.generation)
    return value
  }

  /** Whether the entry is older than a `fence` of its key. */
  isFenced(key: KeyInput, { number }: CacheEntry): boolean {
    const { invalidations } = this
    return invalidations.hasKeys && this.fences.covers(invalidations, key, number)
  }

  /** Voids the key's entry and its writes in flight, without the help of its node. */
  async fence(key: KeyInput): Promise<void> {
    const slots = this.raiseFence(key)
    await this.core.current.caches.sync()
    await this.numbers()?.keep(slots)
  }

  /** Like `fence`, without waiting for the holder or the disk. Returns the slots that it has raised. */
  raiseFence(key: KeyInput): number[] {
    return this.fences.raise(this.invalidations, key)
  }

  fenceWithOutcome(key: KeyInput, text: string): Promise<void> {
    const outcomeKey = this.outcomeKey(text)
    if (outcomeKey !== undefined) this.raiseFence(outcomeKey)
    return this.fence(key)
  }

  /** Returns the node that stores the key. */
  nodeOf(key: KeyInput, { internalKeys }: Bytes = this.values): NodeId {
    internalKeys.prepare(key)
    return primaryOf(this.core.current, internalKeys.words.hash)
  }

  /** Reads an entry, with messages if necessary. With `terms`, the holder may grant the key's lease too. */
  read(key: KeyInput, terms?: LeaseTerms): Promise<CacheEntry | undefined> {
    return this.readFrom(this.values, key, terms)
  }

  private async readFrom(bucket: Bytes, key: KeyInput, terms?: LeaseTerms): Promise<CacheEntry | undefined> {
    const numbers = this.numbers()
    if (numbers?.isRestored === false) {
      const { breaker } = this.core.current.caches
      await breaker.guard(this.nodeOf(key), () => within(numbers.restored, { ms: restoreWaitMs }))
      continued(this.core, () => this.core.current.requests.check(undefined))
      if (!numbers.isRestored && this.current() === this) {
        this.counts.count('skippedRequests')
        return undefined
      }
    }
    const found = this.lookUp(bucket, key, terms)
    const entry = found instanceof Promise ? await found : found
    // A new holder may respond before this thread has restored the invalidations that void the entry.
    if (this.current() !== this) return this.current().readFrom(bucket, key)
    return entry === missingEntry ? undefined : entry
  }

  /** Gives `missingEntry` if the key has no entry, and undefined if the store could not tell. */
  lookUp(bucket: Bytes, key: KeyInput, terms?: LeaseTerms): CacheEntry | Promise<CacheEntry | undefined> {
    const found = continued(this.core, () => this.find(key, bucket))
    if (found !== undefined) return found === missingEntry ? found : found.copy()
    const { hash } = bucket.internalKeys.words
    if (!this.holder?.isUsable) return this.fetch(bucket, key, hash)
    const isOutcome = bucket === this.outcomes
    const text = isOutcome ? keyText(key).slice(this.prefix.length) : keyText(key)
    return this.holder
      .read(text, isOutcome, terms)
      .then((entry) =>
        entry === undefined ? this.fetch(bucket, key, hash) : this.received(key, hash, entry),
      )
  }

  private received(key: KeyInput, hash: number, entry: CacheEntry): CacheEntry {
    if (entry === missingEntry) return entry
    entry.hash = hash
    return this.isFenced(key, entry) ? missingEntry : entry
  }

  private async fetch(
    bucket: Bytes,
    key: KeyInput,
    hash: number,
    mayRetry = true,
  ): Promise<CacheEntry | undefined> {
    const { caches } = this.core.current
    const node = primaryOf(this.core.current, hash)
    const startedAt = now()
    try {
      const get = () => continued(this.core, () => bucket.get(key, { timeout: storeMsMax }))
      // No other node has the entries of a memory-only cache.
      const result = this.usesFront && caches.isDown(node) ? undefined : await caches.breaker.guard(node, get)
      if (result?.value !== undefined) return this.received(key, hash, new CacheEntry(result.value))
      if (result !== undefined) return missingEntry
      this.counts.count('skippedRequests')
    } catch (error) {
      rethrowUnlessStoreFailure(error)
      // The read has then waited mostly for its own thread, as at a breakpoint, and not for the store.
      const wasPaused = pauses.excusedMs(startedAt, now()) > storeMsMax / 2
      if (mayRetry && wasPaused) return this.fetch(bucket, key, hash, false)
      if (error.code === 'deadline' || error.code === 'expired') this.counts.count('skippedRequests')
    }
    // The response would have brought the deletions and invalidations that precede this call.
    if (caches.areCopies) await caches.catchUp()
    return undefined
  }

  /** Stores a loaded entry without a message, if there is room and `mayStore` allows it. */
  writeToFront(key: KeyInput, entry: CacheEntry, mayStore: () => boolean): boolean {
    return this.valuePath.toFront(key, entry.bytes, expiryOf(entry), mayStore) === 'stored'
  }

  /**
   * Stores a loaded entry, under a lease in the phase `storing`. Returns false if it was not acknowledged.
   */
  write(key: KeyInput, entry: CacheEntry): Promise<boolean> {
    return this.put(this.valuePath, key, entry, writeMsMax)
  }

  private async put(path: WritePath, key: KeyInput, entry: CacheEntry, timeout: Millis): Promise<boolean> {
    const toFront = () => path.toFront(key, entry.bytes, expiryOf(entry), () => !this.retired.aborted)
    let result: FrontWrite | RoomWait = toFront()
    if (result === 'stored') return true
    const { bucket, front } = path
    const { caches } = this.core.current
    const node = this.nodeOf(key, bucket)
    const isStalled =
      result !== 'declined' && (caches.isDown(node) || caches.isSlow(node) || front?.isStuck(node))
    try {
      if (isStalled || caches.breaker.isOpen(node)) result = 'stuck'
      else if (result === 'full' && front !== undefined) {
        const dueAt = now() + timeout
        result = await whenRoom(front, node, { write: toFront, isLate: () => now() >= dueAt })
      }
      if (result === 'stuck' || result === 'late') {
        this.counts.count('skippedRequests')
        return false
      }
      if (result !== 'stored') await this.send(path, key, entry, timeout, result === 'too-large')
      return true
    } catch (error) {
      rethrowUnlessStoreFailure(error)
      return false
    }
  }

  /** A write that was sent is awaited in any case, because its lease keeps a `delete` from overtaking it. */
  private async send(
    path: WritePath,
    key: KeyInput,
    entry: CacheEntry,
    timeout: Millis,
    watchesFront: boolean,
  ): Promise<void> {
    const { bucket, front } = path
    const { breaker } = this.core.current.caches
    const node = this.nodeOf(key, bucket)
    const unwatch = breaker.watch(node)
    try {
      const options = { ...atPrimary, timeout, signal: this.retired }
      const put = () => bucket.putImmutable(key, entry.bytes, expiryOf(entry), options)
      const sent = path.send(key, put).then(() => true)
      if (watchesFront && front !== undefined) await unlessStuck(front, node, sent)
      await sent
      breaker.responded(node)
    } finally {
      unwatch()
    }
  }

  /** False if shared memory shows that the key has no entry, or one that has ended. */
  mayExist(key: KeyInput, scopeSlots: readonly number[]): boolean {
    const entry = this.locate(key, this.values)
    return entry === undefined || entry.stateAt(cacheWall(), this.invalidations, scopeSlots) !== 'gone'
  }

  /**
   * Whether the key has no entry, and neither a crash nor a load that has been revoked can bring one back.
   */
  isKnownMissing(key: KeyInput): boolean {
    this.shutOutRevoked(key)
    return this.values.properties.durability === 'memory' && this.locate(key, this.values) === missingEntry
  }

  /** A change that may skip its write must call this between revoking the key's load and reading the key. */
  shutOutRevoked(key: KeyInput): void {
    this.valuePath.touch(key)
  }

  /** Whether shared memory shows that the key has neither an entry nor an outcome. */
  hasNoHistory(key: KeyInput, text: string): boolean {
    return this.locate(key, this.values) === missingEntry && this.findOutcome(text) === missingEntry
  }

  /** Like `locate`, for the outcome of the key's last load. */
  findOutcome(text: string): CacheEntry | undefined {
    const key = this.outcomeKey(text)
    return key === undefined ? missingEntry : this.locate(key, this.outcomes)
  }

  /**
   * Reads the outcome of the key's last load that failed or whose value was not stored. `text` is the key,
   * with one character per byte.
   */
  readOutcome(text: string): Promise<CacheEntry | undefined> {
    const key = this.outcomeKey(text)
    return key === undefined ? Promise.resolve(undefined) : this.readFrom(this.outcomes, key)
  }

  async writeOutcome(text: string, entry: CacheEntry): Promise<void> {
    const key = this.outcomeKey(text)
    if (key !== undefined) await this.put(this.outcomePath, key, entry, storeMsMax)
  }

  /** Like `writeToFront`, for an outcome. */
  writeOutcomeToFront(text: string, entry: CacheEntry, mayStore: () => boolean): boolean {
    const key = this.outcomeKey(text)
    return (
      key !== undefined && this.outcomePath.toFront(key, entry.bytes, expiryOf(entry), mayStore) === 'stored'
    )
  }

  /** Returns undefined if the key is too long to take the prefix. Its outcomes are then not shared. */
  outcomeKey(text: string): KeyInput | undefined {
    const whole = this.prefix + text
    const key = Buffer.byteLength(text) === text.length ? whole : Buffer.from(whole, 'latin1')
    return key.length > limits.keyBytesMax ? undefined : key
  }
}

/**
 * Entries are written only to the key's primary. With a hint on another node, a read could find an older
 * value on the primary, or the hint could resurrect a deleted value.
 */
export const atPrimary = { pw: 1 }

function continued<R>(core: ClusterCore, step: () => R): R {
  return core.current.requests.continueCall(step)
}

/** Returns when the store may drop the entry, or 0 for never. */
export function expiryOf({ endsAt }: CacheEntry): Millis {
  const expiresAt = endsAt + spareMs
  return expiresAt > expiresMax ? 0 : Math.ceil(expiresAt)
}

export function rethrowUnlessStoreFailure(error: unknown): asserts error is RingspunError {
  if (!(error instanceof RingspunError) || error.code === 'closed') throw error
}
