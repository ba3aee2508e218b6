// Error replies. Errors that also exist in Redis use its messages. ringspun's own errors have the form
// `-PREFIX code: reason (remedy)`, and clients may rely on the prefix and the code. INDETERMINATE means that
// the write may have happened, and every other prefix means that it had no effect. The exception is
// `ERR internal error`, whose outcome is unknown.
//
// Invariant: clients never see a stack trace, or the message of an unexpected exception.

import { type ErrorCode, RingspunError } from '../../base/errors.js'
import { error, type Reply } from '../resp/reply.js'
import type { Arguments, Command } from './command.js'

/** An error whose message is the complete error reply, including the prefix. */
export class CommandError extends Error {}

export const syntaxError = 'ERR syntax error'
export const notAnInteger = 'ERR value is not an integer or out of range'

const prefixes: Partial<Record<ErrorCode, string>> = {
  unavailable: 'UNAVAILABLE',
  'storage-unavailable': 'UNAVAILABLE',
  'node-failed': 'UNAVAILABLE',
  unreadable: 'UNAVAILABLE',
  draining: 'UNAVAILABLE',
  closed: 'UNAVAILABLE',
  'memory-full': 'OOM',
  overloaded: 'OVERLOADED',
  expired: 'OVERLOADED',
  recovering: 'LOADING',
  'decider-changed': 'LOADING',
}

/** Returns the error's prefix. INDETERMINATE applies only to writes, because a failed read has no effect. */
function prefixOf(failure: RingspunError, write: boolean): string {
  if (failure.outcome === 'indeterminate') return write ? 'INDETERMINATE' : 'UNAVAILABLE'
  return prefixes[failure.code] ?? 'ERR'
}

export function failureReply(
  failure: unknown,
  command: Command,
  log: (level: 'error', text: string) => void,
): Reply {
  if (failure instanceof CommandError) return error(failure.message)
  if (failure instanceof RingspunError) return error(failureText(failure, command))
  log(
    'error',
    `command ${command.name} failed: ${failure instanceof Error ? failure.stack : String(failure)}`,
  )
  return error('ERR internal error: see the server log for the cause')
}

export function failureText(failure: RingspunError, command: Command): string {
  if (failure.code === 'expiry-invalid') return invalidExpiry(command.name)
  const prefix = prefixOf(failure, command.flags.includes('write'))
  return `${prefix} ${failure.code}: ${failure.message} (${failure.remedy})`
}

export function invalidExpiry(name: string): string {
  return `ERR invalid expire time in '${name}' command`
}

/** For a subcommand, `name` has the form `client|setname`. */
export function wrongArity(name: string): string {
  return `ERR wrong number of arguments for '${name}' command`
}

/** The error for a command that is not allowed on a RESP2 connection with subscriptions. */
export function onlySubscriptions(name: string): string {
  return `ERR Can't execute '${name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`
}

/**
 * The error for a Redis command that this server does not support. `name` is in lower case, and `reason`
 * continues the sentence.
 */
export function notSupported(name: string, reason: string): string {
  return `ERR NOTSUPPORTED '${name}' ${reason}`
}

export function unknownSubcommand(family: string, name: Buffer): string {
  return `ERR unknown subcommand '${printable(name)}'. Try ${family} HELP.`
}

/** Returns the error for an unknown command or a wrong argument count, or undefined if the call is valid. */
export function refusalOf(command: Command | undefined, args: Arguments): string | undefined {
  if (command === undefined) return unknownCommand(args)
  const { arity } = command
  return (arity < 0 ? args.length >= -arity : args.length === arity) ? undefined : wrongArity(command.name)
}

/** As in Redis, the message includes the name and about 128 bytes of the arguments. */
function unknownCommand(args: Arguments): string {
  let shown = ''
  for (let i = 1; i < args.length && shown.length < 128; i++) {
    shown += `'${(args[i] as Buffer).toString('latin1', 0, 128 - shown.length)}' `
  }
  return `ERR unknown command '${printable(args[0] as Buffer)}', with args beginning with: ${shown}`
}

/** Converts up to 128 bytes of client input into a string for an error message. */
export function printable(bytes: Buffer): string {
  return bytes.toString('latin1', 0, 128)
}
