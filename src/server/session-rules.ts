// What the state of a session means for its next command: whether it gets a reply, whether it may run, and whether it needs a slot.

import { latin1Slice } from '../base/bytes.js'
import type { Command, Session } from './commands/command.js'
import type { Reply } from './resp/reply.js'

/** True when this command gets no reply. CLIENT REPLY SKIP applies to the next command only. */
export function isSilent(session: Session): boolean {
  if (session.replies === 'skip') session.replies = 'skipping'
  else if (session.replies === 'skipping') session.replies = 'on'
  return session.replies !== 'on'
}

/** With RESP2 a client cannot tell replies from messages, so that a subscriber may send only these. */
const subscriberCommands: ReadonlySet<string> = new Set(
  'subscribe psubscribe unsubscribe punsubscribe ping quit reset'.split(' '),
)

export function mayRunSubscribed({ protocol }: Session, { name }: Command): boolean {
  return protocol === 3 || subscriberCommands.has(name)
}

/** Commands of this client only have to run and be answered. */
export function isPlain(session: Session): boolean {
  const { isAuthenticated, replies, transaction, subscriptions, tracking } = session
  const isAside = transaction !== undefined || subscriptions !== undefined || tracking !== undefined
  return isAuthenticated && replies === 'on' && !isAside
}

/** CLIENT CACHING is about the next command, or about all from MULTI to EXEC, which ends it itself. */
export const keepsCaching: ReadonlySet<string> = new Set(['client', 'multi', 'exec'])

/** A little more than the longest name has. */
const nameBytesMax = 65

export function nameText(name: Buffer): string {
  return latin1Slice(name, 0, Math.min(name.length, nameBytesMax))
}

/** CLIENT REPLY OFF does not silence what channels have to say. */
export function isMessage(reply: Reply): boolean {
  const type = (reply as { readonly type?: string } | null)?.type
  return type === 'series' || type === 'push'
}

export function isHttp(args: readonly Buffer[]): boolean {
  const lower = nameText(args[0] as Buffer).toLowerCase()
  if (lower === 'post' || lower === 'host:') return true
  return args.length === 3 && (args[2] as Buffer).toString('latin1', 0, 7) === 'HTTP/1.'
}
