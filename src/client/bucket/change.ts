// Validates the options of a put, delete or expire, and converts them to the change that the coordinator
// applies.

import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import type { Put } from '../../core/protocol/write.js'
import { wall } from '../../runtime/threads/clock.js'
import type { DeleteOptions, PutOptions, WriteOptions } from '../api/api.js'
import { describe } from '../arguments/keys.js'
import {
  checkFlag,
  checkOptions,
  integer,
  noOptions,
  oneOf,
  onUse,
  requestShape,
  unsupported,
} from '../arguments/option-checks.js'

/** A date in 1973. Anything earlier is a mistake, such as a duration, or seconds instead of milliseconds. */
export const expiresMin: Millis = 100_000_000_000
/** The end of the year 9999. */
export const expiresMax: Millis = 253_402_300_799_999

/** The options of every write. Only some writes support `explain` and `home`. */
export const quorumShape = {
  ...requestShape,
  w: onUse,
  dw: onUse,
  pw: onUse,
  explain: unsupported,
  home: unsupported,
}
const singleKeyShape = { ...quorumShape, explain: checkFlag, home: checkFlag }
export const deleteManyShape = { ...quorumShape, home: checkFlag, returnPrevious: checkFlag }
const expireShape = { ...singleKeyShape, returnPrevious: checkFlag, context: onUse }
const deleteShape = { ...expireShape, condition: oneOf('unchanged') }
export const expiryShape = { ttl: onUse, expiresAt: onUse, keepExpiry: checkFlag }
const putShape = { ...expireShape, condition: oneOf('absent', 'present', 'unchanged'), ...expiryShape }
export const putManyShape = { ...putShape, explain: unsupported }
/** An update supplies its own context and condition. */
export const updateShape = { ...singleKeyShape, ...expiryShape, tries: integer(1, Number.MAX_SAFE_INTEGER) }

export type PutIntent = Pick<
  Put,
  'change' | 'expires' | 'keepExpiry' | 'condition' | 'returnPrevious' | 'asOf'
>
export type WriteIntent = PutIntent & { readonly value: unknown }

export const plainChange: WriteIntent = {
  change: 'value',
  value: undefined,
  expires: 0,
  keepExpiry: false,
  condition: 'none',
  returnPrevious: false,
}

/** Returns the change for a put. `ttl` is the bucket's default, or 0 for none. It starts now, or `at`. */
export function valueChange(value: unknown, options: PutOptions, ttl: Millis, at?: Millis): WriteIntent {
  if (options === noOptions) return { ...plainChange, value, expires: ttl === 0 ? 0 : (at ?? wall()) + ttl }
  checkOptions(options, putShape, 'put')
  const { keepExpiry = false, condition = 'none', returnPrevious = false } = options
  return {
    change: 'value',
    value,
    expires: expiryOf(options, ttl, at),
    keepExpiry,
    condition,
    returnPrevious,
  }
}

/**
 * Returns the change for an `update` or a transaction. `current` is the expiry of the value that the
 * application's function received, which stays unless the options or the bucket's `ttl` set another. The
 * decider cannot keep it, because it finds no expiry if the value expires while the function runs.
 */
export function modification(
  value: unknown,
  options: PutOptions,
  ttl: Millis,
  current: Millis,
  at?: Millis,
): WriteIntent {
  const intent = valueChange(value, options, ttl, at)
  const setsExpiry = ttl > 0 || options.ttl !== undefined || options.expiresAt !== undefined
  return (options.keepExpiry ?? !setsExpiry) ? { ...intent, keepExpiry: false, expires: current } : intent
}

/** Returns the options for one entry of `putMany`. The entry's own expiry, if any, replaces the batch's. */
export function entryOptions(own: PutOptions | undefined, options: PutOptions): PutOptions {
  if (own === undefined) return options
  checkOptions(own, expiryShape, 'an entry of putMany')
  const { ttl, expiresAt, keepExpiry } = own
  return { ...options, ttl, expiresAt, keepExpiry }
}

export function deletion(options: DeleteOptions): WriteIntent {
  checkOptions(options, deleteShape, 'delete')
  const { condition = 'none', returnPrevious = false } = options
  return { ...plainChange, change: 'delete', returnPrevious, condition }
}

export function touch(
  expiresAt: Millis,
  options: WriteOptions & { readonly returnPrevious?: boolean | undefined },
): WriteIntent {
  checkOptions(options, expireShape, 'expire')
  const expires = expiresAt === 0 ? 0 : checkInstant(expiresAt)
  const { returnPrevious = false } = options
  return { ...plainChange, change: 'touch', expires, condition: 'present', returnPrevious }
}

function expiryOf(options: PutOptions, ttlDefault: Millis, at?: Millis): Millis {
  const { ttl, expiresAt, keepExpiry } = options
  const given = (ttl === undefined ? 0 : 1) + (expiresAt === undefined ? 0 : 1) + (keepExpiry ? 1 : 0)
  if (given > 1) throw new RingspunError('option-invalid', 'use only one of ttl, expiresAt and keepExpiry')
  if (ttl === Number.POSITIVE_INFINITY) return 0
  if (ttlDefault > 0 && given === 0) return (at ?? wall()) + ttlDefault
  if (ttl !== undefined) {
    if (!Number.isFinite(ttl) || ttl <= 0) {
      throw new RingspunError(
        'expiry-invalid',
        `ttl must be a number of milliseconds above 0, got ${describe(ttl)}`,
      )
    }
    return checkInstant((at ?? wall()) + Math.ceil(ttl))
  }
  return expiresAt === undefined ? 0 : checkInstant(expiresAt)
}

function checkInstant(at: unknown): Millis {
  if (typeof at === 'number' && at >= expiresMin && at <= expiresMax) return Math.ceil(at)
  const isSeconds = typeof at === 'number' && at * 1000 >= expiresMin && at * 1000 <= expiresMax
  const hint = isSeconds ? ', which looks like seconds' : ''
  const reason = `the expiry must be a timestamp in milliseconds since 1970, up to the year 9999, got ${describe(at)}${hint}`
  throw new RingspunError('expiry-invalid', reason)
}
