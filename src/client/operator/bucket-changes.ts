// Converts a bucket to an exact one, or drops it. The owning thread first freezes the bucket: every thread
// refuses new writes to it (write-gate.ts). A conversion also waits for the earlier ones. A drop need not,
// because they never leave the generation that it discards.
//
// Invariant: one write of buckets.json commits the change. Nothing before it alters a value, and a freeze
// exists only in memory, so after a crash the bucket is either unchanged or completely changed. The
// exception is a memory-only bucket, which becomes durable in a step of its own before it becomes exact.

import { RingspunError, withRemedy } from '../../base/errors.js'
import type { Key, Millis } from '../../base/units.js'
import { transitMsOf } from '../../core/protocol/reap.js'
import { hasUnmergedSiblings } from '../../core/versions/read.js'
import { wall } from '../../runtime/threads/clock.js'
import { pollUntil } from '../../runtime/threads/poll-until.js'
import type { DiskSteps } from '../../storage/disk-steps.js'
import { KeyedMutex } from '../../transactions/keyed-mutex.js'
import type { BucketProperties } from '../api/api.js'
import type { MakeExactOptions } from '../api/operator.js'
import { checkBucketName, checkBucketOrDatabase, describe, splitKey } from '../arguments/keys.js'
import { checkFlag, checkOptions } from '../arguments/option-checks.js'
import type { Buckets } from '../catalog/buckets.js'
import { copyBucket } from '../catalog/copy-bucket.js'
import { exactVersionOf, type Given, withoutMemoryOnly } from '../catalog/given-properties.js'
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

  /** `defaults` are those of the calling program, if it is not this one. They apply to a new bucket. */
  async makeExact(name: string, options: MakeExactOptions, defaults?: Given): Promise<void> {
    const { buckets } = this.ports
    const keepLatest = checkConversion(name, options)
    const durable = withoutMemoryOnly(defaults ?? buckets.settings.passed ?? {})
    // These steps are one change, so no first write of another thread comes between them.
    const create = function* (): DiskSteps {
      if (!buckets.has(name)) yield* buckets.setSteps(name, { exact: true }, false, durable)
      // A draft could still take another mode without a conversion.
      if (buckets.drafts.has(name)) yield* buckets.record(name, defaults)
    }
    return this.exclusively(name, async () => {
      await buckets.change(name, create())
      const before = buckets.get(name)
      if (before.exact) return
      const exact = exactVersionOf(buckets.settings, name, before)
      await this.whileFrozen(name, true, () => this.convert(name, before, exact, keepLatest))
    })
  }

  private async convert(
    name: string,
    before: BucketProperties,
    exact: BucketProperties,
    keepLatest: boolean,
  ): Promise<void> {
    const { core, buckets } = this.ports
    let current = before
    const store = function* (properties: Given): DiskSteps {
      if (buckets.get(name) !== current) throw unchanged(name, 'its properties were changed meanwhile')
      core.current.requests.check(undefined)
      current = yield* buckets.setSteps(name, properties, true)
    }
    // Exact reads ignore hints, so a hinted write would be missing at first, and appear later.
    if (!(await this.ports.untilSettled()))
      throw unchanged(name, 'a node is down, is out of space, or has writes to deliver')
    await this.copy(name, before, before.conflicts === 'siblings' && !keepLatest)
    // A decider would wait in vain for a volatile version to become durable, so the promotion comes first.
    if (before.durability === 'memory') {
      // Without a directory, a bucket that has asked for 'memory' cannot take another durability yet.
      if (buckets.settings.diskless) buckets.promoted.add(name)
      else await buckets.change(name, store({ durability: exact.durability }))
    }
    try {
      if (buckets.promoted.has(name)) await this.ports.flush()
      await buckets.change(name, store(exact))
    } finally {
      if (buckets.inspect(name).durability === 'memory') buckets.promoted.delete(name)
    }
  }

  /** Copies the bucket in its present mode, so that it keeps its siblings if the conversion fails. */
  private async copy(name: string, properties: BucketProperties, refusesSiblings: boolean): Promise<void> {
    const { core, buckets } = this.ports
    let unmerged: Key | undefined
    await copyBucket(core, name, properties, transitMsOf(buckets.settings.reapAfterMs), {
      copied: () => unmerged === undefined,
      found: (key, object) => {
        if (refusesSiblings && hasUnmergedSiblings(object, wall())) unmerged ??= key
      },
    })
    if (unmerged !== undefined) throw unmergedSiblings(unmerged)
  }

  async drop(name: string): Promise<boolean> {
    const { core, buckets } = this.ports
    checkBucketName(name)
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

/** Validates the arguments of `admin.makeExact`, and returns `keepLatest`. */
export function checkConversion(name: string, options: MakeExactOptions): boolean {
  checkBucketOrDatabase(name)
  checkOptions(options, { keepLatest: checkFlag }, 'makeExact')
  return options.keepLatest === true
}

function unmergedSiblings(internal: Key): RingspunError {
  const { bucket, key: bytes } = splitKey(internal)
  const key = Buffer.from(bytes).toString()
  const reason = `bucket ${bucket} was not made exact, because the key ${describe(key)} has unmerged siblings`
  return withRemedy(
    new RingspunError('too-many-siblings', reason, { bucket, key }),
    "write each such key again with update or with the context of a get, or keep each key's latest write with { keepLatest: true } or --keep-latest",
  )
}

/** Resolves to whether this thread's writes to a frozen bucket have ended in time. */
export function writesEnded({ current: { requests } }: ClusterCore, name: string): Promise<boolean> {
  return pollUntil(requests.writesTo(name), settleMsMax)
}

function unchanged(bucket: string, why: string): RingspunError {
  return new RingspunError('unavailable', `bucket ${bucket} was not changed, because ${why}`, { bucket })
}
