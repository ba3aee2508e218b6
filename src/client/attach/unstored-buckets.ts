// Bucket properties that an attached thread already uses, but that the owning thread has not stored yet.
// `cluster.bucket()` is synchronous and cannot wait for the disk, so the writes to that bucket wait instead.
//
// Invariant: no write leaves this thread while properties that it may depend on are not on disk. If they
// cannot be stored, the waiting writes are refused, and the next write tries to store them again.

import { withQuorums } from '../../actors/current-quorums.js'
import { RingspunError } from '../../base/errors.js'
import { bucketOf } from '../../base/internal-key.js'
import { isPreviousHolder } from '../../base/previous-release.js'
import { attempt } from '../../base/system/attempt.js'
import type { RequestId } from '../../base/units.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { Get } from '../../core/protocol/read.js'
import { isExact, type Put } from '../../core/protocol/write.js'
import type { Buckets } from '../catalog/buckets.js'
import { conformed } from '../catalog/conform.js'
import type { Given } from '../catalog/given-properties.js'
import { isPlainCache } from '../catalog/internal-buckets.js'
import { keepQuorums, type StoredQuorums } from '../catalog/stored-quorums.js'
import { refusedRequest } from '../catalog/write-gate.js'
import { bucketOfRequest } from '../home/catching-up.js'
import type { UnstoredProperties } from '../requests/deferred-requests.js'
import type { BucketStored, Failure } from './handle.js'

/** The reason why the owning thread did not store the properties, and the properties that it has instead. */
export interface NotStored extends Failure {
  /** Undefined if the bucket does not exist. */
  readonly stored: Given | undefined
}

interface PropertyChange {
  readonly properties: Given
  /** The bucket defaults of the calling program, which apply if the bucket is new. */
  readonly defaults: Given
  /** Set if the change only records the bucket, ahead of its first write. */
  readonly isWritten?: true
  /** The caller of `setBucket`. A change without one belongs to a `Bucket` object, and outlives a failure. */
  readonly caller?: { resolve(): void; reject(error: RingspunError): void }
}

interface Unstored {
  /** In call order. Only the first one is ever in flight. */
  changes: PropertyChange[]
  /** Only the IDs, so that a request that fails meanwhile frees its value. */
  waiting: RequestId[]
  isInFlight: boolean
  /** Whether the waiting requests may have been built before this thread knew that the bucket exists. */
  isFirst: boolean
  /** The result of the last attempt to store the first change. */
  failure: NotStored | undefined
}

export interface UnstoredPorts {
  readonly buckets: Buckets
  /** Without a data directory nothing is stored, and writes wait only for `record` and new quorums. */
  readonly hasDirectory: boolean
  /** Asks the owning thread to store the properties. Never calls back once that thread is gone. */
  readonly store: (
    name: string,
    change: PropertyChange,
    done: (failure: NotStored | undefined) => void,
  ) => void
  /** Returns undefined if the request has ended. */
  readonly envelopeOf: (request: RequestId) => Envelope | undefined
  readonly send: (request: Envelope) => void
  readonly reply: (response: Envelope) => void
  readonly logError: (text: string) => void
}

export class UnstoredBuckets implements UnstoredProperties {
  readonly storedQuorums: StoredQuorums = new Map()
  private readonly unstored = new Map<string, Unstored>()
  /** The exact buckets whose requests may have been built with quorums that were never stored. */
  private readonly reverted = new Set<string>()

  constructor(private readonly ports: UnstoredPorts) {}

  /** Applies a new `Bucket` object's properties. Throws if this thread can tell that they are invalid. */
  use(name: string, properties: Given, defaults: Given): void {
    const { buckets } = this.ports
    this.dropRejected(name)
    const last = this.unstored.get(name)?.changes.at(-1)
    const isKnown = buckets.givenOf(name) !== undefined
    if (isKnown && !buckets.isChange(name, properties) && last?.caller === undefined) return
    const wasDropped = buckets.dropped.has(name)
    const change = { properties, defaults }
    this.apply(name, change)
    // The owning thread learns of a bucket without options at its first write.
    if (wasDropped || buckets.givenOf(name) !== undefined) this.enqueue(name, change)
  }

  /** Applies the properties at once, and resolves when they are stored. A failure reverts them. */
  set(name: string, properties: Given, defaults: Given): Promise<void> {
    return new Promise((resolve, reject) => {
      this.dropRejected(name)
      const change = { properties, defaults, caller: { resolve, reject } }
      this.apply(name, change)
      this.enqueue(name, change)
    })
  }

