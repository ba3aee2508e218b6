// Error replies. Errors that Redis has too use its texts. Errors of ringspun are `-PREFIX code: reason (remedy)`; clients may
// rely on the prefix and the code. INDETERMINATE: the write may have happened. Every other prefix: it had no effect.
//
// Invariant: clients never see a stack, nor the text of an unexpected exception.

import { type ErrorCode, RingspunError } from '../../base/errors.js'
import { error, type Reply } from '../resp/reply.js'
import type { Arguments, Command } from './command.js'

/** Its message is the whole error reply, prefix included. */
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
  overloaded: 'OVERLOADED',
  expired: 'OVERLOADED',
  recovering: 'LOADING',
  'decider-changed': 'LOADING',
}

/** INDETERMINATE is for writes only: a failed read has no effect. */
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

/** `name` of a subcommand: `client|setname`. */
export function wrongArity(name: string): string {
  return `ERR wrong number of arguments for '${name}' command`
}

/** For a connection with subscriptions and RESP2. */
export function onlySubscriptions(name: string): string {
  return `ERR Can't execute '${name}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context`
}

/** For commands of Redis that this server refuses. `name` is in lower case; `reason` continues the sentence. */
export function notSupported(name: string, reason: string): string {
  return `ERR NOTSUPPORTED '${name}' ${reason}`
}

export function unknownSubcommand(family: string, name: Buffer): string {
  return `ERR unknown subcommand '${printable(name)}'. Try ${family} HELP.`
}

/** The error for an unknown command or a wrong number of arguments; undefined for a valid call. */
export function refusalOf(command: Command | undefined, args: Arguments): string | undefined {
  if (command === undefined) return unknownCommand(args)
  const { arity } = command
  return (arity < 0 ? args.length >= -arity : args.length === arity) ? undefined : wrongArity(command.name)
}

/** The name and about 128 bytes of the arguments, as in Redis. */
function unknownCommand(args: Arguments): string {
  let shown = ''
  for (let i = 1; i < args.length && shown.length < 128; i++) {
    shown += `'${(args[i] as Buffer).toString('latin1', 0, 128 - shown.length)}' `
  }
  return `ERR unknown command '${printable(args[0] as Buffer)}', with args beginning with: ${shown}`
}

/** Up to 128 bytes from a client, as text for a message. */
export function printable(bytes: Buffer): string {
  return bytes.toString('latin1', 0, 128)
}
