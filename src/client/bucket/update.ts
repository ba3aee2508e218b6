// Changes a value in place: reads it, has the application's function make the next one, and writes that if nothing was written
// meanwhile. Otherwise it begins again, in its turn.
//
// Invariant: a function that throws, or does not return in time, has written nothing.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import { now } from '../../runtime/threads/clock.js'
import type { Lease, LeaseKey } from '../../runtime/threads/leases.js'
import { within } from '../../runtime/threads/within.js'
import type { Bucket, KeyInput, PutOptions, UpdateOptions, UpdateResult } from '../api.js'
import { KeySpace } from '../cache/key-space.js'
import type { CacheTables } from '../cache/tables.js'
import { copyKey } from '../call-arguments.js'
import type { ClusterCore } from '../core.js'
import type { ExplainedBucket } from '../explain.js'
import { askedOr } from '../home/homed-requests.js'
import { describe } from '../keys.js'
import { checkOptions, timeoutOf } from '../option-checks.js'
import { updateShape } from './change.js'

/** `change` may return undefined, which leaves the value. */
export async function update<T>(
  bucket: Pick<Bucket<T>, 'name' | 'properties' | 'get' | 'getSync' | 'put'> & ExplainedBucket,
  core: ClusterCore,
  key: KeyInput,
  change: (value: T | undefined) => T | undefined | Promise<T | undefined>,
  options: UpdateOptions,
): Promise<UpdateResult<T>> {
  if (typeof change !== 'function')
    throw new RingspunError('option-invalid', `update needs a function, got ${describe(change)}`)
  try {
    checkOptions(options, updateShape, 'update')
  } catch (error) {
    return askedOr(error, bucket, 'update', key, options, (own, plain) =>
      update(own, core, key, change, plain),
    )
  }
  const { tries: triesMax = limits.updateTriesDefault, timeout: _timeout, signal, ...how } = options
  const own = copyKey(key)
  const endsAt = now() + timeoutOf(options)
  const timeLeft = (tries: number): Millis => {
    const left = Math.ceil(endsAt - now())
    if (left > 0) return left
    const reason = `an update in ${bucket.name} had no time left after ${tries} tries (no effect)`
    throw new RingspunError('expired', reason, { tries })
  }
  const turn = new UpdateTurn(core, bucket.name, own)
  try {
    for (let tries = 1; ; tries++) {
      if (tries > 1 || turn.isContested) await turn.take(() => timeLeft(tries), signal)
      const found = bucket.getSync(own) ?? (await bucket.get(own, { timeout: timeLeft(tries), signal }))
      const value = await resultOf(change(found.value), timeLeft(tries), signal)
      if (value === undefined) return { written: false, value: found.value, context: found.context, tries }
      const write: PutOptions = { ...how, timeout: timeLeft(tries), signal }
      try {
        const condition = { context: found.context, condition: 'unchanged' } as const
        const { context } = await bucket.put(own, value, { ...write, ...condition })
        return { written: true, value, context, tries }
      } catch (error) {
        if ((error as RingspunError).code !== 'condition-failed' || tries >= triesMax) throw error
      }
    }
  } finally {
    turn.end()
  }
}

/** What the application's function returns. Its promise may come too late, and is then ignored. */
function resultOf<R>(
  result: R | Promise<R>,
  timeLeft: Millis,
  signal: AbortSignal | undefined,
): R | Promise<R> {
  if (typeof (result as Promise<R> | undefined)?.then !== 'function') return result
  return within(result as Promise<R>, {
    ms: timeLeft,
    late: () => new RingspunError('expired', 'the function of an update did not return in time (no effect)'),
    signal,
    aborted: () => new RingspunError('aborted', 'the signal was aborted before the update wrote anything'),
  })
}

// Updates of one key that have met go on one after the other, over all threads: each takes the key's lease, as a load of a cache does
// (runtime/threads/leases.ts). Otherwise the fast ones win every race, and the others run into their deadlines.
//
// Invariant: a lease only orders the writers. Whether a write counts is decided where the key is stored.

/** After that the next writer goes on, whatever the function of this one still does. */
const turnMsMax: Millis = 500
/** For so long after two updates have met, others of the key wait for their turn from the start. */
const contestedMs: Millis = 1_000
/** Keys that a thread remembers as contested. Without, an update tries once in vain. */
const contestedMax = 1_000

class UpdateTurn {
  private readonly core: ClusterCore
  /** A lease is one of the table in which it was taken, also when other nodes have followed. */
  private readonly caches: CacheTables
  private readonly bucket: string
  private readonly key: KeyInput
  private leaseKey: LeaseKey | undefined
  private lease: Lease | undefined

  constructor(core: ClusterCore, bucket: string, key: KeyInput) {
    this.core = core
    this.caches = core.caches
    this.bucket = bucket
    this.key = key
  }

  /** True when updates of this key have met here a moment ago. */
  get isContested(): boolean {
    const { contested } = this.caches
    if (contested.size === 0) return false
    const until = contested.get(this.name)
    if (until === undefined || now() < until) return until !== undefined
    contested.delete(this.name)
    return false
  }

  /** Returns at once while this update has its turn. `checkTime` throws when the update has no time left. */
  async take(checkTime: () => void, signal: AbortSignal | undefined): Promise<void> {
    const { leases } = this.caches
    if (this.lease !== undefined && leases.isValid(this.lease)) return
    this.lease = undefined
    for (let isFirst = true; ; isFirst = false) {
      const lease = await leases.take(this.identity, turnMsMax)
      if (!isFirst || lease?.isOwn === false) this.noteContested()
      if (lease?.isOwn === true) this.lease = lease
      // Undefined: too many keys have leases. The update goes on without its turn.
      if (lease === undefined || lease.isOwn) return
      await leases.wait(lease, signal)
      // The next request reports it.
      if (signal?.aborted) return
      checkTime()
    }
  }

  end(): void {
    if (this.lease !== undefined) this.caches.leases.release(this.lease)
  }

  private noteContested(): void {
    const { contested } = this.caches
    contested.delete(this.name)
    contested.set(this.name, now() + contestedMs)
    if (contested.size > contestedMax) contested.delete(contested.keys().next().value as string)
  }

  private get name(): string {
    const { low, high } = this.identity
    return `${low} ${high}`
  }

  /** No cache has a name that begins with NUL. */
  private get identity(): LeaseKey {
    this.leaseKey ??= new KeySpace(`\0${this.bucket}`, this.core.secret).identify(this.key).leaseKey
    return this.leaseKey
  }
}