  /** Applies properties that the owning thread has accepted. Unsent changes stay on top of them. */
  decided({ bucket: [name, properties], isWhole = false, draft }: BucketStored): void {
    this.ports.buckets.follow(name, properties, isWhole, draft)
    const kept = this.storedQuorums.get(name)
    if (kept !== undefined) {
      const { n = kept.n, r = kept.r, w = kept.w } = properties
      this.storedQuorums.set(name, { ...kept, n, r: Math.min(r, n), ...(kept.w && w && { w }) })
    }
    for (const change of this.unstored.get(name)?.changes.slice(isWhole ? 0 : 1) ?? [])
      this.reapply(name, change)
  }

  /** Makes the bucket's writes wait until the owning thread has recorded it. */
  record(name: string): void {
    const { buckets } = this.ports
    buckets.get(name)
    const change = {
      properties: {},
      defaults: buckets.drafts.get(name)?.defaults ?? {},
      isWritten: true,
    } as const
    this.apply(name, change)
    this.enqueue(name, change)
  }

  /** Has a new bucket stored ahead of a clear or a transaction, which the owning thread is asked for next. */
  endDraft(name: string): void {
    if (this.ports.buckets.drafts.has(name)) this.record(name)
  }

  /** Returns true if the request has to wait. It is then sent or refused later. */
  intercept(envelope: Envelope): boolean {
    if (this.reverted.size > 0 && !this.holdsWrites(bucketOfRequest(envelope.message) ?? ''))
      return this.correctQuorums(envelope)
    if (this.unstored.size === 0) return false
    const { message } = envelope
    if (message.type !== 'put' && message.type !== 'get') return false
    const name = bucketOf(message.key)
    const bucket = this.unstored.get(name)
    if (bucket === undefined || !this.holdsWrites(name)) return false
    // A read waits only to keep its place behind a write, or to learn the mode of a new bucket.
    if (message.type === 'get' && bucket.waiting.length === 0 && !bucket.isFirst) return false
    bucket.waiting.push(envelope.request)
    this.storeNext(name, bucket)
    return true
  }

  /** Returns true if it has sent the request, with its bucket's present quorums instead of its own. */
  private correctQuorums(envelope: Envelope): boolean {
    const { message } = envelope
    if ((message.type !== 'put' && message.type !== 'get') || !isExact(message)) return false
    const name = bucketOf(message.key)
    if (!this.reverted.has(name)) return false
    this.ports.send(withQuorums(envelope as Envelope<Get | Put>, this.ports.buckets.inspect(name)))
    return true
  }

  /** Whether the owning thread has yet to tell this one which kind of bucket its writes go to. */
  awaitsCreation(name: string): boolean {
    return this.ports.buckets.drafts.has(name) || this.unstored.get(name)?.isFirst === true
  }

  holdsWrites(name: string): boolean {
    const bucket = this.unstored.size === 0 ? undefined : this.unstored.get(name)
    if (bucket === undefined || bucket.changes.every(({ properties }) => isPlainCache(name, properties)))
      return false
    const awaitsQuorums = this.storedQuorums.has(name) || this.ports.buckets.isManaged(name)
    return this.ports.hasDirectory || bucket.isFirst || awaitsQuorums
  }

  retry(name: string): void {
    const bucket = this.unstored.get(name)
    if (bucket !== undefined) this.storeNext(name, bucket)
  }

  failureOf(name: string): NotStored | undefined {
    const bucket = this.unstored.get(name)
    return bucket?.isInFlight ? undefined : bucket?.failure
  }

  /** Hands the changes to this attachment's replacement. `Requests` moves or fails the waiting requests. */
  moveTo(next: UnstoredBuckets): void {
    for (const [name, { changes, isFirst }] of this.unstored) {
      for (const change of changes) {
        next.reapply(name, change)
        next.enqueue(name, change, isFirst)
      }
    }
    // A draft without options is not in buckets.json. The others have just been opened with their options.
    const { drafts, creations } = this.ports.buckets
    for (const [name, { defaults }] of drafts)
      if (
        !this.unstored.has(name) &&
        (next.ports.buckets.creations.get(name) ?? 0) <= (creations.get(name) ?? 0)
      )
        attempt(() => next.use(name, {}, defaults))
    this.unstored.clear()
  }

  /** Rejects the `setBucket` calls that are still waiting. */
  close(errorOf: (bucket: string) => RingspunError): void {
    for (const [name, { changes }] of this.unstored)
      for (const { caller } of changes) caller?.reject(errorOf(name))
    this.unstored.clear()
  }

