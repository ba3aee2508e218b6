// Commands for keys of any type: DEL, EXISTS, TYPE, TOUCH, SCAN, KEYS, DBSIZE and FLUSH, the expiry commands,
// OBJECT and MEMORY.
//
// FLUSHDB clears the selected database, and FLUSHALL clears all sixteen. Neither clears the application's
// buckets.

import { globMatches, literalPrefix } from '../../base/glob.js'
import { limits } from '../../base/limits.js'
import type { Millis } from '../../base/units.js'
import { writeAll } from '../../client/bucket/batch.js'
import type { ClusterBucket } from '../../client/bucket/bucket.js'
import type { Held } from '../../client/types/typed-keys.js'
import { fieldsOf, namesOf } from '../../core/crdt/read.js'
import { dataTypes } from '../../core/crdt/typed-value.js'
import { databasesInUse } from '../../owner/catalog/databases.js'
import { error, ok, type Reply, simple } from '../resp/reply.js'
import {
  checkedPattern,
  type ExpiryUnit,
  instantOf,
  integer,
  isInteger,
  scanRequest,
  timeOf,
  word,
} from './arguments.js'
import { type Arguments, type Command, read, type Session, write } from './command.js'
import { heldAt, typeName } from './data-types.js'
import { CommandError, printable, syntaxError } from './errors.js'
import { family, refusedSubcommands } from './family.js'
import { readMany } from './read-many.js'
import { unlessConditionFailed } from './strings.js'

/**
 * The bounds on a scan's page size, regardless of COUNT, which is only a hint in Redis too. Each page costs
 * requests to the nodes, so the small pages that redis-cli asks for would be slow.
 */
const scanKeysMin = 512
const scanKeysMax = 4096
/** The maximum size of a reply to KEYS. */
const keysBytesMax = 64 * 1024 * 1024

async function remove({ bucket }: Session, args: Arguments): Promise<Reply> {
  if (args.length === 2) return (await bucket.delete(args[1] as Buffer)).existed ? 1 : 0
  const keys = new Map<string, Buffer>()
  for (const key of args.slice(1)) keys.set(key.toString('latin1'), key)
  const results = await writeAll([...keys.values()], (key) => bucket.delete(key))
  return results.reduce((count, result) => count + (result.existed ? 1 : 0), 0)
}

async function exists(session: Session, args: Arguments): Promise<Reply> {
  if (args.length === 2) return (await session.bucket.get(args[1] as Buffer)).values.length > 0 ? 1 : 0
  let count = 0
  await readMany(session, args, () => {
    count = 0
    return ({ values }) => {
      if (values.length > 0) count++
      return 0
    }
  })
  return count
}

async function type({ bucket }: Session, args: Arguments): Promise<Reply> {
  return simple(typeName(await heldAt(bucket, args[1] as Buffer)))
}

async function scan({ server, bucket }: Session, args: Arguments): Promise<Reply> {
  const { number, count, pattern, type: wanted } = scanRequest(args, 'keys')
  const { cursors } = server
  const cursor = number === 0 ? undefined : cursors.find(number, bucket.name)
  if (number !== 0 && cursor === undefined) return error('ERR invalid cursor')
  const prefix = pattern && literalPrefix(pattern)
  const limit = Math.min(scanKeysMax, Math.max(scanKeysMin, count))
  const own = bucket as ClusterBucket<Uint8Array>
  // Reading the types separately could show half of a transaction.
  const typed =
    wanted !== undefined && own.properties.exact === true
      ? await own.scanStored({ limit: Math.min(limit, limits.walkRowsMax), cursor, prefix })
      : undefined
  const page = typed ?? (await bucket.scan({ limit, cursor, prefix, values: false }))
  const entries = typed?.entries.filter(({ value }) => typeName(value) === wanted) ?? page.entries
  let keys = entries.map(({ key }) => key)
  if (pattern !== undefined) keys = keys.filter((key) => globMatches(pattern, key))
  if (wanted !== undefined && typed === undefined) {
    const names = await Promise.all(keys.map(async (key) => typeName(await heldAt(bucket, key))))
    keys = keys.filter((_, at) => names[at] === wanted)
  }
  if (page.cursor === undefined) {
    cursors.end(number)
    return ['0', keys]
  }
  return [String(cursors.add(page.cursor, bucket.name, number)), keys]
}

