// Checks each write against the state of its bucket, just before the write leaves its thread.
//
// Invariants: a persistent bucket is recorded before its first write. No write reaches a bucket that is
// frozen or dropped. A write is exact if and only if its bucket is.

import type { ErrorCode, RingspunError } from '../../base/errors.js'
import { bucketOf } from '../../base/internal-key.js'
import type { Key } from '../../base/units.js'
import { type Envelope, PlainEnvelope } from '../../core/protocol/envelope.js'
import type { Put } from '../../core/protocol/write.js'
import { pace } from '../requests/pace.js'
import type { Buckets } from './buckets.js'
import { conformed } from './conform.js'

export interface GatePorts {
  readonly buckets: Buckets
  /** Makes the bucket's writes wait until it is recorded. Throws if the bucket cannot be used. */
  readonly record: (name: string) => void
  /** Submits a request in place of the one that the gate was given. */
  readonly submit: (request: Envelope) => void
  readonly reply: (response: Envelope) => void
}

type Refusal = readonly [code: ErrorCode, because: string]

/** Returns true if the request was refused, or submitted again as an exact one. */
export function interceptsWrite(ports: GatePorts, envelope: Envelope): boolean {
  const { message } = envelope
  if (message.type !== 'put') return false
  const name = writtenBucket(message.key)
  const properties = ports.buckets.inspect(name)
  const refusal = refusalOf(ports, name, message, properties.exact === true)
  // The caller is still sending the request, and may retry it without a pause.
  if (refusal !== undefined) void pace.resolve(refusedRequest(envelope, ...refusal)).then(ports.reply)
  else if (!properties.exact || message.exact || message.change === 'merge') return false
  else ports.submit(conformed(envelope, properties))
  return true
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

function refusalOf(
  { buckets, record }: GatePorts,
  name: string,
  put: Put,
  isExact: boolean,
): Refusal | undefined {
  if (buckets.dropped.has(name)) return ['bucket-dropped', 'the bucket was dropped']
  // A merge creates no version, and the conversion itself consists of merges.
  if (put.change !== 'merge') {
    if (buckets.frozen.has(name)) return ['unavailable', 'the bucket is being converted or dropped']
    // The write may be a transaction's lock, which has no meaning in another mode.
    if (put.exact && !isExact) return ['unavailable', 'the bucket has just stopped being exact']
  }
  try {
    if (buckets.needsRecord(name)) record(name)
    return undefined
  } catch (error) {
    return [(error as RingspunError).code, (error as Error).message]
  }
}
