// Recognizes a failed request, and builds its error. The message names the operation, the key and the reason,
// and says whether a write may have taken effect.

import {
  type ErrorCode,
  type ErrorDetails,
  errorTable,
  RingspunError,
  withRemedy,
} from '../../base/errors.js'
import { bucketOf } from '../../base/internal-key.js'
import type { Key } from '../../base/units.js'
import type { ClientMessage, Message } from '../../core/protocol/envelope.js'
import type { Put } from '../../core/protocol/write.js'
import { isLocked } from '../../core/versions/lock-version.js'
import { now } from '../../runtime/threads/clock.js'
import { isTransactionBucket, recordsBucket } from '../../transactions/ports.js'
import { userKey } from '../arguments/keys.js'
import type { Deadline } from './window/deadline.js'

/** The number of characters of a key that a message shows. `details` contains the whole key. */
const shownMax = 60

const verbs = {
  value: 'put',
  delete: 'delete',
  touch: 'expire',
  operation: 'change',
  merge: 'merge',
} as const

export function verbOf({ change }: Put): string {
  return verbs[change]
}

/** Returns the error for a failed request. `reason` defaults to a description of the code. */
export function failureOf(
  message: Message,
  code: ErrorCode,
  details: ErrorDetails = {},
  reason = reasonOf(code, details),
): RingspunError {
  if (message.type === 'put') return keyFailure(verbOf(message), message.key, code, details, reason)
  if (message.type === 'get') return keyFailure('get', message.key, code, details, reason)
  return new RingspunError(code, `${subjectOf(message)}: ${withNotes(reason, notesOf(details))}`, details)
}

/** The operations whose message type would mean nothing to a user. */
const operations: Readonly<Partial<Record<Message['type'], string>>> = {
  tally: 'count',
  audit: 'replica comparison',
}

/** Names a request that is not about one key, together with its bucket if it has one. */
function subjectOf(message: Message): string {
  const operation = operations[message.type] ?? message.type.replaceAll('-', ' ')
  const bucket = 'prefix' in message ? bucketOf(message.prefix as Key) : ''
  return bucket === '' ? operation : `${operation} in ${bucket}`
}

/** Returns the error for a call on one key. Every verb except 'get' denotes a write. */
export function keyFailure(
  verb: string,
  internalKey: Key,
  code: ErrorCode,
  details: ErrorDetails = {},
  reason = reasonOf(code, details),
): RingspunError {
  const notes = notesOf(details)
  if (verb !== 'get') notes.push(errorTable[code]?.outcome === 'refused' ? 'no effect' : 'may have happened')
  // The key of a commit record would mean nothing to a user.
  if (code === 'memory-full' && bucketOf(internalKey) === recordsBucket)
    return new RingspunError(code, reason, { ...details, bucket: details['lacksRoom'] })
  const [bucket, key] = [bucketOf(internalKey), userKey(internalKey).toString()]
  const shown = isTransactionBucket(bucket) ? 'a record' : JSON.stringify(key.slice(0, shownMax))
  const what = `${verb} ${shown} in ${bucket}`
  return new RingspunError(code, `${what}: ${withNotes(reason, notes)}`, { ...details, bucket, key })
}

const pauseNote = 'this thread was blocked for'
const timeoutCodes: readonly ErrorCode[] = ['deadline', 'expired', 'overloaded']

/** Names the cause if a call has run out of time because its own thread was blocked. */
export function blamingPause(error: RingspunError, deadline: Deadline): RingspunError {
  const { code, message, details, cause } = error
  const blockedMs = timeoutCodes.includes(code) ? deadline.blockedMs(now()) : 0
  if (blockedMs === 0) return error
  const note = message.includes(pauseNote) ? '' : `; ${pauseNote} ${blockedMs} ms during the call`
  return withRemedy(
    new RingspunError(code, message + note, { blockedMs, ...details }, cause),
    `await your calls before long synchronous work, or let the event loop turn during it${error.outcome === 'refused' ? '' : `; ${errorTable[code].remedy}`}`,
  )
}

function notesOf(details: ErrorDetails): string[] {
  const shown = Object.entries(details).filter(([name]) => !wordedDetails.includes(name))
  return shown.map(([name, value]) => `${name} ${String(value)}`)
}

function withNotes(reason: string, notes: readonly string[]): string {
  return notes.length === 0 ? reason : `${reason} (${notes.join(', ')})`
}

const settled = Promise.resolve()

/**
 * Creates the error two microtasks later. By then the caller's promise has adopted the returned one, so V8
 * can find the functions that await it, and the stack trace includes the application's call site.
 */
export function rejectedWithStack(createError: () => unknown): Promise<never> {
  return settled
    .then(() => {})
    .then(() => {
      throw createError()
    })
}

/** The details that the reason already describes, and that are not listed again. */
const wordedDetails: readonly string[] = [
  'exists',
  'changed',
  'cleared',
  'refused',
  'number',
  'shed',
  'lacksRoom',
  'cause',
]

/** Why an operation on a counter, map or set was refused. `number` is the value of the key or field. */
const refusals: Readonly<Record<string, (number: unknown) => string>> = {
  'wrong-type': () => 'the key holds a different type',
  'not-a-number': () => 'its value is not an integer',
  'not-a-decimal': () => 'its value is not a number',
  overflow: (number) => `the number is ${String(number)}, and would not fit in 64 bits`,
  'too-long': (number) => `the value would have ${String(number)} bytes, more than \`valueBytesMax\``,
  'out-of-bounds': (number) =>
    `the number is ${String(number)}, and the result would be below min or above max`,
}

/** Which limit of a cluster without a directory has been reached (actors/storage.ts). */
const shortages: Readonly<Record<string, (bucket: unknown) => string>> = {
  budget: (bucket) => `bucket ${String(bucket)} has used up its \`memory\` budget, and does not evict`,
  shared: (bucket) => `the cluster's memory is full, and bucket ${String(bucket)} does not evict`,
  dead: () => "the cluster's memory is full of deleted and expired values that have not been purged yet",
  process: (bucket) =>
    `the machine or container has too little memory or heap, which a larger \`memory\` does not change, and bucket ${String(bucket)} does not evict`,
}

function reasonOf(code: ErrorCode, details: ErrorDetails): string {
  const { exists, changed, cleared, refused, number, cause, lacksRoom } = details
  const shortage = code === 'memory-full' ? shortages[String(cause)] : undefined
  if (shortage !== undefined) return shortage(lacksRoom)
  const refusal = refusals[String(refused)]
  if (refusal !== undefined) return refusal(number)
  if (cleared === true) return 'the bucket was cleared or dropped during the request'
  if (code === 'condition-failed') {
    if (changed === true) return 'the key has changed since the context was read'
    if (exists !== undefined) return exists ? 'the key has a value' : 'the key has no value'
  }
  if (code === 'holder-version') return 'the holder process runs an earlier release, which lacks this feature'
  if (code === 'data-lost') return 'data may have been lost, because all of its replicas were corrupt'
  if (code === 'deadline') return 'no response before the deadline'
  if (code === 'quorum-lost') return 'too few replicas acknowledged the write'
  return code.replaceAll('-', ' ')
}

export function failedWith(response: ClientMessage, code: ErrorCode): boolean {
  return 'code' in response && response.code === code
}

/** Whether the nodes have done the request's work. A failed condition is a result too. */
export function isServed(response: ClientMessage): boolean {
  return !('code' in response) || response.code === 'condition-failed'
}

export function meetsLock(message: ClientMessage): boolean {
  if (message.type === 'get-answered') return isLocked(message.object)
  return message.type === 'put-failed' && message.details['locked'] === true
}
