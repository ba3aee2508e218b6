// The object that `Cluster.open({ shared: true })` returns: a handle on this thread's attachment to the
// holder process (holder-link.ts). Every call returns a new handle, and the handles of one thread share the
// attachment.
//
// Invariant: closing a handle ends everything that was created through it (buckets, caches, tiers, watches
// and subscriptions), and nothing that was created through another handle.

import { isPreviousHolder } from '../base/previous-release.js'
import type { Millis } from '../base/units.js'
import type { BucketProperties } from '../client/api/api.js'
import { isCacheBucket } from '../client/arguments/keys.js'
import { checkBucketOptions } from '../client/arguments/options.js'
import { AttachedCluster } from '../client/attach/attached-cluster.js'
import type { Attachment } from '../client/attach/attachment.js'
import type { ReopenedCache } from '../client/cache/cache.js'
import { CacheCalls } from '../client/cache/thread/calls.js'
import { definedOf, type Given } from '../client/catalog/given-properties.js'
import { isManaged } from '../client/catalog/internal-buckets.js'
import { LeftoverOptions } from '../client/catalog/leftover-options.js'
import type { CoreParts } from '../client/cluster/core.js'
import { finishCalls } from '../client/requests/finish-calls.js'
import { within } from '../runtime/threads/within.js'
import type { SharedClusterOptions } from './api.js'
import { missingDurability } from './holder-options.js'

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
  private readonly cacheCalls = new CacheCalls()
  /** The buckets of this handle that need the durability that it was opened with. */
  private readonly durableBuckets = new Set<string>()
  private closing: Promise<void> | undefined
  private isClosed = false

  constructor(
    private readonly owner: HandleOwner,
    attachment: Attachment,
    /** The program's bucket defaults. A command has none. */
    private readonly passed: Given | undefined,
  ) {
    super(attachment, () => owner.optionsForThread(), passed)
    this.leftovers = new LeftoverOptions(() => this.catalog)
    this.use(attachment)
  }

  /** Points this handle, and with it all its buckets and caches, at the nodes of an attachment. */
  use(attachment: Attachment): void {
    this.attachment = attachment
    const { current } = attachment.client.core
    this.core.current = this.isClosed
      ? this.refusing(current)
      : { ...current, caches: current.caches.forHandle(this.cacheCalls) }
  }

  protected override atClose(end: () => void): () => void {
    if (this.isClosed) end()
    else this.onClose.add(end)
    return () => this.onClose.delete(end)
  }

  cacheOpened(cache: ReopenedCache): void {
    if (!this.isClosed) this.owner.cacheOpened(cache, this)
  }

  protected override useBucket(name: string, properties: Given): void {
    if (this.isClosed) return
    const isNew = this.catalog.givenOf(name) === undefined
    super.useBucket(name, this.withDurability(name, properties))
    if (isNew && isPreviousHolder(this.attachment.settings) && this.catalog.givenOf(name) !== undefined)
      this.useBucket(name, {})
  }

  protected override async changeBucket(name: string, properties: Given): Promise<BucketProperties> {
    return super.changeBucket(name, this.withDurability(name, checkBucketOptions(properties)))
  }

  /** Gives an existing bucket its own durability if the holder's default is weaker than this handle's. */
  private withDurability(name: string, properties: Given): Given {
    if (this.passed === undefined || isCacheBucket(name) || isManaged(name, properties)) return properties
    this.durableBuckets.add(name)
    const stored = this.catalog.givenOf(name)
    if (stored === undefined) return properties
    const own = { ...stored, ...definedOf(properties) }
    const missing = missingDurability({ durability: 'disk', ...this.passed }, this.options, own)
    if (missing !== undefined) this.warnOfOwnDurability(name, own, missing)
    return { ...properties, ...missing }
  }

  private warnOfOwnDurability(name: string, own: Given, missing: Given): void {
    const { durability } = this.options
    // A bucket with a home is on disk in any case.
    if (own.home === 'all' && durability === 'memory') return
    const previous = `durability: '${durability}'${missing.dw === undefined ? '' : ', dw: 0'}`
    const mode = own.exact === true && durability === 'memory' ? 'exact: false, ' : ''
    const undo = `call cluster.setBucket('${name}', { ${mode}${previous} })`
    this.attachment.settings.log(
      'warn',
      `bucket ${name} gets durability 'disk' as its own, stored setting, because this process has durability '${this.passed?.durability ?? 'disk'}' and the holder process has '${durability}'. To undo this, ${undo}. To avoid it, pass the same options in all programs`,
    )
  }

  /** Call this after a change of holder: a server or the previous release may have a weaker default. */
  restoreDurability(): void {
    for (const name of this.durableBuckets) {
      try {
        if (!this.catalog.dropped.has(name)) this.useBucket(name, {})
      } catch (error) {
        this.attachment.settings.log(
          'error',
          `bucket ${name} is no longer durable: ${(error as Error).message}`,
        )
      }
    }
  }

  override close(): Promise<void> {
    // Gets that were called earlier are read first. Their merge functions may call `close` too.
    if (!this.isClosed) this.core.current.pausedReads.finish()
    this.closing ??= this.closeHandle()
    return this.closing
  }

  /** Returns the parts of a closed handle, which refuse new calls and let earlier ones finish. */
  private refusing(parts: CoreParts): CoreParts {
    const { catalog } = this
    // A closed handle must not create a bucket in the catalog that it shares with open ones.
    return { ...parts, requests: parts.requests.closedCopy(), propertiesOf: (name) => catalog.inspect(name) }
  }

  private async closeHandle(): Promise<void> {
    const { core } = this
    const { requests } = core.current
    this.isClosed = true
    core.current = this.refusing(core.current)
    for (const end of [...this.onClose]) end()
    const allowClose = requests.delayClose()
    const released = core.current.caches
      .release(core.current.requests.refuseNew(), closeMsMax)
      .then(allowClose, allowClose)
    // The subscribers may have asked for a delay too.
    const haveEnded = requests.snapshot()
    const finished = this.owner.removeHandle(this, () => finishCalls(requests.writes, haveEnded, closeMsMax))
    await Promise.all([finished, within(released, { ms: closeMsMax }).then(allowClose)])
  }
}
