// SUBSCRIBE, PSUBSCRIBE, their UNSUBSCRIBE counterparts, PUBLISH and PUBSUB. Channels are cluster-wide: a
// message reaches the subscribers on all servers and threads, at most once.
//
// Invariant: a connection receives a message only after the replies to all commands that it sent earlier.

import { globMatches } from '../../base/glob.js'
import { checkMessageBytes, eventsOf } from '../../client/watch/messaging.js'
import type { Reply } from '../resp/reply.js'
import { bytesOf, checkedPattern } from './arguments.js'
import type { Arguments, Command, Session, Subscriptions } from './command.js'
import { CommandError } from './errors.js'
import { family } from './family.js'

type Kind = 'channel' | 'pattern'

const textOf = (name: Buffer): string => name.toString('latin1')

/** Returns the connection's subscriptions, creating the record on first use. */
function subscriptionsOf(session: Session): Subscriptions {
  session.subscriptions ??= {
    channel: new Set(),
    pattern: new Set(),
    listener: (channel, message, pattern) =>
      session.push({
        type: 'push',
        items:
          pattern === undefined
            ? ['message', bytesOf(channel), message]
            : ['pmessage', bytesOf(pattern), bytesOf(channel), message],
      }),
  }
  return session.subscriptions
}

const sizeOf = (all: Subscriptions | undefined): number => (all ? all.channel.size + all.pattern.size : 0)

function subscribe(kind: Kind, name: string): Command['run'] {
  return async (session, args) => {
    if (kind === 'pattern') args.slice(1).forEach(checkedPattern)
    const events = eventsOf(session.server.cluster)
    const subscriptions = subscriptionsOf(session)
    const subscribed: Promise<void>[] = []
    const replies = args.slice(1).map((each): Reply => {
      subscriptions[kind].add(textOf(each))
      subscribed.push(events.subscribe(kind, textOf(each), subscriptions.listener))
      return { type: 'push', items: [name, each, sizeOf(subscriptions)] }
    })
    await Promise.all(subscribed)
    return { type: 'series', replies }
  }
}

/** Without arguments, the command removes all subscriptions of this kind. */
function unsubscribe(kind: Kind, name: string): Command['run'] {
  return (session, args) => {
    const { subscriptions } = session
    const known = subscriptions === undefined ? [] : [...subscriptions[kind]]
    const names = args.length > 1 ? args.slice(1).map(textOf) : known
    const replies = names.map((each): Reply => {
      if (subscriptions?.[kind].delete(each) === true)
        eventsOf(session.server.cluster).unsubscribe(kind, each, subscriptions.listener)
      return { type: 'push', items: [name, bytesOf(each), sizeOf(subscriptions)] }
    })
    const left = sizeOf(subscriptions)
    if (left === 0) session.subscriptions = undefined
    if (replies.length === 0) replies.push({ type: 'push', items: [name, null, left] })
    return { type: 'series', replies }
  }
}

/** Removes all subscriptions, when the connection closes or on RESET. */
export function endSubscriptions(session: Session): void {
  const { subscriptions } = session
  if (subscriptions === undefined) return
  session.subscriptions = undefined
  const events = eventsOf(session.server.cluster)
  for (const kind of ['channel', 'pattern'] as const)
    for (const name of subscriptions[kind]) events.unsubscribe(kind, name, subscriptions.listener)
}

function publish({ server }: Session, args: Arguments): Promise<Reply> {
  checkMessageBytes(args[2] as Buffer, server.cluster.options.valueBytesMax)
  return eventsOf(server.cluster).publish(textOf(args[1] as Buffer), args[2] as Buffer)
}

async function channels({ server }: Session, args: Arguments): Promise<Reply> {
  const pattern = args[2] && checkedPattern(args[2])
  const counted = await eventsOf(server.cluster).countSubscribers(undefined)
  const names = counted.channels.map(([name]) => bytesOf(name))
  return pattern === undefined ? names : names.filter((name) => globMatches(pattern, name))
}

async function subscribersOf({ server }: Session, args: Arguments): Promise<Reply> {
  const names = args.slice(2).map(textOf)
  if (names.length === 0) return []
  const counted = await eventsOf(server.cluster).countSubscribers(names)
  const counts = new Map(counted.channels)
  return names.flatMap((name): Reply[] => [bytesOf(name), counts.get(name) ?? 0])
}

async function patterns({ server }: Session): Promise<Reply> {
  return (await eventsOf(server.cluster).countSubscribers([])).patterns
}

const flags = ['pubsub', 'noscript', 'loading', 'stale']
/** These commands send several replies, which would corrupt the reply to EXEC. */
const check = (): never => {
  throw new CommandError('ERR Command not allowed inside a transaction')
}
const rest = { flags, order: 'alone', check } as const

export const pubsubCommands: readonly Command[] = [
  { name: 'subscribe', arity: -2, ...rest, run: subscribe('channel', 'subscribe') },
  { name: 'psubscribe', arity: -2, ...rest, run: subscribe('pattern', 'psubscribe') },
  { name: 'unsubscribe', arity: -1, ...rest, run: unsubscribe('channel', 'unsubscribe') },
  { name: 'punsubscribe', arity: -1, ...rest, run: unsubscribe('pattern', 'punsubscribe') },
  { name: 'publish', arity: 3, flags: [...flags, 'fast'], order: 'after-writes', run: publish },
  family(
    'pubsub',
    {
      CHANNELS: { arity: -2, run: channels },
      NUMSUB: { arity: -2, run: subscribersOf },
      NUMPAT: { arity: 2, run: patterns },
    },
    { flags, order: 'free' },
  ),
]
