// CLIENT lists, names and closes connections, and turns replies off. It runs alone on its connection, because
// CLIENT REPLY changes whether later commands get replies.
//
// Invariant: client names contain no spaces or newlines, so each connection takes one line in CLIENT LIST.

import { error, map, none, ok, type Reply } from '../resp/reply.js'
import { integer, type Mutable, word } from './arguments.js'
import type { Arguments, Command, Session, TrackingOptions } from './command.js'
import { CommandError, printable, syntaxError } from './errors.js'
import { family, refusedSubcommands, type Subcommands } from './family.js'

const isVisible = (byte: number): boolean => byte >= 33 && byte <= 126

/** Validates a client name: only printable characters, and no spaces. An empty name removes the name. */
export function validName(bytes: Buffer): string {
  if (!bytes.every(isVisible))
    throw new CommandError('ERR Client names cannot contain spaces, newlines or special characters.')
  if (bytes.length > 256) throw new CommandError('ERR Client names cannot be longer than 256 bytes.')
  return bytes.toString('latin1')
}

function flagsOf({ subscriptions, tracking }: Session): string {
  return `${subscriptions === undefined ? '' : 'P'}${tracking === undefined ? '' : 't'}` || 'N'
}

/** Formats one line of CLIENT LIST, as Redis does. */
function describe(session: Session): string {
  const now = Date.now()
  return [
    `id=${session.id}`,
    `addr=${session.address}`,
    `laddr=${session.localAddress}`,
    `name=${session.name}`,
    `age=${Math.floor((now - session.connectedAt) / 1000)}`,
    `idle=${Math.floor((now - session.lastCommandAt) / 1000)}`,
    `flags=${flagsOf(session)}`,
    `db=${session.database}`,
    `sub=${session.subscriptions?.channel.size ?? 0}`,
    `psub=${session.subscriptions?.pattern.size ?? 0}`,
    `multi=${session.transaction?.queued.length ?? -1}`,
    `cmd=${session.lastCommand}`,
    'user=default',
    `lib-name=${session.libraryName}`,
    `lib-ver=${session.libraryVersion}`,
    `resp=${session.protocol}`,
  ].join(' ')
}

const types = ['NORMAL', 'MASTER', 'REPLICA', 'SLAVE', 'PUBSUB']

function typeMatcher(type: Buffer | undefined): (session: Session) => boolean {
  const name = word(type)
  if (!types.includes(name)) throw new CommandError(`ERR Unknown client type '${printable(type as Buffer)}'`)
  return ({ subscriptions }) => name === (subscriptions === undefined ? 'NORMAL' : 'PUBSUB')
}

function list(session: Session, args: Arguments): Reply {
  const sessions = session.server.sessions
  const lines: string[] = []
  if (args.length === 2 || (args.length === 4 && word(args[2]) === 'TYPE')) {
    const isWanted = args.length === 2 ? () => true : typeMatcher(args[3])
    for (const other of sessions.values()) if (isWanted(other)) lines.push(describe(other))
  } else if (args.length >= 4 && word(args[2]) === 'ID') {
    for (const id of args.slice(3)) {
      const other = sessions.get(integer(id, 'ERR Invalid client ID'))
      if (other !== undefined) lines.push(describe(other))
    }
  } else {
    throw new CommandError(syntaxError)
  }
  return { type: 'verbatim', text: lines.map((line) => `${line}\n`).join('') }
}

function setInfo(session: Session, args: Arguments): Reply {
  const value = args[3] as Buffer
  const attribute = word(args[2])
  if (attribute !== 'LIB-NAME' && attribute !== 'LIB-VER') {
    return error(`ERR Unrecognized option '${(args[2] as Buffer).toString('latin1', 0, 128)}'`)
  }
  if (!value.every(isVisible))
    return error(`ERR ${attribute.toLowerCase()} cannot contain spaces, newlines or special characters.`)
  const text = value.toString('latin1', 0, 256)
  if (attribute === 'LIB-NAME') session.libraryName = text
  else session.libraryVersion = text
  return ok
}

