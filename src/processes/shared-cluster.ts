// The object that `Cluster.open({ shared: true })` returns: a handle on this thread's attachment to the
// holder process (holder-link.ts). Every call returns a new handle, and the handles of one thread share the
// attachment.
//
// Invariant: closing a handle ends everything that was created through it (buckets, caches, tiers, watches
// and subscriptions), and nothing that was created through another handle.

import type { Millis } from '../base/units.js'
import type { BucketProperties } from '../client/api/api.js'
import { AttachedCluster } from '../client/attach/attached-cluster.js'
import type { Attachment } from '../client/attach/attachment.js'
import type { ReopenedCache } from '../client/cache/cache.js'
import { LeftoverOptions } from '../client/catalog/leftover-options.js'
import type { ClusterCore } from '../client/cluster/core.js'
import { pollUntil } from '../runtime/threads/poll-until.js'
import { within } from '../runtime/threads/within.js'
import type { SharedClusterOptions } from './api.js'

/** How long `close` waits for requests in flight, and for tiers to write what they have buffered. */
const closeMsMax: Millis = 10_000

/** The methods that a handle needs from its link. */
export interface HandleOwner {
  /** Registers a cache to be reopened whenever a new holder takes over. */
  cacheOpened(cache: ReopenedCache, handle: SharedCluster): void
  /** Resolves when `drain` has or, for the last handle, when the thread has detached. */
  removeHandle(handle: SharedCluster, drain: () => Promise<unknown>): Promise<unknown>
  /** Options with which another thread opens the same cluster. They can be cloned. */
  optionsForThread(): SharedClusterOptions
}

export class SharedCluster extends AttachedCluster {
  /** The subscribers of `core.atClose`. */
  private readonly onClose = new Set<() => void>()
  private closing: Promise<void> | undefined
  private isClosed = false

  constructor(private readonly owner: HandleOwner) {
    super(() => owner.optionsForThread())
  }

  override use(attachment: Attachment): this {
    super.use(attachment)
    this.leftovers ??= new LeftoverOptions(() => this.catalog)
    this.replace({ atClose: (end) => this.atClose(end) })
    if (this.isClosed) this.refuseNewCalls()
    else this.replace({ caches: this.core.caches.forHandle() })
    return this
  }

  /** Buckets and caches keep a reference to the core, so its parts are replaced in place. */
  private replace(parts: Partial<ClusterCore>): void {
    Object.assign(this.core, parts)
  }

  private atClose(end: () => void): () => void {
    if (this.isClosed) end()
    else this.onClose.add(end)
    return () => this.onClose.delete(end)
  }

  cacheOpened(cache: ReopenedCache): void {
    if (!this.isClosed) this.owner.cacheOpened(cache, this)
  }

  protected override useBucket(name: string, properties: Partial<BucketProperties>): void {
    if (!this.isClosed) super.useBucket(name, properties)
  }

  override close(): Promise<void> {
    // Gets that were called earlier are read first. Their merge functions may call `close` too.
    if (!this.isClosed) this.core.group?.read()
    this.closing ??= this.closeHandle()
    return this.closing
  }

  private refuseNewCalls(): void {
    const { core, catalog: buckets } = this
    this.replace({
      requests: core.requests.closedCopy(),
      // A closed handle must not create a bucket in the table that it shares with open ones.
      propertiesOf: (name) => buckets.inspect(name),
    })
  }

  private async closeHandle(): Promise<void> {
    const { core } = this
    const { requests } = core
    this.isClosed = true
    this.refuseNewCalls()
    for (const end of [...this.onClose]) end()
    // The subscribers may have asked for a delay.
    const haveEnded = requests.snapshot()
    const released = core.caches.release(core.requests.refuseNew()).catch(() => {})
    const finished = this.owner.removeHandle(this, () => pollUntil(haveEnded, closeMsMax))
    await Promise.all([finished, within(released, { ms: closeMsMax })])
  }
}
