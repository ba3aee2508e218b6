// One owner's claim to a lock: a key of an exact bucket that holds the owner's ID and `ttl` as a string, and
// expires unless it is renewed. Its requests are accepted even while the cluster is closing.
//
// Invariants: every write is conditional on the version that was just read, so an owner never overwrites or
// deletes a claim that is in use. The steps of a lease run one at a time, so no write follows the release.

import { isTemporary, RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { randomUUID } from '../../base/system/entropy.js'
import type { Key, Millis } from '../../base/units.js'
import type { Context, StoredObject } from '../../core/versions/object.js'
import { now, wall } from '../../runtime/threads/clock.js'
import { type ExactKeys, isLive, type Value, valueIn } from '../../transactions/exact-keys.js'
import { keyText } from '../arguments/keys.js'
import { homeLocksBucket, locksBucket } from '../catalog/internal-buckets.js'
import { encodings } from '../values/codec.js'

export const ttlDefault: Millis = 10_000
/** The longest pause between two attempts to acquire or renew a lock. */
export const pollMsMax: Millis = 20
/** The timeout of one attempt to renew or release a lock. */
const stepMsMax: Millis = 5_000
/** An owner stops trusting its lease this share of `ttl` before it expires. */
const safetyShare = 0.1
/** Older claims have no `ttl`. Any other value was written by hand, and keeps its expiry. */
const claimFormat = /^[0-9a-f-]{36}(?: (\d+))?$/

/** The owners among which a lock is exclusive. */
export interface LockScope {
  readonly bucket: string
  readonly ttlDefault: Millis
  /** An owner relies on a write of its claim for at most this long, whatever its `ttl`. */
  readonly leaseMsMax: Millis
}

export const thisHost: LockScope = { bucket: locksBucket, ttlDefault, leaseMsMax: Number.POSITIVE_INFINITY }
/** The default `ttl` leaves 17 seconds for a renewal, which outlasts a leader election in the home. */
export const allHosts: LockScope = {
  bucket: homeLocksBucket,
  ttlDefault: limits.homeLeaseMsMax,
  leaseMsMax: limits.homeLeaseMsMax,
}

/** An attempt to renew or release a lock can also time out while the host is catching up with its home. */
export function isRetryableStep(error: unknown): boolean {
  return (error instanceof RingspunError && error.code === 'home-not-ready') || isTemporary(error)
}

interface Found {
  readonly key: Key
  readonly object: StoredObject | undefined
  /** Undefined if the lock is free. */
  readonly value: Value | undefined
  readonly claim: string
}

export class LockLease {
  readonly claim: string
  /** The timestamp of the acquiring write. The writes of an exact key have increasing timestamps. */
  token = 0
  /** The key does not expire before this time, unless the wall clock jumps. */
  validUntil: Millis = 0
  /** Whether `release` found that the claim had disappeared before it was due to expire. */
  wasRevoked = false
  /** How long the owner relies on a write of its claim. */
  readonly leaseMs: Millis
  private lastStep: Promise<unknown> = Promise.resolve()
  private hasWritten = false
  private mayHaveDeleted = false
  private isReleasing = false

  constructor(
    private readonly keys: ExactKeys,
    readonly name: string,
    readonly ttl: Millis,
    readonly scope: LockScope = thisHost,
  ) {
    this.leaseMs = Math.min(ttl, scope.leaseMsMax)
    this.claim = `${randomUUID()} ${ttl}`
  }

  get safeUntil(): Millis {
    return this.validUntil - safetyShare * this.leaseMs
  }

  /**
   * Returns false if another owner has the lock. The `abandoned` claims count as free. It is safe to repeat
   * after an indeterminate error.
   */
  acquire(deadline: Millis, abandoned: ReadonlySet<string>): Promise<boolean> {
    return this.step(deadline, async (found) => {
      if (this.isReleasing) return false
      if (found.value !== undefined && found.claim !== this.claim && !abandoned.has(found.claim)) {
        await this.shorten(found, found.value, deadline)
        return false
      }
      const written = await this.write(found, deadline)
      if (written === undefined) return undefined
      this.token = written.stamp
      return true
    })
  }

  /** Returns false if the lock has expired or has another owner. */
  renew(): Promise<boolean> {
    const deadline = now() + Math.min(this.ttl / 3, stepMsMax)
    return this.step(deadline, async (found) => {
      if (found.claim !== this.claim) return false
      return (await this.write(found, deadline)) === undefined ? undefined : true
    })
  }

  async release(): Promise<void> {
    this.isReleasing = true
    if (!this.hasWritten) return
    const deadline = now() + stepMsMax
    await this.step(deadline, async ({ key, object, claim }) => {
      const { mayHaveDeleted } = this
      if (claim !== this.claim) {
        this.wasRevoked = !mayHaveDeleted && now() < this.safeUntil
        return true
      }
      this.mayHaveDeleted = true
      if ((await this.keys.replace(key, object, undefined, deadline)) !== undefined) return true
      this.mayHaveDeleted = mayHaveDeleted
      return undefined
    })
  }

  /** Reads the lock and calls `act`, which returns undefined to start over because the key has changed. */
  private step(deadline: Millis, act: (found: Found) => Promise<boolean | undefined>): Promise<boolean> {
    const run = async () => {
      for (;;) {
        const result = await act(await this.read(deadline))
        if (result !== undefined) return result
      }
    }
    const step = this.lastStep.then(run, run)
    this.lastStep = step
    return step
  }

  private async read(deadline: Millis): Promise<Found> {
    const key = (this.keys.ports.prefixOf(this.scope.bucket) + keyText(this.name)) as Key
    const object = await this.keys.read(key, deadline)
    const value = valueIn(object)
    if (!isLive(value, wall())) return { key, object, value: undefined, claim: '' }
    return { key, object, value, claim: Buffer.from(value.bytes).toString() }
  }

  private async write({ key, object }: Found, deadline: Millis): Promise<Context | undefined> {
    const sentAt = now()
    const value = { encoding: encodings.text, bytes: Buffer.from(this.claim), expires: wall() + this.ttl }
    this.hasWritten = true
    const written = await this.keys.replace(key, object, value, deadline)
    if (written !== undefined) this.validUntil = sentAt + this.leaseMs
    return written
  }

  /**
   * Makes another owner's claim expire one `ttl` from now, if the wall clock has moved backwards since it was
   * written. That owner trusts its lease for no longer, and a living one renews it.
   */
  private async shorten({ key, object, claim }: Found, value: Value, deadline: Millis): Promise<void> {
    const parts = claimFormat.exec(claim)
    if (parts === null) return
    const expires = wall() + Number(parts[1] ?? ttlDefault)
    if (value.expires > expires) await this.keys.replace(key, object, { ...value, expires }, deadline)
  }
}
