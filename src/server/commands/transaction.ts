// MULTI, EXEC, DISCARD and WATCH. The queued commands form a batch (batch.ts), which is isolated from other
// connections (isolation.ts). Library clients can see its intermediate states, and nothing is rolled back.
//
// Invariant: a batch that fails as a whole has changed nothing. Invalid arguments are therefore rejected when
// a command is queued.

import { RingspunError } from '../../base/errors.js'
import { limits } from '../../base/limits.js'
import { error, ok, type Reply, simple } from '../resp/reply.js'
import { word } from './arguments.js'
import { abortedBy, runBatch } from './batch.js'
import type { Arguments, Command, Session, Transaction } from './command.js'
import { CommandError, failureReply, notSupported } from './errors.js'

/** The commands that run immediately between MULTI and EXEC, as in Redis. */
const immediate: ReadonlySet<string> = new Set(['multi', 'exec', 'discard', 'watch', 'quit', 'reset'])

const queuedReply = simple('QUEUED')
const aborted = error('EXECABORT Transaction discarded because of previous errors.')

/** Queues a command between MULTI and EXEC. Returns its reply, or undefined if the command must run now. */
export function enqueue(
  session: Session,
  command: Command,
  args: Arguments,
  requestBytes: number,
): Reply | undefined {
  const { transaction } = session
  if (transaction === undefined || immediate.has(command.name)) return undefined
  try {
    if (command.flags.includes('refused')) return refuse(session, command.run(session, args) as Reply)
    command.check?.(args)
    checkSizes(session, command, args)
    checkRoom(transaction, requestBytes)
  } catch (failure) {
    return refuse(session, failureReply(failure, command, session.server.log))
  }
  if (!transaction.isRefused) {
    transaction.queued.push({ command, args, requestBytes })
    transaction.bytes += requestBytes
  }
  return queuedReply
}

/** Returns the reply to an unknown command or a wrong argument count. Inside MULTI, also makes EXEC fail. */
export function refuseRequest(session: Session, command: Command | undefined, text: string): Reply {
  if (command?.name !== 'exec') return refuse(session, error(text))
  endTransaction(session)
  endCaching(session)
  return abortedBy(text.slice('ERR '.length))
}

function refuse({ transaction }: Session, reply: Reply): Reply {
  if (transaction !== undefined) {
    transaction.isRefused = true
    transaction.queued.length = 0
  }
  return reply
}

/** Refuses keys and values that are too large, which would otherwise fail in the middle of the batch. */
function checkSizes({ server }: Session, command: Command, args: Arguments): void {
  if (command.name === 'client' && word(args[1]) === 'REPLY') {
    throw new CommandError('ERR Command not allowed inside a transaction')
  }
  const [first, last, step] = command.keys ?? [args.length, 0, 1]
  const { keyBytesMax } = limits
  const { valueBytesMax } = server.cluster.options
  const end = last < 0 ? args.length + last : last
  const isWrite = command.flags.includes('write')
  for (let at = 1; at < args.length; at++) {
    const bytes = (args[at] as Buffer).length
    if (at >= first && at <= end && (at - first) % step === 0) {
      if (bytes === 0)
        throw new RingspunError('key-empty', `a key must have 1 to ${keyBytesMax} bytes, got 0`)
      if (bytes > keyBytesMax) {
        throw new RingspunError('key-too-large', `a key must have at most ${keyBytesMax} bytes, got ${bytes}`)
      }
    } else if (isWrite && bytes > valueBytesMax) {
      throw new RingspunError(
        'value-too-large',
        `a value must have at most ${valueBytesMax} bytes, got ${bytes}`,
      )
    }
  }
}

function checkRoom({ queued, bytes }: Transaction, requestBytes: number): void {
  const commandsMax = limits.transactionCommandsMax
  const bytesMax = limits.transactionBytesMax
  if (queued.length >= commandsMax) {
    const reason = `a transaction must have at most ${commandsMax} commands`
    throw new RingspunError('batch-too-large', reason, { limit: commandsMax })
  }
  if (bytes + requestBytes > bytesMax) {
    const reason = `the commands of a transaction must have at most ${bytesMax} bytes`
    throw new RingspunError('batch-too-large', reason, { limit: bytesMax })
  }
}

function endTransaction(session: Session): void {
  session.transaction = undefined
  session.watchRefused = false
}

/** Resets CLIENT CACHING, which applies to the whole transaction if it was sent before MULTI or inside it. */
function endCaching({ tracking }: Session): void {
  if (tracking !== undefined) tracking.caching = undefined
}

function multi(session: Session): Reply {
  if (session.transaction !== undefined) return error('ERR MULTI calls can not be nested')
  session.transaction = { queued: [], bytes: 0, isRefused: false }
  return ok
}

function discard(session: Session): Reply {
  if (session.transaction === undefined) return error('ERR DISCARD without MULTI')
  endTransaction(session)
  return ok
}

function exec(session: Session): Reply | Promise<Reply> {
  const { transaction, watchRefused } = session
  if (transaction === undefined) {
    endCaching(session)
    return error('ERR EXEC without MULTI')
  }
  endTransaction(session)
  if (!watchRefused && !transaction.isRefused)
    return runBatch(session, transaction.queued).finally(() => endCaching(session))
  endCaching(session)
  return aborted
}

const watchRefusal = error(
  notSupported(
    'watch',
    'needs transactions that check keys, which this server does not have. The next EXEC fails, so that nothing is written by mistake. Use RS.PUT with the CONTEXT of RS.GET, which replaces exactly what was read',
  ),
)

function watch(session: Session): Reply {
  if (session.transaction !== undefined) return error('ERR WATCH inside MULTI is not allowed')
  session.watchRefused = true
  return watchRefusal
}

function unwatch(session: Session): Reply {
  session.watchRefused = false
  return ok
}

const flags = ['loading', 'stale', 'fast']

export const transactionCommands: readonly Command[] = [
  { name: 'multi', arity: 1, flags, order: 'free', run: multi },
  { name: 'exec', arity: 1, flags: ['loading', 'stale'], order: 'alone', run: exec },
  { name: 'discard', arity: 1, flags, order: 'free', run: discard },
  { name: 'watch', arity: -2, flags: ['refused'], order: 'free', run: watch },
  { name: 'unwatch', arity: 1, flags, order: 'free', run: unwatch },
]
