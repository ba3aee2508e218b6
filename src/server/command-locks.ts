// Says which keys and buckets a command locks against other connections (isolation.ts), and in which modes.
//
// Invariant: a command that locks a key also locks the key's bucket, so that a command for the whole bucket
// can wait for it.

import { databasesMax } from '../client/arguments/keys.js'
import { isInteger, word } from './commands/arguments.js'
import type { Arguments, Command, Session } from './commands/command.js'
import { bucketNumber, laneOf } from './key-order.js'
import { joinModes, type LockMode, lockModes } from './lock-modes.js'

const { read, replace, change, writeMany, list, snapshot, exclusive } = lockModes

/** The modes by lane number. */
export interface Locks {
  readonly buckets: Map<number, LockMode>
  readonly keys: Map<number, LockMode>
}

/** How the commands for a whole bucket lock it. KEYS stops all writes, as it does in Redis. */
const bucketModes: ReadonlyMap<string, LockMode> = new Map([
  ['scan', list],
  ['dbsize', list],
  ['rs.range', list],
  ['keys', snapshot],
  ['flushdb', exclusive],
  ['flushall', exclusive],
])

const always = (mode: LockMode) => (): LockMode => mode
/** NX, XX, GT and LT read the expiry before they change it. */
const expiryMode = (args: Arguments): LockMode => (args.length > 3 ? exclusive : change)

/** The modes of the writes to one key that are not simply a `change`. */
const writeModes: ReadonlyMap<string, (args: Arguments) => LockMode> = new Map([
  ['set', setMode],
  ...['setex', 'psetex', 'mset', 'del', 'unlink'].map((name) => [name, always(replace)] as const),
  ...['getset', 'getdel', 'getex', 'persist'].map((name) => [name, always(exclusive)] as const),
  ...['expire', 'pexpire', 'expireat', 'pexpireat'].map((name) => [name, expiryMode] as const),
])

function setMode(args: Arguments): LockMode {
  let mode: LockMode = replace
  for (let at = 3; at < args.length; at++) {
    const option = word(args[at])
    if (option === 'GET') return exclusive
    if (option === 'NX' || option === 'XX' || option === 'KEEPTTL') mode = change
    // Skip the time of EX and its variants.
    else at++
  }
  return mode
}

/** Returns the mode in which a command locks its key, or undefined unless it has exactly one key. */
export function singleKeyMode({ keys, order, name }: Command, args: Arguments): LockMode | undefined {
  if (keys === undefined || keys[0] >= args.length) return undefined
  if (keys[1] < 0 && keys[0] + keys[2] <= args.length + keys[1]) return undefined
  return order === 'write' ? (writeModes.get(name)?.(args) ?? change) : read
}

/** Returns the mode in which a command with one key locks the bucket, given the mode for the key. */
export function bucketModeOf(keyMode: LockMode): LockMode {
  return keyMode === read ? read : change
}

export function bucketLaneOf(command: Command, args: Arguments, database: number): number {
  return laneOfBucket(bucketNumber(command, args, database))
}

const laneOfBucket = (number: number): number => (number + 1) | 0 || 1
/** All channels share the lane after those of the databases. */
const channelLane = laneOfBucket(databasesMax)

/** Returns the locks of a command that does not have exactly one key, or undefined if it needs none. */
export function locksOf(session: Session, command: Command, args: Arguments): Locks | undefined {
  const { name, keys, keyCountAt } = command
  const hasKeys = keys !== undefined || keyCountAt !== undefined
  if (!hasKeys && name !== 'exec' && name !== 'publish' && !bucketModes.has(name)) return undefined
  const locks: Locks = { buckets: new Map(), keys: new Map() }
  let { database } = session
  if (name !== 'exec') addLocks(locks, command, args, database, false)
  else {
    for (const queued of session.transaction?.queued ?? []) {
      if (queued.command.name === 'select') database = selected(queued.args[1] as Buffer) ?? database
      else addLocks(locks, queued.command, queued.args, database, true)
    }
  }
  return locks
}

function selected(argument: Buffer): number | undefined {
  const index = isInteger(argument) ? Number(argument.toString('latin1')) : -1
  return index >= 0 && index < databasesMax ? index : undefined
}

function addLocks(
  locks: Locks,
  command: Command,
  args: Arguments,
  database: number,
  isQueued: boolean,
): void {
  const { buckets, keys } = locks
  const whole = bucketModes.get(command.name)
  if (command.name === 'publish') buckets.set(channelLane, buckets.has(channelLane) ? exclusive : change)
  else if (command.name === 'flushall') {
    for (let index = 0; index < databasesMax; index++) add(buckets, laneOfBucket(index), exclusive)
  } else if (whole !== undefined) {
    add(buckets, bucketLaneOf(command, args, database), isQueued && whole === list ? snapshot : whole)
  } else {
    const [first, last, step] = keyPositions(command, args)
    const isWrite = command.order === 'write'
    if (first <= last) add(buckets, bucketLaneOf(command, args, database), isWrite ? writeMany : read)
    for (let at = first; at <= last; at += step)
      add(keys, laneOf(command, args, at, database), isWrite ? exclusive : snapshot)
  }
}

function add(modes: Map<number, LockMode>, lane: number, mode: LockMode): void {
  modes.set(lane, joinModes(modes.get(lane), mode))
}

/** Returns the indexes of the first and last key and the step between keys, even for invalid arguments. */
function keyPositions({ keys, keyCountAt }: Command, args: Arguments): readonly [number, number, number] {
  const end = args.length - 1
  if (keys !== undefined)
    return [keys[0], keys[1] < 0 ? args.length + keys[1] : Math.min(keys[1], end), keys[2]]
  if (keyCountAt === undefined) return [1, 0, 1]
  return [keyCountAt + 1, Math.min(keyCountAt + Number(args[keyCountAt]?.toString('latin1')), end), 1]
}
