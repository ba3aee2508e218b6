// Connection commands: PING, ECHO, HELLO, AUTH, SELECT, QUIT, RESET and TIME. Commands that change the
// protocol, the database or the user run alone.

import { databasesMax } from '../../client/arguments/keys.js'
import type { Verdict } from '../passwords.js'
import { error, map, ok, pong, type Reply, simple } from '../resp/reply.js'
import { integer, timeOf, word } from './arguments.js'
import { validName } from './client.js'
import type { Arguments, Command, Session } from './command.js'
import { CommandError, printable, syntaxError, wrongArity } from './errors.js'
import { redisVersion } from './info.js'
import { endSubscriptions } from './pubsub.js'

const helloBeforeAuth = error(
  'NOAUTH HELLO must be called with the client already authenticated, otherwise the HELLO <proto> AUTH <user> <pass> option can be used to authenticate the client and select the RESP protocol version at the same time',
)

function ping(session: Session, args: Arguments): Reply {
  if (args.length > 2) throw new CommandError(wrongArity('ping'))
  if (session.subscriptions !== undefined && session.protocol === 2) return ['pong', args[1] ?? '']
  return args[1] ?? pong
}

function hello(session: Session, args: Arguments): Reply | Promise<Reply> {
  let protocol = session.protocol
  let name: string | undefined
  let login: readonly [user: Buffer, password: Buffer] | undefined
  if (args[1] !== undefined) {
    const wanted = integer(args[1], 'ERR Protocol version is not an integer or out of range')
    if (wanted !== 2 && wanted !== 3) return error('NOPROTO unsupported protocol version')
    protocol = wanted
  }
  for (let i = 2; i < args.length; i++) {
    const option = word(args[i])
    if (option === 'AUTH' && i + 2 < args.length) {
      login = [args[i + 1] as Buffer, args[i + 2] as Buffer]
      i += 2
    } else if (option === 'SETNAME' && i + 1 < args.length) {
      name = validName(args[++i] as Buffer)
    } else {
      return error(`ERR Syntax error in HELLO option '${printable(args[i] as Buffer)}'`)
    }
  }
  const greet = (refused: Reply | undefined): Reply => {
    if (refused !== undefined) return refused
    if (!session.isAuthenticated) return helloBeforeAuth
    session.protocol = protocol
    if (name !== undefined) session.name = name
    return greeting(session)
  }
  const refused = login && logIn(session, ...login)
  return refused instanceof Promise ? refused.then(greet) : greet(refused)
}

function greeting({ protocol, id }: Session): Reply {
  return map([
    ['server', 'ringspun'],
    ['version', redisVersion],
    ['proto', protocol],
    ['id', id],
    ['mode', 'standalone'],
    ['role', 'master'],
    ['modules', []],
  ])
}

function select(session: Session, args: Arguments): Reply {
  const index = integer(args[1])
  if (index < 0 || index >= databasesMax) return error('ERR DB index is out of range')
  session.select(index)
  return ok
}

function quit(session: Session): Reply {
  session.closing = true
  return ok
}

function reset(session: Session): Reply {
  endSubscriptions(session)
  session.server.tracking.stop(session)
  session.protocol = 2
  session.name = ''
  session.select(0)
  session.transaction = undefined
  session.watchRefused = false
  session.isAuthenticated = session.server.passwords === undefined
  // As in Redis, a RESET that follows CLIENT REPLY SKIP gets no reply.
  if (session.replies === 'off') session.replies = 'on'
  return simple('RESET')
}

function time(session: Session): Reply {
  const now = Math.floor(timeOf(session))
  return [String(Math.floor(now / 1000)), String((now % 1000) * 1000)]
}

const flags = ['loading', 'stale', 'fast']
const always = [...flags, 'no_auth']

export const connectionCommands: readonly Command[] = [
  { name: 'ping', arity: -1, flags: ['fast'], order: 'free', run: ping },
  { name: 'echo', arity: 2, flags: ['fast'], order: 'free', run: (_session, args) => args[1] as Buffer },
  { name: 'hello', arity: -1, flags: always, order: 'alone', run: hello },
  { name: 'select', arity: 2, flags, order: 'alone', run: select },
  { name: 'quit', arity: -1, flags: always, order: 'alone', run: quit },
  { name: 'reset', arity: 1, flags: always, order: 'alone', run: reset },
  { name: 'time', arity: 1, flags, order: 'free', run: time },
]

// AUTH, and the login that it shares with HELLO … AUTH. There is a single user, `default`, as in a Redis
// server with `requirepass`.
//
// Invariant: without the password, a client can run only commands that have the `no_auth` flag.

const wrongPassword = error('WRONGPASS invalid username-password pair or user is disabled.')
const noPassword = error(
  'ERR AUTH <password> called without any password configured for the default user. Are you sure your configuration is correct?',
)
const tooManyTries = error('ERR too many wrong passwords from this address: try again in a few seconds')

/** The reply to a command that is sent before AUTH. */
export const notAuthenticated = error('NOAUTH Authentication required.')

/** Authenticates the client as `user`. Returns an error reply, or undefined on success. */
function logIn(
  session: Session,
  user: Buffer,
  password: Buffer,
): Reply | undefined | Promise<Reply | undefined> {
  if (user.toString('latin1', 0, 64) !== 'default') return wrongPassword
  const { passwords } = session.server
  if (passwords === undefined) return undefined
  const { address, server } = session
  // Strip the port.
  const host = address.slice(0, address.lastIndexOf(':'))
  const verdict = passwords.check(host, password)
  const conclude = (is: Verdict): Reply | undefined => {
    if (is === 'right') {
      session.isAuthenticated = true
      return undefined
    }
    server.warnings.warn(`redis: wrong password from ${address}`)
    return is === 'wrong' ? wrongPassword : tooManyTries
  }
  return verdict instanceof Promise ? verdict.then(conclude) : conclude(verdict)
}

const defaultUser = Buffer.from('default')

function auth(session: Session, args: Arguments): Reply | Promise<Reply> {
  if (args.length > 3) return error(syntaxError)
  if (args.length === 2 && session.server.passwords === undefined) return noPassword
  const user = args.length === 2 ? defaultUser : (args[1] as Buffer)
  const refused = logIn(session, user, args[args.length - 1] as Buffer)
  return refused instanceof Promise ? refused.then((reply) => reply ?? ok) : (refused ?? ok)
}

export const authCommands: readonly Command[] = [
  // AUTH runs alone, because it determines what the next command may do.
  { name: 'auth', arity: -2, flags: ['loading', 'stale', 'fast', 'no_auth'], order: 'alone', run: auth },
]
