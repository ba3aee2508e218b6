// INCR and its variants, APPEND and SETRANGE. The key's decider changes the value in place. A number that
// INCR has changed becomes a CRDT counter, which preserves all concurrent additions. The other commands write
// strings, for which the last write wins.

import { type Operation, operation, type Result } from '../../core/crdt/operation.js'
import type { Reply } from '../resp/reply.js'
import { integer, largeInteger, type Mutable, namedOptions } from './arguments.js'
import { type Arguments, type Command, type Session, write } from './command.js'
import { change, checkDecimal, countCommand, countOf } from './data-types.js'
import { CommandError, syntaxError } from './errors.js'
import { unlessConditionFailed } from './strings.js'

/** Returns the count as a number, or as a BigInt if it exceeds 2^53. */
export function numberReply({ count }: Result): Reply {
  const rounded = Number(count)
  return Number.isSafeInteger(rounded) ? rounded : count
}

function add({ bucket }: Session, key: Buffer, amount: bigint): Promise<Reply> {
  return change(bucket, key, operation('add', [], { amount })).then(numberReply)
}

function addOne(amount: bigint): Command['run'] {
  return (session, args) => add(session, args[1] as Buffer, amount)
}

function subtract(session: Session, args: Arguments): Promise<Reply> {
  const amount = largeInteger(args[2])
  // The negation of this amount does not fit in 64 bits.
  if (amount === -(2n ** 63n)) throw new CommandError('ERR decrement would overflow')
  return add(session, args[1] as Buffer, -amount)
}

function addDecimal({ bucket }: Session, args: Arguments): Promise<Reply> {
  const amount = args[2] as Buffer
  checkDecimal(amount, 'ERR increment would produce NaN or Infinity')
  return change(bucket, args[1] as Buffer, operation('add-decimal', [amount])).then(textOf)
}

export const textOf = ({ parts }: Result): Reply => parts[0] as Uint8Array

function setRange({ bucket }: Session, args: Arguments): Promise<Reply> {
  const offset = integer(args[2])
  if (offset < 0) throw new CommandError('ERR offset is out of range')
  const wanted = operation('replace-range', [args[3] as Buffer], { amount: BigInt(offset) })
  return change(bucket, args[1] as Buffer, wanted).then(countOf)
}

/**
 * RS.INCRBY bucket key amount [MIN n] [MAX n] [ID id]. If the result would be out of bounds, replies with
 * null and leaves the number unchanged.
 */
function addWithin(session: Session, args: Arguments): Promise<Reply> {
  const bucket = session.bucketNamed((args[1] as Buffer).toString('latin1'))
  const more: Partial<Mutable<Operation>> = { amount: largeInteger(args[3]) }
  for (const [name, value] of namedOptions(args, 4)) {
    if (name === 'MIN') more.min = largeInteger(value)
    else if (name === 'MAX') more.max = largeInteger(value)
    else if (name === 'ID' && value.length > 0 && value.length <= 64) more.id = value.toString('latin1')
    else throw new CommandError(syntaxError)
  }
  return change(bucket, args[2] as Buffer, operation('add', [], more)).then(
    numberReply,
    unlessConditionFailed(null),
  )
}

export const counterCommands: readonly Command[] = [
  { name: 'incr', arity: 2, ...write, run: addOne(1n) },
  { name: 'decr', arity: 2, ...write, run: addOne(-1n) },
  {
    name: 'incrby',
    arity: 3,
    ...write,
    run: (session, args) => add(session, args[1] as Buffer, largeInteger(args[2])),
  },
  { name: 'decrby', arity: 3, ...write, run: subtract },
  { name: 'incrbyfloat', arity: 3, ...write, run: addDecimal },
  { name: 'append', arity: 3, ...write, run: countCommand('append') },
  { name: 'setrange', arity: 4, ...write, run: setRange },
  { name: 'rs.incrby', arity: -4, ...write, keys: [2, 2, 1], bucketAt: 1, run: addWithin },
]