/** Parses the filters of CLIENT KILL. A connection is closed if it matches all of them. */
function parseKillFilter(own: Session, args: Arguments): (session: Session) => boolean {
  const matches: ((session: Session) => boolean)[] = []
  let skipsOwn = true
  for (let i = 2; i < args.length; i += 2) {
    const value = args[i + 1]
    if (value === undefined) throw new CommandError(syntaxError)
    const text = value.toString('latin1')
    const option = word(args[i])
    if (option === 'ID') {
      const message = 'ERR client-id should be greater than 0'
      const id = integer(value, message)
      if (id <= 0) throw new CommandError(message)
      matches.push((session) => session.id === id)
    } else if (option === 'ADDR') matches.push(({ address }) => address === text)
    else if (option === 'LADDR') matches.push(({ localAddress }) => localAddress === text)
    else if (option === 'TYPE') matches.push(typeMatcher(value))
    else if (option === 'USER') {
      if (text !== 'default') throw new CommandError(`ERR No such user '${printable(value)}'`)
    } else if (option === 'SKIPME' && ['YES', 'NO'].includes(word(value))) skipsOwn = word(value) === 'YES'
    else throw new CommandError(syntaxError)
  }
  return (session) => !(skipsOwn && session === own) && matches.every((match) => match(session))
}

/** CLIENT KILL address:port, or CLIENT KILL with options. */
function kill(own: Session, args: Arguments): Reply {
  const isOldSyntax = args.length === 3
  const address = args[2]?.toString('latin1')
  const matches = isOldSyntax ? (other: Session) => other.address === address : parseKillFilter(own, args)
  let closed = 0
  for (const session of own.server.sessions.values()) {
    if (!matches(session)) continue
    closed++
    // The client's own connection closes after this reply.
    if (session === own) own.closing = true
    else session.disconnect()
  }
  if (!isOldSyntax) return closed
  return closed > 0 ? ok : error('ERR No such client')
}

function onOff(_session: Session, args: Arguments): Reply {
  const state = word(args[2])
  if (state !== 'ON' && state !== 'OFF') throw new CommandError(syntaxError)
  return ok
}

function reply(session: Session, args: Arguments): Reply {
  const mode = word(args[2])
  if (mode !== 'ON' && mode !== 'OFF' && mode !== 'SKIP') throw new CommandError(syntaxError)
  // As in Redis, SKIP has no effect while replies are off.
  if (mode !== 'SKIP') session.replies = mode === 'ON' ? 'on' : 'off'
  else if (session.replies !== 'off') session.replies = 'skip'
  return mode === 'ON' ? ok : none
}

const subcommands: Subcommands = {
  ID: { arity: 2, run: (session) => session.id },
  INFO: { arity: 2, run: (session) => ({ type: 'verbatim', text: `${describe(session)}\n` }) },
  LIST: { arity: -2, run: list },
  KILL: { arity: -3, run: kill },
  GETNAME: { arity: 2, run: (session) => (session.name === '' ? null : session.name) },
  SETNAME: {
    arity: 3,
    run: (session, args) => {
      session.name = validName(args[2] as Buffer)
      return ok
    },
  },
  SETINFO: { arity: 4, run: setInfo },
  'NO-EVICT': { arity: 3, run: onOff },
  'NO-TOUCH': { arity: 3, run: onOff },
  REPLY: { arity: 3, run: reply },
  TRACKING: { arity: -3, run: tracking },
  CACHING: { arity: 3, run: caching },
  GETREDIR: { arity: 2, run: redirection },
  TRACKINGINFO: { arity: 2, run: information },
  // This server never pauses or blocks clients, so these have nothing to do.
  UNPAUSE: { arity: 2, run: () => ok },
  UNBLOCK: { arity: -3, run: () => 0 },
  ...refusedSubcommands('client', 'PAUSE', 'is not possible: it would delay every client of this server'),
}

export const clientCommands: readonly Command[] = [
  family('client', subcommands, { flags: ['loading', 'stale'], order: 'alone' }),
]

// CLIENT TRACKING, CACHING, GETREDIR and TRACKINGINFO. Tracking itself is implemented in server/tracking.ts.

const redirectMissing = 'ERR The client ID you want redirect to does not exist'
const prefixWithoutBroadcast = 'ERR PREFIX option requires BCAST mode to be enabled'
const oneOpt = "ERR You can't specify both OPTIN mode and OPTOUT mode"
const optWithBroadcast = 'ERR OPTIN and OPTOUT are not compatible with BCAST'
const otherMode =
  "ERR You can't switch BCAST mode on/off before disabling tracking for this client, and then re-enabling it with a different mode."
