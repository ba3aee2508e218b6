// GET and SET with their variants, MGET, MSET, STRLEN and GETRANGE. Each write is one put (Dynamo 4.5). The
// key's decider evaluates NX and XX. While threads disagree about which nodes are up, two nodes may act as
// the decider, and both may write.
//
// MSET is not atomic: after an error, some of its keys may have been written.

import { isBytes } from '../../base/bytes.js'
import { RingspunError } from '../../base/errors.js'
import type { GetResult, PutOptions, WriteResult } from '../../client/api/api.js'
import { noOptions } from '../../client/arguments/option-checks.js'
import type { ClusterBucket } from '../../client/bucket/bucket.js'
import type { PlainPut } from '../../client/bucket/writes.js'
import { error, ok, type Reply, replyBytes } from '../resp/reply.js'
import { instant, integer, isExpiryUnit, timeOf, word } from './arguments.js'
import { type Arguments, type ByteBucket, type Command, read, type Session, write } from './command.js'
import { wrongType } from './data-types.js'
import { CommandError, syntaxError, wrongArity } from './errors.js'
import { readMany } from './read-many.js'

/** The maximum size of a reply to MGET. */
const replyBytesMax = 256 * 1024 * 1024

/**
 * Returns the value, null, or an error if there are siblings. A database can have siblings only if RS.BUCKET
 * has enabled them for the bucket `default`.
 */
export function singleValue(values: readonly Uint8Array[]): Reply {
  if (values.length <= 1) return stringOf(values[0])
  return error(
    `ERR too-many-siblings: the key has ${values.length} concurrent values (read it with RS.GET, merge them, and write the result with RS.PUT and its CONTEXT)`,
  )
}

/** Returns WRONGTYPE for a hash or a set, whose value is not a byte array. */
function stringOf(value: Uint8Array | undefined): Reply {
  if (value === undefined) return null
  return isBytes(value) ? value : wrongType
}

export function previousValue(result: WriteResult<Uint8Array>): Reply {
  return singleValue(result.previous)
}

/**
 * Returns an error handler that replies with `reply` if a condition (NX, XX, or that the key exists) was not
 * met, and rethrows other errors.
 */
export function unlessConditionFailed(reply: Reply): (failure: unknown) => Reply {
  return (failure) => {
    if (failure instanceof RingspunError && failure.code === 'condition-failed') return reply
    throw failure
  }
}

/**
 * Runs a write that returns the previous value, unless the key has another type. The type is checked by an
 * earlier read, so the write still applies to a hash or set that a library client creates in between.
 */
async function ifString({ bucket }: Session, key: Buffer, write: () => Promise<Reply>): Promise<Reply> {
  const [value] = (bucket.getSync(key) ?? (await bucket.get(key))).values
  return stringOf(value) === wrongType ? wrongType : write()
}

const refusedCondition = unlessConditionFailed(null)
const refusedAsZero = unlessConditionFailed(0)
const okReply = (): Reply => ok
const oneReply = (): Reply => 1

function get(session: Session, args: Arguments): Reply | Promise<Reply> {
  const { server, bucket } = session
  const key = args[1] as Buffer
  // Read from shared memory without a promise, so that a pipeline of reads runs as one loop.
  const value = session.frozenAt === undefined ? server.reads[session.database]?.read(key) : undefined
  if (value !== undefined) {
    if (value === null) server.statistics.misses++
    else server.statistics.hits++
    return value
  }
  const found = bucket.getSync(key)
  return found === undefined ? bucket.get(key).then(server.valueReply) : server.valueReply(found)
}

interface SetRequest {
  readonly options: PutOptions
  readonly wantsPrevious: boolean
}

/** Parses the options of SET. */
function setOptions(session: Session, args: Arguments): SetRequest {
  let condition: 'absent' | 'present' | undefined
  let expiresAt: number | undefined
  let keepExpiry = false
  let wantsPrevious = false
  for (let i = 3; i < args.length; i++) {
    const option = word(args[i])
    if (option === 'NX' && condition !== 'present') condition = 'absent'
    else if (option === 'XX' && condition !== 'absent') condition = 'present'
    else if (option === 'GET') wantsPrevious = true
    else if (option === 'KEEPTTL' && expiresAt === undefined) keepExpiry = true
    else if (isExpiryUnit(option) && expiresAt === undefined && !keepExpiry && i + 1 < args.length) {
      expiresAt = instant(option, args[++i], 'set', timeOf(session))
    } else throw new CommandError(syntaxError)
  }
  if (expiresAt !== undefined && args.length === 5) return { options: { expiresAt }, wantsPrevious }
  return {
    options: {
      ...(condition === undefined ? {} : { condition }),
      ...(expiresAt === undefined ? {} : { expiresAt }),
      ...(keepExpiry ? { keepExpiry } : {}),
      ...(wantsPrevious ? { returnPrevious: true } : {}),
    },
    wantsPrevious,
  }
}

const plainPuts = new WeakMap<ByteBucket, PlainPut<Uint8Array, Reply>>()

/** A put that replies OK. Only a client that tracks keys needs the result, for its timestamp. */
function putForOk(
  { bucket, tracking }: Session,
  key: Buffer,
  value: Buffer,
  options: PutOptions,
): Promise<Reply> {
  if (tracking !== undefined || !('plainPut' in bucket)) return bucket.put(key, value, options).then(okReply)
  let put = plainPuts.get(bucket)
  if (put === undefined) {
    put = (bucket as ClusterBucket<Uint8Array>).plainPut(ok)
    plainPuts.set(bucket, put)
  }
  return put(key, value, options)
}

