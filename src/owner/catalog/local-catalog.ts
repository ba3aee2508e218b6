// The catalog as the owning thread's own requests see it. As in an attached thread, new properties apply to
// the very next call, and the bucket's writes wait for the disk so that the thread need not.
//
// Invariant: no write leaves this thread while properties that it may depend on are not on disk. If they
// cannot be stored, the waiting writes are refused.

import type { RingspunError } from '../../base/errors.js'
import { bucketOf } from '../../base/internal-key.js'
import { attempt } from '../../base/system/attempt.js'
import type { BucketProperties } from '../../client/api/api.js'
import type { Buckets } from '../../client/catalog/buckets.js'
import { conformed } from '../../client/catalog/conform.js'
import { definedOf, type Given } from '../../client/catalog/given-properties.js'
import { isManaged } from '../../client/catalog/internal-buckets.js'
import { keepQuorums, type StoredQuorums } from '../../client/catalog/stored-quorums.js'
import { type GatePorts, interceptsWrite, refusedRequest } from '../../client/catalog/write-gate.js'
import type { Envelope } from '../../core/protocol/envelope.js'
import type { DiskSteps } from '../../storage/disk-steps.js'

/** The properties that a bucket will have once this thread's changes, `asked`, are stored. */
interface Preview {
  readonly asked: Given
  readonly properties: BucketProperties
}

/** The requests that wait for a bucket's unstored changes. */
interface Held {
  changes: number
  /** Whether they are the first writes, which may have been built from a draft. */
  isFirst: boolean
  readonly requests: Envelope[]
}

export class LocalCatalog implements GatePorts {
  readonly storedQuorums: StoredQuorums = new Map()
  private readonly previews = new Map<string, Preview>()
  private readonly held = new Map<string, Held>()

  constructor(
    readonly buckets: Buckets,
    private readonly send: (request: Envelope) => void,
    readonly reply: (response: Envelope) => void,
  ) {}

  propertiesOf(name: string): BucketProperties {
    return (this.previews.size === 0 && this.buckets.find(name)) || this.expectedProperties(name)
  }

  private expectedProperties(name: string): BucketProperties {
    if (!this.buckets.has(name) && !this.buckets.dropped.has(name) && isManaged(name)) this.useManaged(name)
    return this.previews.get(name)?.properties ?? this.buckets.get(name)
  }

  /** Creates a bucket for locks or transactions. If that fails, its writes report the error. */
  useManaged(name: string): void {
    if (!this.buckets.isManaged(name) && !this.previews.has(name))
      this.set(name, { exact: true }).catch(() => {})
  }

  /** Resolves when the properties are stored. */
  set(name: string, asked: Given): Promise<BucketProperties> {
    const preview = this.previewOf(name, asked)
    if (preview !== undefined) this.previews.set(name, preview)
    const known = this.buckets.find(name)
    if (preview && known) keepQuorums(this.storedQuorums, name, known, preview.properties)
    const stored = this.buckets.change(name, this.store(name, asked, preview))
    if (preview !== undefined) this.holdWrites(name, stored)
    return stored
  }

  /** Returns undefined if the call changes nothing. */
  private previewOf(name: string, change: Given): Preview | undefined {
    const earlier = this.previews.get(name)
    const asked = { ...earlier?.asked, ...definedOf(change) }
    // The catalog validates the change again when its turn comes, and that error reaches the caller.
    const properties = attempt(() => this.buckets.preview(name, asked))
    if (earlier === undefined && properties === this.buckets.find(name)) return undefined
    return properties && { asked, properties }
  }

  private *store(name: string, asked: Given, preview: Preview | undefined): DiskSteps<BucketProperties> {
    try {
      return yield* this.buckets.setSteps(name, asked)
    } finally {
      if (this.previews.get(name) === preview) this.previews.delete(name)
      if (!this.previews.has(name)) this.storedQuorums.delete(name)
    }
  }

  readonly record = (name: string): void => {
    if (this.buckets.tryRecord(name)) return
    this.holdWrites(name, this.buckets.queue.run(this.buckets.record(name))).isFirst = true
  }

  /** Stores a new bucket ahead of a clear or a transaction, whose own changes enter the queue later. */
  endDraft(name: string): void {
    if (this.buckets.isUnwritten(name) && this.buckets.drafts.appliesTo(name)) this.record(name)
  }

  /** Returns true if the request was refused, was replaced or has to wait. */
  intercept(envelope: Envelope): boolean {
    return this.holds(envelope) || interceptsWrite(this, envelope) || this.holds(envelope)
  }

  submit(request: Envelope): void {
    if (!this.intercept(request)) this.send(request)
  }

  /** Whether the bucket's writes wait until its properties are stored. */
  holdsWrites(name: string): boolean {
    return this.held.size > 0 && this.held.has(name)
  }

  private holds(envelope: Envelope): boolean {
    if (this.held.size === 0) return false
    const { message } = envelope
    if (message.type !== 'put' && message.type !== 'get') return false
    const held = this.held.get(bucketOf(message.key))
    // A read waits only to keep its place behind a write, or to learn the mode of a new bucket.
    if (held === undefined || (message.type === 'get' && held.requests.length === 0 && !held.isFirst))
      return false
    held.requests.push(envelope)
    return true
  }

  private holdWrites(name: string, stored: Promise<unknown>): Held {
    const held = this.held.get(name) ?? { changes: 0, isFirst: false, requests: [] }
    this.held.set(name, held)
    held.changes++
    const ended = (error?: RingspunError) => {
      if (--held.changes === 0) this.held.delete(name)
      for (const waiting of held.requests.splice(0)) {
        const request = held.isFirst ? conformed(waiting, this.propertiesOf(name)) : waiting
        if (error && request.message.type === 'put')
          this.reply(refusedRequest(request, error.code, error.message))
        else this.submit(request)
      }
    }
    stored.then(() => ended(), ended)
    return held
  }
}
