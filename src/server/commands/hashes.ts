// Hash commands. A hash is a CRDT map of fields under one key. HSET writes fields without affecting the
// others, and HINCRBY preserves all concurrent additions to a field. The hash is stored as a single value, so
// every change rewrites all of it.

import { globMatches } from '../../base/glob.js'
import { type Field, fieldIn } from '../../core/crdt/map.js'
import { codecs, integerOf } from '../../core/crdt/numbers.js'
import { operation } from '../../core/crdt/operation.js'
import { fieldOf, fieldsOf, namesOf } from '../../core/crdt/read.js'
import { extractItems } from '../../core/crdt/seek.js'
import { dataTypes } from '../../core/crdt/typed-value.js'
import { map, ok, type Reply } from '../resp/reply.js'
import { bytesOf, largeInteger, scanRequest, word } from './arguments.js'
import { type Arguments, type Command, read, type Session, write } from './command.js'
import { numberReply, textOf } from './counters.js'
import {
  change,
  checkDecimal,
  countCommand,
  countOf,
  pickRandom,
  randomCount,
  readTyped,
  sizeCommand,
} from './data-types.js'
import { CommandError, syntaxError, wrongArity } from './errors.js'

const codecByte = Buffer.from([codecs.bytes])

function setFields(name: string, reply: (changed: Reply) => Reply): Command['run'] {
  return ({ bucket }, args) => {
    if (args.length % 2 !== 0) throw new CommandError(wrongArity(name))
    return change(bucket, args[1] as Buffer, operation('put-fields', fieldParts(args))).then((result) =>
      reply(countOf(result)),
    )
  }
}

function fieldParts(args: Arguments): Uint8Array[] {
  const parts: Uint8Array[] = []
  for (let at = 2; at < args.length; at += 2) {
    parts.push(args[at] as Buffer, Buffer.concat([codecByte, args[at + 1] as Buffer]))
  }
  return parts
}

function setNewField({ bucket }: Session, args: Arguments): Promise<Reply> {
  return change(bucket, args[1] as Buffer, operation('put-new-field', fieldParts(args))).then(countOf)
}

/** Returns a field's value as bytes. A set, which only the library can write, is joined with commas. */
function fieldReply(field: Field): Buffer {
  if (field.type === 'number') return Buffer.from(field.number.toString())
  if (field.type === 'set') return bytesOf(field.members.join(','))
  const { codec, bytes } = field
  const number = codec === codecs.messagePack ? integerOf(codec, bytes) : undefined
  if (number !== undefined) return Buffer.from(number.toString())
  return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length)
}

/** Builds a command that computes its reply from one field's value (undefined if the field is absent). */
function fieldCommand(reply: (value: Buffer | undefined) => Reply): Command['run'] {
  return (session, args) => {
    const replyFrom = (value: Uint8Array | undefined) => {
      const field = value && fieldOf(value, (args[2] as Buffer).toString('latin1'))
      return reply(field && fieldReply(field))
    }
    return readTyped(session, args[1] as Buffer, dataTypes.map, replyFrom, true)
  }
}

function getSeveral(session: Session, args: Arguments): Reply | Promise<Reply> {
  return readTyped(session, args[1] as Buffer, dataTypes.map, (value) => {
    const names = args.slice(2).map((name) => name.toString('latin1'))
    const { draft } = extractItems(value, names)
    return names.map((name) => {
      const items = draft.get(name)
      return items === undefined ? null : fieldReply(fieldIn(items))
    })
  })
}

type Entries = readonly (readonly [Buffer, Buffer])[]

/** Builds a command that computes its reply from all fields and values. */
function entriesCommand(reply: (entries: Entries, args: Arguments) => Reply): Command['run'] {
  return (session, args) =>
    readTyped(session, args[1] as Buffer, dataTypes.map, (value) => {
      const fields = value === undefined ? [] : fieldsOf(value)
      return reply(
        fields.map(([name, field]) => [bytesOf(name), fieldReply(field)]),
        args,
      )
    })
}

function listNames(session: Session, args: Arguments): Reply | Promise<Reply> {
  return readTyped(session, args[1] as Buffer, dataTypes.map, (value) =>
    value === undefined ? [] : namesOf(value).map(bytesOf),
  )
}

function add({ bucket }: Session, args: Arguments): Promise<Reply> {
  const amount = largeInteger(args[3])
  const wanted = operation('add-to-field', [args[2] as Buffer], { amount })
  return change(bucket, args[1] as Buffer, wanted, 'hash value').then(numberReply)
}

function addDecimal({ bucket }: Session, args: Arguments): Promise<Reply> {
  const amount = args[3] as Buffer
  checkDecimal(amount, 'ERR value is NaN or Infinity')
  const wanted = operation('add-decimal-to-field', [args[2] as Buffer, amount])
  return change(bucket, args[1] as Buffer, wanted, 'hash value').then(textOf)
}

/** HRANDFIELD key [count [WITHVALUES]]. */
function randomFields(session: Session, args: Arguments): Reply | Promise<Reply> {
  const count = args.length === 2 ? undefined : randomCount(args[2])
  const hasValues = args.length === 4 && word(args[3]) === 'WITHVALUES'
  if (args.length > 3 && !hasValues) throw new CommandError(syntaxError)
  return readTyped(session, args[1] as Buffer, dataTypes.map, (value) => {
    const names = value === undefined ? [] : namesOf(value)
    const fields = pickRandom(names, count ?? 1, hasValues ? value?.length : 0)
    if (count === undefined) return fields[0] === undefined ? null : bytesOf(fields[0])
    if (!hasValues) return fields.map(bytesOf)
    const known = new Map(value === undefined ? [] : fieldsOf(value))
    const pairs = fields.map((name) => [bytesOf(name), fieldReply(known.get(name) as Field)])
    return session.protocol === 3 ? pairs : pairs.flat()
  })
}

const scanFields = entriesCommand((entries, args) => {
  const { pattern } = scanRequest(args, 'parts')
  return ['0', entries.filter(([name]) => pattern === undefined || globMatches(pattern, name)).flat()]
})

export const hashCommands: readonly Command[] = [
  { name: 'hset', arity: -4, ...write, run: setFields('hset', (changed) => changed) },
  { name: 'hmset', arity: -4, ...write, run: setFields('hmset', () => ok) },
  { name: 'hsetnx', arity: 4, ...write, run: setNewField },
  { name: 'hdel', arity: -3, ...write, run: countCommand('delete-fields') },
  { name: 'hincrby', arity: 4, ...write, run: add },
  { name: 'hincrbyfloat', arity: 4, ...write, run: addDecimal },
  { name: 'hget', arity: 3, ...read, run: fieldCommand((value) => value ?? null) },
  { name: 'hexists', arity: 3, ...read, run: fieldCommand((value) => (value === undefined ? 0 : 1)) },
  { name: 'hstrlen', arity: 3, ...read, run: fieldCommand((value) => value?.length ?? 0) },
  { name: 'hmget', arity: -3, ...read, run: getSeveral },
  { name: 'hgetall', arity: 2, ...read, run: entriesCommand((entries) => map(entries)) },
  { name: 'hvals', arity: 2, ...read, run: entriesCommand((entries) => entries.map(([, value]) => value)) },
  { name: 'hkeys', arity: 2, ...read, run: listNames },
  { name: 'hlen', arity: 2, ...read, run: sizeCommand(dataTypes.map) },
  { name: 'hrandfield', arity: -2, ...read, run: randomFields },
  { name: 'hscan', arity: -3, ...read, run: scanFields },
]
