// Makes a request with `home: true` wait for the home.
//
// Invariant: a write that fails with `home-pending` has happened on this host and reaches the home later.

import { RingspunError } from '../../base/errors.js'
import { timeLeft } from '../../base/retry.js'
import type { Millis } from '../../base/units.js'
import { now, threadClock } from '../../runtime/threads/clock.js'
import type { KeyInput, RequestOptions } from '../api/api.js'
import { copyKeys } from '../arguments/call-arguments.js'
import { keyText } from '../arguments/keys.js'
import { timeoutOf } from '../arguments/option-checks.js'
import type { ClusterCore } from '../cluster/core.js'
import { traced } from '../cluster/diagnostics.js'
import { resumeCall, waitForHome } from './await-home.js'
import type { HomeLink } from './home-link.js'

/** Returns undefined unless the call has `home: true`. */
export function homeWaitsFor(
  core: ClusterCore,
  bucket: string,
  keys: readonly KeyInput[],
  options: RequestOptions & { readonly home?: boolean | undefined },
): HomeWaits | undefined {
  return options.home === true ? new HomeWaits(core, bucket, keys, options) : undefined
}

/** Waits for the home on behalf of one call. Tracers see each wait as a separate call. */
export class HomeWaits {
  readonly name: string
  private readonly keys: readonly KeyInput[]
  private readonly signal: AbortSignal | undefined
  private readonly until: Millis

  /** Throws if the bucket has no home, so a write must create its waits before it is sent. */
  constructor(
    private readonly core: ClusterCore,
    bucket: string,
    keys: readonly KeyInput[],
    options: RequestOptions,
  ) {
    if (core.current.home === undefined) {
      const reason = 'the option "home" requires a cluster that was opened with a home'
      throw new RingspunError('option-unknown', reason, { option: 'home' })
    }
    if (core.current.propertiesOf(bucket).home !== 'all') {
      const reason = `bucket ${bucket} has no home: give it one with cluster.bucket('${bucket}', { home: 'all' })`
      throw new RingspunError('option-invalid', reason, { option: 'home' })
    }
    this.name = bucket
    this.keys = copyKeys(keys)
    this.until = now() + timeoutOf(options, core.current)
    this.signal = options.signal
  }

  /** Calls `read` with the remaining timeout once this host has caught up with the home on these keys. */
  refresh<R>(read: (timeout: Millis) => Promise<R>): Promise<R> {
    const run = async () => {
      this.core.current.requests.check(this.signal)
      await waitForHome(() => this.ask('refresh'), timeLeft(threadClock, this.until), this.signal, {
        failed: (why, cause) => {
          const reason = `the home did not report its state: ${why}. Without home: true, a read returns the state of this host`
          return new RingspunError('unavailable', reason, {}, cause)
        },
        aborted: () => new RingspunError('aborted', 'the signal was aborted before the home responded'),
      })
      return resumeCall(this.core, () => read(timeLeft(threadClock, this.until)))
    }
    return traced('bucket', this, 'refreshFromHome', run, this.keys)
  }

  /** Resolves when the write has succeeded on this host and has reached the home. */
  untilUploaded<R>(written: Promise<R>): Promise<R> {
    const run = async () => {
      const result = await written
      await waitForHome(() => this.ask('whenUploaded'), timeLeft(threadClock, this.until), this.signal, {
        failed: (why, cause) => {
          const reason = `this host has the write, and the home does not have it yet: ${why}`
          return new RingspunError('home-pending', reason, {}, cause)
        },
        aborted: () => {
          const reason =
            'the signal was aborted after this host had stored the write, but before the home had'
          return new RingspunError('aborted-in-flight', reason)
        },
      })
      return result
    }
    return traced('bucket', this, 'carryToHome', run, this.keys)
  }

  private ask(what: 'refresh' | 'whenUploaded'): Promise<unknown>[] {
    // Every request of an exact bucket goes through the home anyway.
    if (this.core.current.propertiesOf(this.name).exact) return []
    const home = this.core.current.home as HomeLink
    return this.keys.map((key) => home[what](`${this.name}\0${keyText(key)}`))
  }
}