  private apply(name: string, { properties, defaults, isWritten }: PropertyChange): void {
    const { buckets } = this.ports
    if (isWritten) return buckets.queue.runNow(buckets.record(name, defaults))
    const isNew = buckets.isUnwritten(name) && buckets.drafts.appliesTo(name, properties)
    const before = isNew ? undefined : buckets.inspect(name)
    const after = buckets.set(name, properties, false, defaults)
    if (before !== undefined) keepQuorums(this.storedQuorums, name, before, after)
  }

  private enqueue(name: string, change: PropertyChange, isFirst = change.isWritten === true): void {
    const bucket = this.unstored.get(name) ?? {
      changes: [],
      waiting: [],
      isInFlight: false,
      isFirst: false,
      failure: undefined,
    }
    this.unstored.set(name, bucket)
    // Such a holder may already have the bucket with siblings, without having announced it.
    const mayBeRefused = change.properties.exact === true && isPreviousHolder(this.ports.buckets.settings)
    bucket.isFirst ||= isFirst || mayBeRefused
    bucket.changes.push(change)
    this.storeNext(name, bucket)
  }

  private storeNext(name: string, bucket: Unstored): void {
    if (bucket.isInFlight) return
    const [change] = bucket.changes
    if (change === undefined) {
      this.unstored.delete(name)
      this.storedQuorums.delete(name)
      for (const envelope of this.takeWaiting(bucket))
        this.ports.send(bucket.isFirst ? conformed(envelope, this.ports.buckets.inspect(name)) : envelope)
      return
    }
    bucket.isInFlight = true
    this.ports.store(name, change, (failure) => {
      bucket.isInFlight = false
      if (failure !== undefined) return this.failed(name, bucket, failure)
      bucket.failure = undefined
      bucket.changes.shift()?.caller?.resolve()
      this.storeNext(name, bucket)
    })
  }

  private takeWaiting({ waiting }: Unstored): Envelope[] {
    return waiting.splice(0).flatMap((request) => this.ports.envelopeOf(request) ?? [])
  }

  private failed(name: string, bucket: Unstored, failure: NotStored): void {
    const { code, reason, details } = failure
    const [first] = bucket.changes as [PropertyChange]
    for (const envelope of this.takeWaiting(bucket)) this.refuse(envelope, failure)
    if (first.caller !== undefined) {
      first.caller.reject(new RingspunError(code, reason, details))
      this.revert(name, bucket, failure, bucket.changes.slice(1))
      return this.storeNext(name, bucket)
    }
    if (bucket.failure?.reason !== reason) this.ports.logError(reason)
    bucket.failure = failure
    // Later changes build on this one, so they fail with it.
    for (const { caller } of bucket.changes) caller?.reject(new RingspunError(code, reason, details))
    const kept = bucket.changes.filter(({ caller }) => caller === undefined)
    if (kept.length < bucket.changes.length) this.revert(name, bucket, failure, kept)
  }

  /** A get goes ahead, unless it is an exact one that could discard the siblings of the stored bucket. */
  private refuse(envelope: Envelope, { code, reason, stored }: NotStored): void {
    const { message } = envelope
    if (message.type === 'get' && (!isExact(message) || stored === undefined || stored.exact === true))
      this.ports.send(envelope)
    else this.ports.reply(refusedRequest(envelope, code, reason))
  }

  /** Invalid properties are never stored, so the next call that opens or changes the bucket discards them. */
  private dropRejected(name: string): void {
    const bucket = this.unstored.get(name)
    const failure = bucket?.failure
    if (bucket === undefined || failure === undefined) return
    if (failure.code === 'storage-unavailable' || failure.code === 'holder-version' || bucket.isInFlight)
      return
    bucket.failure = undefined
    this.revert(name, bucket, failure, bucket.changes.slice(1))
    this.storeNext(name, bucket)
  }

  /** Returns to the stored properties, with the `kept` changes on top. */
  private revert(name: string, bucket: Unstored, { stored }: NotStored, kept: PropertyChange[]): void {
    bucket.changes = kept
    if (this.storedQuorums.get(name)?.w !== undefined) this.reverted.add(name)
    this.ports.buckets.reset(name, stored)
    for (const change of kept) this.reapply(name, change)
  }

  private reapply(name: string, change: PropertyChange): void {
    // The owning thread rejects an invalid change for the same reason, and that reaches the caller.
    attempt(() => this.apply(name, change))
  }
}