async function keys(session: Session, args: Arguments): Promise<Reply> {
  const pattern = checkedPattern(args[1] as Buffer)
  const draft = session.draftReply(args)
  const found: Uint8Array[] = []
  let bytes = 0
  try {
    for await (const key of session.bucket.keys({ prefix: literalPrefix(pattern) })) {
      if (draft.isAbandoned()) break
      if (!globMatches(pattern, key)) continue
      bytes += key.length + 64
      if (bytes > keysBytesMax) return error('ERR OVERLOADED too many keys for one reply: use SCAN')
      found.push(key)
      await draft.reserve(bytes)
    }
  } finally {
    draft.release()
  }
  return found
}

function checkFlush(args: Arguments): void {
  const mode = word(args[1])
  if (args.length > 2 || (args.length === 2 && mode !== 'ASYNC' && mode !== 'SYNC')) {
    throw new CommandError(syntaxError)
  }
}

async function flush({ bucket }: Session, args: Arguments): Promise<Reply> {
  checkFlush(args)
  await bucket.clear()
  return ok
}

async function flushAll({ server }: Session, args: Arguments): Promise<Reply> {
  checkFlush(args)
  await Promise.all([0, ...databasesInUse(server.cluster)].map((index) => server.database(index).clear()))
  return ok
}

const several = { keys: [1, -1, 1] } as const

export const keyspaceCommands: readonly Command[] = [
  { name: 'del', arity: -2, order: 'write', flags: ['write'], ...several, run: remove },
  { name: 'unlink', arity: -2, order: 'write', flags: ['write', 'fast'], ...several, run: remove },
  { name: 'exists', arity: -2, ...read, ...several, run: exists },
  { name: 'touch', arity: -2, ...read, ...several, run: exists },
  { name: 'type', arity: 2, ...read, run: type },
  { name: 'scan', arity: -2, order: 'alone', flags: ['readonly'], run: scan },
  { name: 'keys', arity: 2, order: 'alone', flags: ['readonly'], run: keys },
  {
    name: 'dbsize',
    arity: 1,
    order: 'alone',
    flags: ['readonly'],
    run: ({ bucket }) => bucket.count(),
  },
  { name: 'flushdb', arity: -1, order: 'alone', flags: ['write'], run: flush },
  { name: 'flushall', arity: -1, order: 'alone', flags: ['write'], run: flushAll },
]

// EXPIRE, TTL, PERSIST and their variants. Changing the expiry writes a new version, so a repair cannot
// resurrect an expired value.
//
// NX, XX, GT, LT and PERSIST read the key and then write it. They lock it against other connections
// (command-locks.ts). As in Redis, an expiry time in the past deletes the key.

interface Conditions {
  nx: boolean
  xx: boolean
  gt: boolean
  lt: boolean
}

function conditions(args: Arguments): Conditions | undefined {
  if (args.length === 3) return undefined
  const found: Conditions = { nx: false, xx: false, gt: false, lt: false }
  for (const option of args.slice(3)) {
    const name = word(option).toLowerCase()
    if (name !== 'nx' && name !== 'xx' && name !== 'gt' && name !== 'lt') {
      throw new CommandError(`ERR Unsupported option ${printable(option)}`)
    }
    found[name] = true
  }
  if (found.nx && (found.xx || found.gt || found.lt)) {
    throw new CommandError('ERR NX and XX, GT or LT options at the same time are not compatible')
  }
  if (found.gt && found.lt) {
    throw new CommandError('ERR GT and LT options at the same time are not compatible')
  }
  return found
}

/**
 * Whether the conditions allow the new expiry. `current` is 0 for a key without an expiry, which counts as
 * later than any time.
 */
function allowed(wanted: Conditions, current: Millis, next: Millis): boolean {
  if (wanted.nx && current !== 0) return false
  if (wanted.xx && current === 0) return false
  if (wanted.gt && (current === 0 || next <= current)) return false
  return !(wanted.lt && current !== 0 && next >= current)
}

const absentAsZero = unlessConditionFailed(0)

async function expireAt(
  session: Session,
  key: Buffer,
  at: Millis,
  wanted: Conditions | undefined,
): Promise<Reply> {
  const { bucket } = session
  if (wanted !== undefined) {
    const result = await bucket.get(key)
    if (result.values.length === 0 || !allowed(wanted, result.expiresAt, at)) return 0
  }
  if (at <= timeOf(session)) return (await bucket.delete(key)).existed ? 1 : 0
  return bucket.expire(key, at).then(() => 1, absentAsZero)
}

function expire(unit: ExpiryUnit, name: string): Command['run'] {
  return (session, args) => {
    const wanted = conditions(args)
    const at = instantOf(unit, args[2], name, timeOf(session))
    return expireAt(session, args[1] as Buffer, at, wanted)
  }
}

/**
 * Builds a command that replies with -2 for an absent key, -1 for a key without an expiry, and
 * `of(expiresAt, now)` otherwise.
 */
