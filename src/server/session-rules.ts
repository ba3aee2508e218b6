// How a session's state affects its next command: whether the command gets a reply, whether it may run, and
// whether it needs a slot.

import { latin1Slice } from '../base/bytes.js'
import type { Command, Session } from './commands/command.js'
import type { Reply } from './resp/reply.js'

/**
 * Advances the reply mode, and returns true if this command gets no reply. CLIENT REPLY SKIP applies only to
 * the next command.
 */
export function isSilent(session: Session): boolean {
  if (session.replies === 'skip') session.replies = 'skipping'
  else if (session.replies === 'skipping') session.replies = 'on'
  return session.replies !== 'on'
}

/** The only commands that a RESP2 subscriber may send, as RESP2 cannot distinguish replies from messages. */
const subscriberCommands: ReadonlySet<string> = new Set(
  'subscribe psubscribe unsubscribe punsubscribe ping quit reset'.split(' '),
)

export function mayRunSubscribed({ protocol }: Session, { name }: Command): boolean {
  return protocol === 3 || subscriberCommands.has(name)
}

/** Whether the session is in no special mode, so that its commands can simply run and reply. */
export function isPlain(session: Session): boolean {
  const { isAuthenticated, replies, transaction, subscriptions, tracking } = session
  const isSpecial = transaction !== undefined || subscriptions !== undefined || tracking !== undefined
  return isAuthenticated && replies === 'on' && !isSpecial
}

/**
 * The commands that do not reset CLIENT CACHING. It applies to the next command, or to all commands from
 * MULTI to EXEC, which resets it separately.
 */
export const keepsCaching: ReadonlySet<string> = new Set(['client', 'multi', 'exec'])

/** Slightly more than the maximum length of a command name. */
const nameBytesMax = 65

export function nameText(name: Buffer): string {
  return latin1Slice(name, 0, Math.min(name.length, nameBytesMax))
}

/** Whether the reply is a pub/sub message, which CLIENT REPLY OFF does not suppress. */
export function isMessage(reply: Reply): boolean {
  const type = (reply as { readonly type?: string } | null)?.type
  return type === 'series' || type === 'push'
}

export function isHttp(args: readonly Buffer[]): boolean {
  const lower = nameText(args[0] as Buffer).toLowerCase()
  if (lower === 'post' || lower === 'host:') return true
  return args.length === 3 && (args[2] as Buffer).toString('latin1', 0, 7) === 'HTTP/1.'
}
