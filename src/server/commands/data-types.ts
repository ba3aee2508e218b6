// Helpers for the counter, hash and set commands. They read and change typed keys
// (client/types/typed-keys.ts), and translate errors into the messages of Redis. To a Redis client, a counter
// is a string and a map is a hash.
//
// Invariant: a command on a key of the wrong type fails with WRONGTYPE, and has no effect.

import { RingspunError } from '../../base/errors.js'
import type { Held, TypedKeys } from '../../client/types/typed-keys.js'
import { isDecimal } from '../../core/crdt/decimals.js'
import { type Operation, operation, type Result } from '../../core/crdt/operation.js'
import { countNames } from '../../core/crdt/read.js'
import { sampleMembers } from '../../core/crdt/set.js'
import { type DataType, dataTypes } from '../../core/crdt/typed-value.js'
import { error, type Reply } from '../resp/reply.js'
import { integer } from './arguments.js'
import type { ByteBucket, Command, Session } from './command.js'
import { CommandError, notAnInteger } from './errors.js'

export const wrongTypeText = 'WRONGTYPE Operation against a key holding the wrong kind of value'
export const wrongType = error(wrongTypeText)
const notAFloat = 'ERR value is not a valid float'

/** The internal bucket API that this server uses in addition to the public methods. */
export interface WithTypes {
  readonly types: Pick<TypedKeys, 'read' | 'operate'>
}

export function typesOf(bucket: ByteBucket): WithTypes['types'] {
  return (bucket as ByteBucket & WithTypes).types
}

/**
 * Calls `reply` with the key's value, or with undefined if the key is absent. Returns WRONGTYPE if the key
 * has a different type. With `mayBorrow`, the reply must contain no view of the value.
 */
export function readTyped(
  { server, bucket }: Session,
  key: Buffer,
  type: DataType,
  reply: (value: Uint8Array | undefined) => Reply,
  mayBorrow = false,
): Reply | Promise<Reply> {
  const { statistics } = server
  const respond = (held: Held | undefined): Reply => {
    if (held !== undefined && held.type !== type) return wrongType
    if (held === undefined) statistics.misses++
    else statistics.hits++
    return reply(held?.value)
  }
  const held = typesOf(bucket).read(key, undefined, mayBorrow)
  return held instanceof Promise ? held.then(respond) : respond(held)
}

/** Builds a command that replies with the number of fields or members. */
export function sizeCommand(type: DataType): Command['run'] {
  return (session, args) =>
    readTyped(session, args[1] as Buffer, type, (value) => (value ? countNames(type, value) : 0), true)
}

/** Selects the Redis error messages for a number that cannot be changed. 'hash value' is for hash fields. */
export type NumberText = 'value' | 'hash value'

export function change(
  bucket: ByteBucket,
  key: Buffer,
  wanted: Operation,
  what: NumberText = 'value',
): Promise<Result> {
  return typesOf(bucket).operate(key, wanted).catch(asRedisError(what))
}

const asRedisError =
  (what: NumberText) =>
  (failure: unknown): never => {
    if (!(failure instanceof RingspunError)) throw failure
    const { code, details } = failure
    if (code === 'type-mismatch') throw new CommandError(wrongTypeText)
    if (code !== 'number-invalid') throw failure
    const refused = details['refused']
    if (refused === 'overflow') throw new CommandError('ERR increment or decrement would overflow')
    if (what === 'value') throw new CommandError(refused === 'not-a-decimal' ? notAFloat : notAnInteger)
    throw new CommandError(`ERR hash value is not ${refused === 'not-a-decimal' ? 'a float' : 'an integer'}`)
  }

/** Converts a result's count into an integer reply. */
export const countOf = ({ count }: Result): Reply => Number(count)

/** Builds a command that applies an operation to the arguments after the key, and replies with its count. */
export function countCommand(action: Operation['action']): Command['run'] {
  return ({ bucket }, args) =>
    change(bucket, args[1] as Buffer, operation(action, args.slice(2))).then(countOf)
}

/** Returns the key's value and type. Concurrent values are always strings, so the first stands for all. */
export async function heldAt(bucket: ByteBucket, key: Uint8Array): Promise<Held | undefined> {
  try {
    return await typesOf(bucket).read(key)
  } catch (failure) {
    if (!(failure instanceof RingspunError) || failure.code !== 'too-many-siblings') throw failure
    const [value] = (await bucket.get(key)).values
    return value && { value, encoding: 0, expires: 0 }
  }
}

/** Returns the name that TYPE reports for the value. */
export function typeName(held: Held | undefined): string {
  if (held === undefined) return 'none'
  if (held.type === dataTypes.map) return 'hash'
  return held.type === dataTypes.set ? 'set' : 'string'
}

/** Validates the amount of INCRBYFLOAT or HINCRBYFLOAT. */
export function checkDecimal(amount: Buffer, infinite: string): void {
  const text = amount.toString('latin1')
  if (/^[+-]?inf(inity)?$/i.test(text)) throw new CommandError(infinite)
  if (!isDecimal(text)) throw new CommandError(notAFloat)
}

/** Limits on the number of names, and on the bytes, in a reply that allows repetitions. */
const repeatedMax = 1_048_576
const repeatedBytesMax = 256 * 1024 * 1024

/** Parses the count of SRANDMEMBER or HRANDFIELD. A negative count allows repetitions. */
export function randomCount(argument: Buffer | undefined): number {
  const count = integer(argument)
  if (count < -repeatedMax) throw new CommandError('ERR value is out of range')
  return count
}

/** Picks `count` random names. `valueBytes` is the total size of all values, if the reply includes them. */
export function pickRandom(names: readonly string[], count: number, valueBytes = 0): string[] {
  if (count >= 0) return sampleMembers(names, count, Math.random)
  if (names.length === 0) return []
  const bytes = names.reduce((sum, { length }) => sum + length, valueBytes)
  if ((bytes / names.length) * -count > repeatedBytesMax) {
    throw new CommandError(`ERR OVERLOADED the reply would exceed ${repeatedBytesMax} bytes`)
  }
  return Array.from({ length: -count }, () => names[Math.floor(Math.random() * names.length)] as string)
}