function readExpiry(of: (expiresAt: Millis, now: Millis) => number): Command['run'] {
  return (session, args) =>
    session.bucket.get(args[1] as Buffer).then((result) => {
      if (result.values.length === 0) return -2
      return result.expiresAt === 0 ? -1 : of(result.expiresAt, timeOf(session))
    })
}

const left = (at: Millis, now: Millis): Millis => Math.max(0, at - now)

const persist: Command['run'] = async ({ bucket }, args) => {
  const key = args[1] as Buffer
  const result = await bucket.get(key)
  if (result.values.length === 0 || result.expiresAt === 0) return 0
  return bucket.expire(key, 0).then(() => 1, absentAsZero)
}

export const expiryCommands: readonly Command[] = [
  { name: 'expire', arity: -3, ...write, run: expire('EX', 'expire') },
  { name: 'pexpire', arity: -3, ...write, run: expire('PX', 'pexpire') },
  { name: 'expireat', arity: -3, ...write, run: expire('EXAT', 'expireat') },
  { name: 'pexpireat', arity: -3, ...write, run: expire('PXAT', 'pexpireat') },
  { name: 'persist', arity: 2, ...write, run: persist },
  { name: 'ttl', arity: 2, ...read, run: readExpiry((at, now) => Math.floor((left(at, now) + 500) / 1000)) },
  { name: 'pttl', arity: 2, ...read, run: readExpiry(left) },
  { name: 'expiretime', arity: 2, ...read, run: readExpiry((at) => Math.floor((at + 500) / 1000)) },
  { name: 'pexpiretime', arity: 2, ...read, run: readExpiry((at) => at) },
]

// OBJECT and MEMORY report the encoding and size of a value. Values are stored as plain bytes, so the reply
// is the encoding that Redis would have chosen.

/** The longest string that has the `embstr` encoding. */
const embeddedBytesMax = 44

/** The memory overhead per key: the entry's header, the version, and its slot in the hash table. */
const entryBytes = 80

/** The size limits for hashes and sets with the `listpack` and `intset` encodings. */
const namesMax = 512
const fieldBytesMax = 64

async function withValue({ bucket }: Session, key: Buffer, respond: (held: Held) => Reply): Promise<Reply> {
  const held = await heldAt(bucket, key)
  return held === undefined ? null : respond(held)
}

function encodingOf({ type, value }: Held): string {
  if (type === dataTypes.counter) return 'int'
  if (type === dataTypes.set) {
    const members = namesOf(value)
    const areIntegers = members.length <= namesMax && members.every((name) => isInteger(Buffer.from(name)))
    return areIntegers ? 'intset' : 'hashtable'
  }
  if (type === dataTypes.map) {
    const fields = fieldsOf(value)
    const isShort = ([name, field]: (typeof fields)[number]) =>
      name.length <= fieldBytesMax && (field.type !== 'value' || field.bytes.length <= fieldBytesMax)
    return fields.length <= namesMax && fields.every(isShort) ? 'listpack' : 'hashtable'
  }
  if (isInteger(value)) return 'int'
  return value.length <= embeddedBytesMax ? 'embstr' : 'raw'
}

/** MEMORY USAGE key [SAMPLES n]: the size of one replica in bytes. SAMPLES has no effect. */
function usage(session: Session, args: Arguments): Promise<Reply> {
  for (let i = 3; i < args.length; i += 2) {
    if (word(args[i]) !== 'SAMPLES' || args[i + 1] === undefined) throw new CommandError(syntaxError)
    if (integer(args[i + 1]) < 0) throw new CommandError(syntaxError)
  }
  const key = args[2] as Buffer
  return withValue(session, key, ({ value }) => entryBytes + key.length + value.length)
}

const rest = { flags: ['readonly'], order: 'alone', keys: [2, 2, 1] } as const

export const objectCommands: readonly Command[] = [
  family(
    'object',
    {
      ENCODING: { arity: 3, run: (session, args) => withValue(session, args[2] as Buffer, encodingOf) },
      REFCOUNT: { arity: 3, run: (session, args) => withValue(session, args[2] as Buffer, () => 1) },
      ...refusedSubcommands(
        'object',
        'IDLETIME FREQ',
        'is not possible: this server does not record when a key was used',
      ),
    },
    rest,
  ),
  family(
    'memory',
    {
      USAGE: { arity: -3, run: usage },
      ...refusedSubcommands(
        'memory',
        'DOCTOR MALLOC-STATS PURGE STATS',
        'inspects or administers a Redis server. Use INFO and RS.STATUS',
      ),
    },
    rest,
  ),
]