function set(session: Session, args: Arguments): Promise<Reply> {
  const { bucket } = session
  const key = args[1] as Buffer
  const value = args[2] as Buffer
  if (args.length === 3) return putForOk(session, key, value, noOptions)
  const { options, wantsPrevious } = setOptions(session, args)
  if (!wantsPrevious && options.condition === undefined) return putForOk(session, key, value, options)
  if (!wantsPrevious) return bucket.put(key, value, options).then(okReply, refusedCondition)
  return ifString(session, key, () =>
    bucket.put(key, value, options).then(previousValue, async (failure) => {
      refusedCondition(failure)
      // If XX failed, the key had no value. If NX failed, its value must be read.
      if (options.condition === 'present') return null
      return singleValue((await bucket.get(key)).values)
    }),
  )
}

function setIfAbsent({ bucket }: Session, args: Arguments): Promise<Reply> {
  return bucket
    .put(args[1] as Buffer, args[2] as Buffer, { condition: 'absent' })
    .then(oneReply, refusedAsZero)
}

function setExpiring(unit: 'EX' | 'PX', name: string): Command['run'] {
  return (session, args) => {
    const expiresAt = instant(unit, args[2], name, timeOf(session))
    return putForOk(session, args[1] as Buffer, args[3] as Buffer, { expiresAt })
  }
}

function getSet(session: Session, args: Arguments): Promise<Reply> {
  const key = args[1] as Buffer
  const wanted = { returnPrevious: true }
  return ifString(session, key, () => session.bucket.put(key, args[2] as Buffer, wanted).then(previousValue))
}

function getDelete(session: Session, args: Arguments): Promise<Reply> {
  const key = args[1] as Buffer
  const wanted = { returnPrevious: true }
  return ifString(session, key, () => session.bucket.delete(key, wanted).then(previousValue))
}

function getExpire(session: Session, args: Arguments): Promise<Reply> {
  const { server, bucket } = session
  const key = args[1] as Buffer
  if (args.length === 2) return bucket.get(key).then(server.valueReply)
  const option = word(args[2])
  let expiresAt = 0
  if (isExpiryUnit(option) && args.length === 4)
    expiresAt = instant(option, args[3], 'getex', timeOf(session))
  else if (option !== 'PERSIST' || args.length !== 3) throw new CommandError(syntaxError)
  const wanted = { returnPrevious: true }
  return ifString(session, key, () => {
    // An expiry time in the past deletes the key.
    if (expiresAt !== 0 && expiresAt <= timeOf(session)) return bucket.delete(key, wanted).then(previousValue)
    return bucket.expire(key, expiresAt, wanted).then(previousValue, refusedCondition)
  })
}

async function getSeveral(session: Session, args: Arguments): Promise<Reply> {
  const replies: Reply[] = []
  let total = 0
  const keep = (result: GetResult<Uint8Array>) => {
    const value = session.server.valueReply(result)
    const reply = value === wrongType ? null : value
    const bytes = replyBytes(reply)
    total += bytes
    if (total > replyBytesMax) {
      const reason = `the values exceed ${replyBytesMax} bytes: read fewer keys at a time`
      throw new CommandError(`ERR OVERLOADED ${reason}`)
    }
    replies.push(reply)
    return bytes
  }
  await readMany(session, args, () => {
    replies.length = 0
    total = 0
    return keep
  })
  return replies
}

function setSeveral({ bucket }: Session, args: Arguments): Promise<Reply> {
  if (args.length % 2 === 0) throw new CommandError(wrongArity('mset'))
  // The puts run concurrently, so a repeated key is written only once, with its last value.
  const entries = new Map<string, readonly [Buffer, Buffer]>()
  for (let i = 1; i < args.length; i += 2) {
    const key = args[i] as Buffer
    entries.set(key.toString('latin1'), [key, args[i + 1] as Buffer])
  }
  return bucket.putMany([...entries.values()]).then(okReply)
}

async function length({ server, bucket }: Session, args: Arguments): Promise<Reply> {
  const reply = server.valueReply(await bucket.get(args[1] as Buffer))
  if (reply === null) return 0
  return isBytes(reply) ? reply.length : reply
}

function getRange({ server, bucket }: Session, args: Arguments): Promise<Reply> {
  const from = integer(args[2])
  const to = integer(args[3])
  return bucket.get(args[1] as Buffer).then((result: GetResult<Uint8Array>) => {
    const value = server.valueReply(result)
    if (value === null) return ''
    if (!isBytes(value)) return value
    if (from < 0 && to < 0 && from > to) return ''
    // As in Redis, offsets before the first byte are clamped to it.
    const start = from < 0 ? Math.max(value.length + from, 0) : from
    const end = to < 0 ? Math.max(value.length + to, 0) : to
    return value.subarray(start, Math.max(end + 1, start))
  })
}

export const stringCommands: readonly Command[] = [
  { name: 'get', arity: 2, ...read, run: get },
  { name: 'strlen', arity: 2, ...read, run: length },
  { name: 'getrange', arity: 4, ...read, run: getRange },
  { name: 'substr', arity: 4, ...read, run: getRange },
  { name: 'mget', arity: -2, ...read, keys: [1, -1, 1], run: getSeveral },
  { name: 'set', arity: -3, ...write, run: set },
  { name: 'setnx', arity: 3, ...write, run: setIfAbsent },
  { name: 'setex', arity: 4, ...write, run: setExpiring('EX', 'setex') },
  { name: 'psetex', arity: 4, ...write, run: setExpiring('PX', 'psetex') },
  { name: 'getset', arity: 3, ...write, run: getSet },
  { name: 'getdel', arity: 2, ...write, run: getDelete },
  { name: 'getex', arity: -2, ...write, run: getExpire },
  { name: 'mset', arity: -3, ...write, keys: [1, -1, 2], run: setSeveral },
]
