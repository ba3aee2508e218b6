// What the commands of counters, hashes and sets share: they read and change keys by their type (client/types/typed-keys.ts), and their
// errors have the texts of Redis. A counter is a string to Redis, a map is a hash.
//
// Invariant: a command on a key of another type is answered with WRONGTYPE, and has no effect.

import { RingspunError } from '../../base/errors.js'
import type { Held, TypedKeys } from '../../client/types/typed-keys.js'
import { isDecimal } from '../../core/crdt/numbers.js'
import type { Operation, Result } from '../../core/crdt/operation.js'
import { membersByChance } from '../../core/crdt/set.js'
import { type DataType, dataTypes } from '../../core/crdt/typed-value.js'
import { error, type Reply } from '../resp/reply.js'
import { integer, word } from './arguments.js'
import type { Arguments, ByteBucket, Session } from './command.js'
import { CommandError, notAnInteger, syntaxError } from './errors.js'

export const wrongTypeText = 'WRONGTYPE Operation against a key holding the wrong kind of value'
export const wrongType = error(wrongTypeText)
const notAFloat = 'ERR value is not a valid float'

/** What this server uses of a bucket beside its public methods. */
export interface WithTypes {
  readonly types: Pick<TypedKeys, 'read' | 'operate'>
}

export function typesOf(bucket: ByteBucket): WithTypes['types'] {
  return (bucket as ByteBucket & WithTypes).types
}

/** Calls `reply` with the value of the key, if it has this type; with undefined for an absent key. */
export function readTyped(
  { server, bucket }: Session,
  key: Buffer,
  type: DataType,
  reply: (value: Uint8Array | undefined) => Reply,
): Reply | Promise<Reply> {
  const { statistics } = server
  const answer = (held: Held | undefined): Reply => {
    if (held !== undefined && held.type !== type) return wrongType
    if (held === undefined) statistics.misses++
    else statistics.hits++
    return reply(held?.value)
  }
  const held = typesOf(bucket).read(key)
  return held instanceof Promise ? held.then(answer) : answer(held)
}

/** The texts of Redis for a number that cannot be changed. `hash value`: it is in a field. */
export type NumberText = 'value' | 'hash value'

export function change(
  bucket: ByteBucket,
  key: Buffer,
  operation: Operation,
  what: NumberText = 'value',
): Promise<Result> {
  return typesOf(bucket).operate(key, operation).catch(inWordsOfRedis(what))
}

const inWordsOfRedis =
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

/** For replies that are a number of things. */
export const countOf = ({ count }: Result): Reply => Number(count)

/** What the key holds. Several concurrent values are all strings, and the first stands for them. */
export async function heldAt(bucket: ByteBucket, key: Uint8Array): Promise<Held | undefined> {
  try {
    return await typesOf(bucket).read(key)
  } catch (failure) {
    if (!(failure instanceof RingspunError) || failure.code !== 'too-many-siblings') throw failure
    const [value] = (await bucket.get(key)).values
    return value && { value, encoding: 0, expires: 0 }
  }
}

/** As TYPE names it. */
export function typeName(held: Held | undefined): string {
  if (held === undefined) return 'none'
  if (held.type === dataTypes.map) return 'hash'
  return held.type === dataTypes.set ? 'set' : 'string'
}

/** The pattern of HSCAN or SSCAN. All that the key holds is in the first page, so `COUNT` has no effect. */
export function partScanPattern(args: Arguments): Buffer | undefined {
  if (!/^[0-9]{1,20}$/.test((args[2] as Buffer).toString('latin1', 0, 24))) {
    throw new CommandError('ERR invalid cursor')
  }
  let pattern: Buffer | undefined
  for (let at = 3; at < args.length; at += 2) {
    const value = args[at + 1]
    const option = word(args[at])
    if (value === undefined || (option !== 'MATCH' && option !== 'COUNT')) throw new CommandError(syntaxError)
    if (option === 'MATCH') pattern = value
    else if (integer(value) < 1) throw new CommandError(syntaxError)
  }
  return pattern
}

/** Checks the amount of INCRBYFLOAT or HINCRBYFLOAT. */
export function checkDecimal(amount: Buffer, infinite: string): void {
  const text = amount.toString('latin1')
  if (/^[+-]?inf(inity)?$/i.test(text)) throw new CommandError(infinite)
  if (!isDecimal(text)) throw new CommandError(notAFloat)
}

/** Names in one reply with repetitions, and its bytes. */
const repeatedMax = 1_048_576
const repeatedBytesMax = 256 * 1024 * 1024

/** The count of SRANDMEMBER or HRANDFIELD. Negative: with repetitions. */
export function chosenCount(argument: Buffer | undefined): number {
  const count = integer(argument)
  if (count < -repeatedMax) throw new CommandError('ERR value is out of range')
  return count
}

/** `valueBytes`: of all values, if they go into the reply with their names. */
export function chosen(names: readonly string[], count: number, valueBytes = 0): string[] {
  if (count >= 0) return membersByChance(names, count, Math.random)
  if (names.length === 0) return []
  const bytes = names.reduce((sum, { length }) => sum + length, valueBytes)
  if ((bytes / names.length) * -count > repeatedBytesMax) {
    throw new CommandError(`ERR OVERLOADED the reply would have more than ${repeatedBytesMax} bytes`)
  }
  return Array.from({ length: -count }, () => names[Math.floor(Math.random() * names.length)] as string)
}
