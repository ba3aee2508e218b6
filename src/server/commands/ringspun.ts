// Commands for features that Redis does not have: buckets, siblings, contexts and quorums. RS.GET replies
// with the context followed by each sibling, or with an empty array if the key is absent. RS.PUT and RS.DEL
// reply with the new context (Dynamo 4.1).

import type { BucketProperties, WriteResult } from '../../client/api/api.js'
import { isDatabaseBucket } from '../../client/arguments/keys.js'
import { awaitPromotion } from '../../client/catalog/await-promotion.js'
import { propertiesOf, setDatabase } from '../../owner/catalog/databases.js'
import type { LocalFaults } from '../../owner/operator/faults.js'
import { map, ok, type Reply } from '../resp/reply.js'
import { integer, type Mutable, namedOptions, readOptions, word, writeOptions } from './arguments.js'
import type { Arguments, Command, Session } from './command.js'
import { CommandError, syntaxError } from './errors.js'

const contextReply = (result: WriteResult<Uint8Array>): Reply => result.context

async function get(session: Session, args: Arguments): Promise<Reply> {
  const { server } = session
  const bucket = session.bucketNamed((args[1] as Buffer).toString('latin1'))
  const options = readOptions(args, 3)
  const result = await bucket.get(args[2] as Buffer, options)
  if (result.values.length === 0) {
    server.statistics.misses++
    return []
  }
  server.statistics.hits++
  return [result.context ?? '', ...result.values]
}

function put(session: Session, args: Arguments): Promise<Reply> {
  const bucket = session.bucketNamed((args[1] as Buffer).toString('latin1'))
  const options = writeOptions(args, 4, ['absent', 'present', 'unchanged'])
  return bucket.put(args[2] as Buffer, args[3] as Buffer, options).then(contextReply)
}

function remove(session: Session, args: Arguments): Promise<Reply> {
  const bucket = session.bucketNamed((args[1] as Buffer).toString('latin1'))
  return bucket.delete(args[2] as Buffer, writeOptions(args, 3, ['unchanged'])).then(contextReply)
}

/**
 * Parses a bound of an index range, as in `EQUALS ["ann", 5]` or `FROM 5`. These bounds are JSON because an
 * index sorts by type as well as by value.
 */
function jsonOf(value: Buffer): unknown {
  try {
    return JSON.parse(value.toString())
  } catch {
    throw new CommandError('ERR with INDEX, EQUALS, FROM, TO and PREFIX are JSON, such as "ann" or 5')
  }
}

/** RS.RANGE replies like SCAN: with the next page's cursor (empty at the end), then the keys and values. */
async function range({ server }: Session, args: Arguments): Promise<Reply> {
  const bucket = server.bucketNamed((args[1] as Buffer).toString('latin1'))
  const given = namedOptions(args, 2)
  const wanted: Record<string, unknown> = {}
  for (const [name, value] of given) {
    const isYes = word(value) === 'YES'
    if (name === 'INDEX' || name === 'CURSOR') wanted[name.toLowerCase()] = value.toString('latin1')
    else if (name === 'FROM' || name === 'TO' || name === 'PREFIX' || name === 'EQUALS')
      wanted[name.toLowerCase()] = given.has('INDEX') ? jsonOf(value) : value
    else if (name === 'LIMIT') wanted['limit'] = integer(value)
    else if ((name === 'REVERSE' || name === 'VALUES') && (isYes || word(value) === 'NO'))
      wanted[name.toLowerCase()] = isYes
    else throw new CommandError(syntaxError)
  }
  const { entries, cursor = '' } = await bucket.range(wanted)
  const hasValues = wanted['values'] !== false
  return [cursor, entries.flatMap(({ key, values }) => (hasValues ? [key, values.at(-1) ?? null] : [key]))]
}