const notOptIn = 'ERR CLIENT CACHING YES is only valid when tracking is enabled in OPTIN mode.'
const notOptOut = 'ERR CLIENT CACHING NO is only valid when tracking is enabled in OPTOUT mode.'
const noOpt =
  'ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled'

function options(session: Session, args: Arguments): TrackingOptions {
  const found: Mutable<TrackingOptions> = {
    broadcast: undefined,
    skipsOwn: false,
    opts: undefined,
    redirect: 0,
  }
  const prefixes: string[] = []
  let broadcasts = false
  for (let i = 3; i < args.length; i++) {
    const option = word(args[i])
    if (option === 'BCAST') broadcasts = true
    else if (option === 'NOLOOP') found.skipsOwn = true
    else if (option === 'PREFIX' && i + 1 < args.length)
      prefixes.push((args[++i] as Buffer).toString('latin1'))
    else if (option === 'REDIRECT' && i + 1 < args.length) {
      found.redirect = integer(args[++i])
      if (!session.server.sessions.has(found.redirect)) throw new CommandError(redirectMissing)
    } else if (option === 'OPTIN' || option === 'OPTOUT') {
      const opts = option === 'OPTIN' ? 'in' : 'out'
      if (found.opts !== undefined && found.opts !== opts) throw new CommandError(oneOpt)
      found.opts = opts
    } else throw new CommandError(syntaxError)
  }
  if (prefixes.length > 0 && !broadcasts) throw new CommandError(prefixWithoutBroadcast)
  if (found.opts !== undefined && broadcasts) throw new CommandError(optWithBroadcast)
  // The prefixes from earlier calls stay in effect.
  const known = session.tracking?.options.broadcast ?? []
  const all = [...prefixes, ...known.filter((prefix) => !prefixes.includes(prefix))]
  checkOverlaps(all)
  if (broadcasts) found.broadcast = all.length === 0 ? [''] : all
  return found
}

function checkOverlaps(prefixes: readonly string[]): void {
  for (const [at, one] of prefixes.entries())
    for (const other of prefixes.slice(at + 1)) {
      if (!one.startsWith(other) && !other.startsWith(one)) continue
      throw new CommandError(
        `ERR Prefix '${one}' overlaps with an existing prefix '${other}'. Prefixes for a single client must not overlap.`,
      )
    }
}

function tracking(session: Session, args: Arguments): Reply | Promise<Reply> {
  const state = word(args[2])
  if (state === 'OFF') {
    session.server.tracking.stop(session)
    return ok
  }
  if (state !== 'ON') throw new CommandError(syntaxError)
  const wanted = options(session, args)
  const known = session.tracking?.options
  if (known !== undefined && (known.broadcast === undefined) !== (wanted.broadcast === undefined))
    return error(otherMode)
  return session.server.tracking.start(session, wanted).then(() => ok)
}

function caching({ tracking: known }: Session, args: Arguments): Reply {
  const response = word(args[2])
  const opts = known?.options.opts
  if (known === undefined || opts === undefined) return error(noOpt)
  if (response !== 'YES' && response !== 'NO') throw new CommandError(syntaxError)
  if (response === 'YES' && opts !== 'in') return error(notOptIn)
  if (response === 'NO' && opts !== 'out') return error(notOptOut)
  known.caching = response === 'YES'
  return ok
}

function redirection({ tracking: known }: Session): number {
  return known === undefined ? -1 : known.options.redirect
}

function information(session: Session): Reply {
  const known = session.tracking?.options
  const flags = [known === undefined ? 'off' : 'on']
  if (known?.broadcast !== undefined) flags.push('bcast')
  if (known?.opts !== undefined) flags.push(`opt${known.opts}`)
  const pending = session.tracking?.caching
  if (pending !== undefined) flags.push(pending ? 'caching-yes' : 'caching-no')
  if (known?.skipsOwn === true) flags.push('noloop')
  if (session.tracking?.isRedirectBroken === true) flags.push('broken_redirect')
  const prefixes = (known?.broadcast ?? []).toSorted()
  return map([
    ['flags', { type: 'set', items: flags }],
    ['redirect', redirection(session)],
    ['prefixes', prefixes.map((prefix) => Buffer.from(prefix, 'latin1'))],
  ])
}
