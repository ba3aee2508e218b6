// Checks each write against the state of its bucket, just before the write leaves its thread.
//
// Invariants: a persistent bucket is recorded before its first write. No write reaches a bucket that is
// frozen or dropped, and none that was created for an exact bucket reaches another kind, or the reverse.

import type { ErrorCode, RingspunError } from '../../base/errors.js'
import { bucketOf } from '../../base/internal-key.js'
import type { Key } from '../../base/units.js'
import { type Envelope, PlainEnvelope } from '../../core/protocol/envelope.js'
import type { Put } from '../../core/protocol/write.js'
import { pace } from '../requests/pace.js'
import type { Buckets } from './buckets.js'

export interface GatePorts {
  readonly buckets: Buckets
  /** Makes the bucket's writes wait until it is recorded. Throws if the bucket cannot be used. */
  readonly record: (name: string) => void
  readonly reply: (response: Envelope) => void
}

type Refusal = readonly [code: ErrorCode, because: string]

/** Returns true if the request was refused. */
export function refusesWrite(ports: GatePorts, envelope: Envelope): boolean {
  const refusal = envelope.message.type === 'put' ? refusalOf(ports, envelope.message) : undefined
  // The caller is still sending the request, and may retry it without a pause.
  if (refusal !== undefined) void pace.resolve(refusedRequest(envelope, ...refusal)).then(ports.reply)
  return refusal !== undefined
}

/** Returns the response that refuses a get or a put. */
export function refusedRequest(envelope: Envelope, code: ErrorCode, because: string): Envelope {
  const { from, to, request, message } = envelope
  const type = message.type === 'get' ? 'get-failed' : 'put-failed'
  return new PlainEnvelope(from, to, request, 0, { type, code, details: { because } })
}

/** Most writes go to the bucket of the previous one, and a new string would be hashed for each lookup. */
let last = { prefix: '\0', name: '' }

export function writtenBucket(key: Key): string {
  if (!key.startsWith(last.prefix))
    last = { prefix: key.slice(0, key.indexOf('\0') + 1), name: bucketOf(key) }
  return last.name
}

function refusalOf({ buckets, record }: GatePorts, { key, change, exact }: Put): Refusal | undefined {
  const name = writtenBucket(key)
  if (buckets.dropped.has(name)) return ['bucket-dropped', 'the bucket was dropped']
  // A merge creates no version, and the conversion itself consists of merges.
  if (change !== 'merge') {
    if (buckets.frozen.has(name)) return ['unavailable', 'the bucket is being converted or dropped']
    if (exact !== (buckets.inspect(name).exact === true))
      return ['unavailable', `the bucket has just ${exact ? 'stopped being' : 'become'} exact`]
  }
  try {
    if (buckets.needsRecord(name)) record(name)
    return undefined
  } catch (error) {
    return [(error as RingspunError).code, (error as Error).message]
  }
}