function properties(args: Arguments): Partial<Mutable<BucketProperties>> {
  const wanted: Partial<Mutable<BucketProperties>> = {}
  for (const [name, value] of namedOptions(args, 2)) {
    const text = word(value).toLowerCase()
    if (name === 'N' || name === 'R' || name === 'W' || name === 'DW') {
      wanted[name.toLowerCase() as 'n' | 'r' | 'w' | 'dw'] = integer(value)
    } else if (name === 'CONFLICTS' && (text === 'siblings' || text === 'last-write-wins')) {
      wanted.conflicts = text
    } else if (name === 'DURABILITY' && (text === 'memory' || text === 'os' || text === 'disk')) {
      wanted.durability = text
    } else if (name === 'EXACT' && (text === 'yes' || text === 'no')) {
      wanted.exact = text === 'yes'
    } else if (name === 'HOME' && (text === 'all' || text === 'none')) {
      wanted.home = text
    } else {
      throw new CommandError(syntaxError)
    }
  }
  return wanted
}

/** Sets the given properties of a bucket, or of database 1 to 15 (`@1` to `@15`), and returns all of them. */
async function setProperties({ server }: Session, args: Arguments): Promise<BucketProperties> {
  const name = (args[1] as Buffer).toString('latin1')
  if (args.length === 2) return propertiesOf(server.cluster, name)
  const wanted = properties(args)
  if (isDatabaseBucket(name)) {
    if (wanted.conflicts === 'siblings') {
      throw new CommandError('ERR a database always uses last-write-wins: use a named bucket for siblings')
    }
    const before = propertiesOf(server.cluster, name)
    const after = setDatabase(server.cluster, Number(name.slice(1)), wanted)
    return awaitPromotion(server.cluster.admin, name, before, after)
  }
  return server.cluster.setBucket(name, wanted)
}

async function bucket(session: Session, args: Arguments): Promise<Reply> {
  const { conflicts, n, r, w, dw, durability, exact, home } = await setProperties(session, args)
  return map([
    ['conflicts', conflicts],
    ['n', n],
    ['r', r],
    ['w', w],
    ['dw', dw],
    ['durability', durability],
    ...(exact ? [['exact', 'yes'] as const] : []),
    ...(home === undefined ? [] : [['home', home] as const]),
  ])
}

/** RS.FAULT KILL n [ms] | STALL n ms | WIPE n | ISOLATE n [from] | HEAL. */
async function fault({ server }: Session, args: Arguments): Promise<Reply> {
  if (!server.settings.faults) {
    throw new CommandError('ERR RS.FAULT is refused: start the server with --faults to allow it')
  }
  const faults = server.cluster.faults as LocalFaults
  const [what, node, more] = [word(args[1]), args[2], args[3]]
  const isShaped = args.length === (what === 'HEAL' ? 2 : what === 'STALL' ? 4 : 3)
  if (what === 'ISOLATE' && more !== undefined && args.length === 4) {
    faults.isolate(integer(node), integer(more))
  } else if (what === 'KILL' && args.length === 4) {
    faults.kill(integer(node), integer(more))
  } else if (!isShaped) {
    throw new CommandError(syntaxError)
  } else if (what === 'KILL') faults.kill(integer(node))
  else if (what === 'STALL') await faults.stall(integer(node), integer(more))
  else if (what === 'WIPE') await faults.wipe(integer(node))
  else if (what === 'ISOLATE') faults.isolate(integer(node))
  else if (what === 'HEAL') faults.heal()
  else throw new CommandError(syntaxError)
  return ok
}

const keyed = { keys: [2, 2, 1], bucketAt: 1 } as const

export const ringspunCommands: readonly Command[] = [
  { name: 'rs.get', arity: -3, order: 'read', flags: ['readonly'], ...keyed, run: get },
  { name: 'rs.range', arity: -2, order: 'alone', flags: ['readonly'], bucketAt: 1, run: range },
  { name: 'rs.put', arity: -4, order: 'write', flags: ['write'], ...keyed, run: put },
  { name: 'rs.del', arity: -3, order: 'write', flags: ['write'], ...keyed, run: remove },
  { name: 'rs.bucket', arity: -2, order: 'alone', flags: ['admin'], run: bucket },
  { name: 'rs.fault', arity: -2, order: 'alone', flags: ['admin'], run: fault },
]
