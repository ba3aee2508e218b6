// Set commands. A set is a CRDT under one key, in which an addition wins over a concurrent removal on another
// node. Commands that combine several sets lock them all against other connections.

import { globMatches } from '../../base/glob.js'
import { operation } from '../../core/crdt/operation.js'
import { hasName, namesOf } from '../../core/crdt/read.js'
import { extractItems } from '../../core/crdt/seek.js'
import { dataTypes } from '../../core/crdt/typed-value.js'
import { error, type Reply } from '../resp/reply.js'
import { bytesOf, integer, scanRequest, word } from './arguments.js'
import { type Arguments, type Command, read, type Session, write } from './command.js'
import { change, countCommand, pickRandom, randomCount, readTyped, sizeCommand } from './data-types.js'
import { CommandError, syntaxError } from './errors.js'

const outOfRange = 'ERR value is out of range, must be positive'

/** SPOP key [count]. */
function take({ bucket }: Session, args: Arguments): Reply | Promise<Reply> {
  if (args.length > 3) throw new CommandError(syntaxError)
  const isOne = args.length === 2
  const count = isOne ? 1 : integer(args[2], outOfRange)
  if (count < 0) throw new CommandError(outOfRange)
  const wanted = operation('take-members', [], { amount: BigInt(count) })
  return change(bucket, args[1] as Buffer, wanted).then(({ parts }) =>
    isOne ? (parts[0] ?? null) : { type: 'set', items: parts },
  )
}

/** Builds a command that computes its reply from all members. */
function membersCommand(reply: (members: readonly string[], args: Arguments) => Reply): Command['run'] {
  return (session, args) =>
    readTyped(session, args[1] as Buffer, dataTypes.set, (value) =>
      reply(value === undefined ? [] : namesOf(value), args),
    )
}

function isMember(session: Session, args: Arguments): Reply | Promise<Reply> {
  const member = (args[2] as Buffer).toString('latin1')
  const reply = (value: Uint8Array | undefined) => Number(value !== undefined && hasName(value, member))
  return readTyped(session, args[1] as Buffer, dataTypes.set, reply, true)
}

function areMembers(session: Session, args: Arguments): Reply | Promise<Reply> {
  const members = args.slice(2).map((member) => member.toString('latin1'))
  return readTyped(session, args[1] as Buffer, dataTypes.set, (value) => {
    const { draft } = extractItems(value, members)
    return members.map((member) => Number(draft.has(member)))
  })
}

/** SRANDMEMBER key [count]. */
const randomMembers = membersCommand((members, args) => {
  if (args.length > 3) return error(syntaxError)
  if (args.length === 2) return members.length === 0 ? null : bytesOf(pickRandom(members, 1)[0] as string)
  return pickRandom(members, randomCount(args[2])).map(bytesOf)
})

const scanMembers = membersCommand((members, args) => {
  const { pattern } = scanRequest(args, 'parts')
  return ['0', members.map(bytesOf).filter((member) => pattern === undefined || globMatches(pattern, member))]
})

type Combine = (first: ReadonlySet<string>, others: readonly ReadonlySet<string>[]) => readonly string[]

/** Returns the combination of these keys' sets, or an error reply if one of the keys is not a set. */
async function combined(
  session: Session,
  keys: Arguments,
  make: Combine,
): Promise<readonly string[] | Reply> {
  const sets: ReadonlySet<string>[] = []
  for (const key of keys) {
    const refusal = await readTyped(session, key, dataTypes.set, (value) => {
      sets.push(new Set(value === undefined ? [] : namesOf(value)))
      return null
    })
    if (refusal !== null) return refusal
  }
  const [first = new Set<string>(), ...others] = sets
  return make(first, others)
}

function combine(make: Combine): Command['run'] {
  return async (session, args) => {
    const members = await combined(session, args.slice(1), make)
    return Array.isArray(members) ? { type: 'set', items: members.map(bytesOf) } : (members as Reply)
  }
}

/** SINTERCARD numkeys key ... [LIMIT n]. */
async function countIntersection(session: Session, args: Arguments): Promise<Reply> {
  const count = integer(args[1], 'ERR numkeys should be greater than 0')
  if (count < 1) throw new CommandError('ERR numkeys should be greater than 0')
  const rest = args.slice(2 + count)
  if (args.length < 2 + count)
    throw new CommandError("ERR Number of keys can't be greater than number of args")
  if (rest.length > 0 && (rest.length !== 2 || word(rest[0]) !== 'LIMIT')) throw new CommandError(syntaxError)
  const limit = rest.length === 0 ? 0 : integer(rest[1], negativeLimit)
  if (limit < 0) throw new CommandError(negativeLimit)
  const members = await combined(session, args.slice(2, 2 + count), intersection)
  if (!Array.isArray(members)) return members as Reply
  return limit === 0 ? members.length : Math.min(limit, members.length)
}

const negativeLimit = "ERR LIMIT can't be negative"

const union: Combine = (first, others) => [...new Set([first, ...others].flatMap((each) => [...each]))]
const intersection: Combine = (first, others) =>
  [...first].filter((member) => others.every((each) => each.has(member)))
const difference: Combine = (first, others) =>
  [...first].filter((member) => !others.some((each) => each.has(member)))

const several = { order: 'read', keys: [1, -1, 1], flags: ['readonly'] } as const

export const setCommands: readonly Command[] = [
  { name: 'sadd', arity: -3, ...write, run: countCommand('add-members') },
  { name: 'srem', arity: -3, ...write, run: countCommand('delete-members') },
  { name: 'spop', arity: -2, ...write, run: take },
  {
    name: 'smembers',
    arity: 2,
    ...read,
    run: membersCommand((members) => ({ type: 'set', items: members.map(bytesOf) })),
  },
  { name: 'scard', arity: 2, ...read, run: sizeCommand(dataTypes.set) },
  { name: 'sismember', arity: 3, ...read, run: isMember },
  { name: 'smismember', arity: -3, ...read, run: areMembers },
  { name: 'srandmember', arity: -2, ...read, run: randomMembers },
  { name: 'sscan', arity: -3, ...read, run: scanMembers },
  { name: 'sunion', arity: -2, ...several, run: combine(union) },
  { name: 'sinter', arity: -2, ...several, run: combine(intersection) },
  {
    name: 'sintercard',
    arity: -3,
    order: 'alone',
    flags: ['readonly', 'movablekeys'],
    keyCountAt: 1,
    run: countIntersection,
  },
  { name: 'sdiff', arity: -2, ...several, run: combine(difference) },
]
