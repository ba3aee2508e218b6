// Changes a value in place: reads it, has the application's function make the next one, and writes that if nothing was written
// meanwhile. Otherwise it begins again, in its turn (update-turn.ts).
//
// Invariant: a function that throws, or does not return in time, has written nothing.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import { now } from '../../runtime/threads/clock.js'
import { within } from '../../runtime/threads/within.js'
import type { Bucket, KeyInput, PutOptions, UpdateOptions, UpdateResult } from '../api.js'
import { copyKey } from '../call-arguments.js'
import type { ClusterCore } from '../core.js'
import type { ExplainedBucket } from '../explain.js'
import { askedOr } from '../home/homed-requests.js'
import { describe } from '../keys.js'
import { checkOptions, timeoutOf } from '../option-checks.js'
import { updateShape } from './change.js'
import { UpdateTurn } from './update-turn.js'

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
