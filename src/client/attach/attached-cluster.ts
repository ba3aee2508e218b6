// A cluster that another thread has opened, in this process or another one. Only that owning thread can
// change the membership, inject faults or shut the cluster down.

import { RingspunError } from '../../base/errors.js'
import type { Ring } from '../../core/ring/ring.js'
import { countersEveryMs } from '../../runtime/relay/holder-relay.js'
import { portRouterOver } from '../../runtime/threads/port-router.js'
import { call, ownThreadId } from '../../runtime/threads/rendezvous.js'
import type { AnyCluster, BucketProperties } from '../api/api.js'
import type { AttachedAdmin } from '../api/operator.js'
import type { ClusterStatus, StatusOptions } from '../api/reports.js'
import { checkBucketOptions, defaultsOf, logToStandardError } from '../arguments/options.js'
import type { Buckets } from '../catalog/buckets.js'
import type { Given } from '../catalog/given-properties.js'
import { UsageWarnings } from '../catalog/usage-warnings.js'
import type { ClientThread } from '../cluster/client-thread.js'
import { ClusterBase } from '../cluster/cluster-base.js'
import type { ClusterCore } from '../cluster/core.js'
import type { BackupSource } from '../operator/backup-thread.js'
import { statusOf } from '../operator/status.js'
import { ForwardingAdmin } from './attached-admin.js'
import { type Attachment, attachOver } from './attachment.js'
import { checkHandle } from './handle.js'

export class AttachedCluster extends ClusterBase implements AnyCluster {
  readonly admin: AttachedAdmin
  declare readonly faults: never
  declare readonly handle: never
  readonly core: ClusterCore
  protected readonly warnings: UsageWarnings

  /**
   * `backupSource` tells a backup thread how to reach the same cluster. `ownDefaults` are the bucket defaults
   * that this thread's program has passed, if it has opened the cluster itself.
   */
  constructor(
    protected attachment: Attachment,
    backupSource: () => BackupSource,
    private readonly ownDefaults?: Given,
  ) {
    super()
    this.warnings = new UsageWarnings(() => this.catalog, this.defaults.conflicts === undefined)
    const { current, activity } = attachment.client.core
    this.core = { current, activity, atClose: (end) => this.atClose(end) }
    this.admin = new ForwardingAdmin({
      core: this.core,
      attachment: () => this.attachment,
      backupSource,
      defaults: () => this.defaults,
    })
  }

  protected atClose(end: () => void): () => void {
    return this.client.core.atClose(end)
  }

  get options(): AnyCluster['options'] {
    return this.attachment.options
  }

  get ring(): Ring {
    return this.attachment.ring
  }

  protected get catalog(): Buckets {
    return this.attachment.currentBuckets()
  }

  /** The defaults of the buckets that this object creates. */
  private get defaults(): Given {
    const { passed, defaults } = this.attachment.settings
    return this.ownDefaults ?? passed ?? defaultsOf(defaults)
  }

  protected get client(): ClientThread {
    return this.attachment.client
  }

  protected useBucket(name: string, properties: Given): void {
    this.attachment.useProperties(name, properties, this.defaults)
  }

  protected async changeBucket(name: string, properties: Given): Promise<BucketProperties> {
    this.core.current.requests.check(undefined)
    const checked = checkBucketOptions(properties)
    this.leftovers?.noteOptions(name, checked)
    await this.attachment.setProperties(name, checked, this.defaults)
    return this.catalog.get(name)
  }

  status(options?: StatusOptions): ClusterStatus {
    const { ring, settings, welcome, dashboard } = this.attachment
    const { id, openedAt } = welcome
    const lagMs = welcome.relay === undefined ? 0 : 2 * countersEveryMs
    return statusOf(this.client, { ring, settings, id, openedAt, lagMs, dashboard }, options)
  }

  close(): Promise<void> {
    return this.attachment.close()
  }
}

export async function attach(handle: unknown): Promise<AttachedCluster> {
  const checked = checkHandle(handle)
  const { thread, name } = checked
  if (thread === ownThreadId) {
    throw new RingspunError(
      'handle-invalid',
      'this thread opened the cluster itself: use the object that Cluster.open returned',
    )
  }
  const port = await call(thread, name, {})
  const attachment = await attachOver(port, {
    portRouter: portRouterOver(port),
    log: logToStandardError,
    closing: (attachment, lost) => {
      const { requests } = attachment.client.core.current
      if (lost !== undefined) requests.close(new RingspunError('storage-unavailable', lost))
      void attachment.close()
    },
    closed: (attachment) => attachment.end(),
  })
  return new AttachedCluster(attachment, () => checked)
}
