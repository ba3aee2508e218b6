// Converts a bucket to an exact one, or drops it. The owning thread first freezes the bucket: every thread
// refuses new writes to it (write-gate.ts). A conversion also waits for the earlier ones. A drop need not,
// because they never leave the generation that it discards.
//
// Invariant: one write of buckets.json commits the change. Nothing before it alters a value, and a freeze
// exists only in memory, so after a crash the bucket is either unchanged or completely changed.

import { RingspunError, withRemedy } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { transitMsOf } from '../../core/protocol/reap.js'
import { pollUntil } from '../../runtime/threads/poll-until.js'
import type { DiskSteps } from '../../storage/disk-steps.js'
import { KeyedMutex } from '../../transactions/keyed-mutex.js'
import { checkBucketName } from '../arguments/keys.js'
import type { Buckets } from '../catalog/buckets.js'
import { copyBucket } from '../catalog/copy-bucket.js'
import { exactVersionOf } from '../catalog/given-properties.js'
import { locksBucket } from '../catalog/internal-buckets.js'
import type { ClusterCore } from '../cluster/core.js'

/** How long a change waits for the writes in flight, and then for the nodes to settle. */
export const settleMsMax: Millis = 10_000

interface ChangePorts {
  readonly core: ClusterCore
  readonly buckets: Buckets
  readonly untilSettled: () => Promise<boolean>
  readonly flush: () => Promise<void>
  /** See `announceBucket` in attach/attached-threads.ts. */
  readonly announce: (name: string, drains: boolean) => Promise<boolean>
}

export class BucketChanges {
  private readonly changes = new KeyedMutex()

  constructor(private readonly ports: ChangePorts) {}

  makeExact(name: string): Promise<void> {
    const { core, buckets } = this.ports
    return this.exclusively(name, async () => {
      if (!buckets.has(name))
        return void (await buckets.change(name, buckets.setSteps(name, { exact: true })))
      const before = buckets.get(name)
      if (before.exact) return
      const exact = exactVersionOf(buckets.settings, name, before)
      const commit = function* (): DiskSteps {
        if (buckets.get(name) !== before) throw unchanged(name, 'its properties were changed meanwhile')
        core.current.requests.check(undefined)
        yield* buckets.setSteps(name, exact, true)
      }
      await this.whileFrozen(name, true, async () => {
        // Exact reads ignore hints, so a hinted write would be missing at first, and appear later.
        if (!(await this.ports.untilSettled()))
          throw unchanged(name, 'a node is down, is out of space, or has writes to deliver')
        if (buckets.promoted.has(name)) await this.ports.flush()
        await copyBucket(core, name, exact, transitMsOf(buckets.settings.reapAfterMs))
        await buckets.change(name, commit())
      })
    })
  }

  drop(name: string): Promise<boolean> {
    const { core, buckets } = this.ports
    return this.exclusively(name, async () => {
      if (name === 'default' || name === locksBucket) {
        const error = new RingspunError('option-invalid', `bucket ${name} cannot be dropped`, {
          bucket: name,
        })
        throw withRemedy(error, 'use clear() to remove its keys')
      }
      if (!buckets.has(name)) return false
      await this.whileFrozen(name, false, () => buckets.change(name, buckets.drop(name)))
      core.current.events.bucketCleared()
      return true
    })
  }

  private async exclusively<R>(name: string, change: () => Promise<R>): Promise<R> {
    checkBucketName(name)
    const place = this.changes.join([name])
    try {
      await place.ready
      // An earlier call may still be creating the bucket.
      await this.ports.buckets.queue.drained()
      this.ports.core.current.requests.check(undefined)
      return await change()
    } finally {
      place.leave()
    }
  }

  private async whileFrozen(name: string, drains: boolean, change: () => Promise<void>): Promise<void> {
    const { core, buckets, announce } = this.ports
    buckets.frozen.add(name)
    try {
      const confirmed = await Promise.all([announce(name, drains), !drains || writesEnded(core, name)])
      core.current.requests.check(undefined)
      if (confirmed.includes(false)) throw unchanged(name, 'a client is still writing to it')
      await change()
    } finally {
      buckets.frozen.delete(name)
      // A thread that is slow to confirm keeps refusing writes until it has the new state.
      await announce(name, false)
    }
  }
}

/** Resolves to whether this thread's writes to a frozen bucket have ended in time. */
export function writesEnded({ current: { requests } }: ClusterCore, name: string): Promise<boolean> {
  return pollUntil(requests.writesTo(name), settleMsMax)
}

function unchanged(bucket: string, why: string): RingspunError {
  return new RingspunError('unavailable', `bucket ${bucket} was not changed, because ${why}`, { bucket })
}
