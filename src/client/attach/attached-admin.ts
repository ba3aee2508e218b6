// `cluster.admin` in a thread that does not own the nodes: an attached thread, or a process that opened the
// cluster with `shared: true`. Backups and repairs run from here. The owner runs the other calls, and
// owner-calls.ts says what a handover does to each of them.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis, NodeId } from '../../base/units.js'
import { within } from '../../runtime/threads/within.js'
import type { AttachedAdmin, BackupReport, ByteStream, MakeExactOptions } from '../api/operator.js'
import type { Comparison, HintReport } from '../api/reports.js'
import { checkBucketName } from '../arguments/keys.js'
import { checkInteger } from '../arguments/option-checks.js'
import type { Given } from '../catalog/given-properties.js'
import type { ClusterCore } from '../cluster/core.js'
import type { BackupSource } from '../operator/backup-thread.js'
import { checkConversion } from '../operator/bucket-changes.js'
import { type CompareOptions, compareReplicas } from '../operator/compare.js'
import { writeBackup } from '../operator/write-backup.js'
import { paceMethods } from '../requests/pace.js'
import type { Attachment } from './attachment.js'
import type { AdminCall } from './handle.js'

/** Slightly longer than the owning thread itself waits for the nodes. */
const longMsMax: Millis = 610_000
const shortMsMax: Millis = 30_000

export interface AdminPorts {
  readonly core: ClusterCore
  readonly attachment: () => Attachment
  readonly backupSource: () => BackupSource
  /** The defaults of the buckets that this program creates. */
  readonly defaults: () => Given
}

export class ForwardingAdmin implements AttachedAdmin {
  readonly ring = ownerOnly('ring')
  readonly plan = ownerOnly('plan')
  readonly commit = ownerOnly('commit')
  readonly transfers = ownerOnly('transfers')

  constructor(private readonly ports: AdminPorts) {}

  async backup(target: string | ByteStream): Promise<BackupReport> {
    const { core } = this.ports
    core.current.requests.check(undefined)
    // The backup thread has its own attachment, which would otherwise outlive this one.
    const closing = new AbortController()
    const unsubscribe = core.atClose(() => closing.abort())
    try {
      return await writeBackup(this.ports.backupSource, target, closing.signal)
    } catch (error) {
      if (!closing.signal.aborted) throw error
      throw new RingspunError('closed', 'the cluster was closed before the backup was complete')
    } finally {
      unsubscribe()
    }
  }

  repair(options: CompareOptions = {}): Promise<Comparison> {
    const attachment = this.ports.attachment()
    const finishCopies = () => attachment.askOwningThread({ type: 'finish-copies' })
    const replicaCount = attachment.currentBuckets().replicasMax()
    return compareReplicas(this.ports.core, replicaCount, 'repair', options, finishCopies)
  }

  async makeExact(bucket: string, options: MakeExactOptions = {}): Promise<void> {
    const keepLatest = checkConversion(bucket, options)
    const defaults = this.ports.defaults()
    return this.forward({ method: 'makeExact', bucket, keepLatest, defaults }, longMsMax)
  }

  async dropBucket(bucket: string): Promise<boolean> {
    checkBucketName(bucket)
    return this.forward({ method: 'dropBucket', bucket }, shortMsMax)
  }

  flush(): Promise<void> {
    return this.forward({ method: 'flush' }, longMsMax)
  }

  hints(): Promise<readonly HintReport[]> {
    return this.forward({ method: 'hints' }, shortMsMax)
  }

  pauseHints(owner: NodeId): Promise<void> {
    return this.operateHints('pauseHints', owner)
  }

  resumeHints(owner: NodeId): Promise<void> {
    return this.operateHints('resumeHints', owner)
  }

  dropHints(owner: NodeId): Promise<void> {
    return this.operateHints('dropHints', owner)
  }

  private async operateHints(method: `${'pause' | 'resume' | 'drop'}Hints`, owner: NodeId): Promise<void> {
    await this.forward({ method, owner: checkInteger('node', owner, 1, limits.nodesMax) }, shortMsMax)
  }

  private async forward<R>(call: AdminCall, ms: Millis): Promise<R> {
    this.ports.core.current.requests.check(undefined)
    const late = () => new RingspunError('deadline', `admin.${call.method} got no response in ${ms} ms`)
    return within(this.ports.attachment().askOwningThread<R>({ type: 'admin', call }), { ms, late })
  }
}

paceMethods(ForwardingAdmin.prototype, [
  'backup',
  'repair',
  'makeExact',
  'dropBucket',
  'flush',
  'hints',
  'pauseHints',
  'resumeHints',
  'dropHints',
])

/** Three membership calls are synchronous and cannot be forwarded. The fourth, `commit`, needs a plan. */
function ownerOnly(method: string): never {
  const refuse = () => {
    const reason = `admin.${method} is only available in the thread that owns the nodes: run \`ringspun ${method} --dir DIR\``
    throw new RingspunError('owner-only', reason, { method })
  }
  return refuse as never
}
