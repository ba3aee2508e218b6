// Sends one command to a running server over the Redis protocol, and returns the parsed reply.
//
// Invariant: a password comes from a file or the environment, where other users of the machine cannot see it,
// and it never appears in an error message.

import { Malformed } from '../../base/bytes.js'
import { errorTable, isErrorCode, RingspunError } from '../../base/errors.js'
import {
  type ClientTls,
  type Destination,
  describeDestination,
  dial,
  failureOf,
} from '../../redis-client/dial.js'
import { ConnectionError, Pipe } from '../../redis-client/pipe.js'
import { ReplyError } from '../../redis-client/reply-reader.js'
import { type Arguments, integerOption, type Option, UsageError } from '../terminal/arguments.js'
import { print, printJson } from '../terminal/output.js'
import { parseReport, unexpectedReply } from './reply-shapes.js'
import { passwordsIn, textIn } from './secret-files.js'

/** Options of every command that talks to a server. */
export const serverOptions: readonly Option[] = [
  {
    name: 'dir',
    value: 'DIR',
    help: 'connect to the process that has this data directory open; needs no address or password',
  },
  { name: 'host', value: 'HOST', help: 'address of the server', default: '127.0.0.1' },
  { name: 'port', value: 'PORT', help: 'port of the server', default: '7379' },
  {
    name: 'password-file',
    value: 'FILE',
    help: 'read the server password from FILE',
    default: '$RINGSPUN_PASSWORD',
  },
  { name: 'tls', help: 'connect with TLS; implied by --tls-ca, --tls-cert and --tls-key' },
  { name: 'tls-ca', value: 'FILE', help: 'CA certificate for verifying the server' },
  { name: 'tls-cert', value: 'FILE', help: 'client certificate, for a server started with --tls-ca' },
  { name: 'tls-key', value: 'FILE', help: 'private key for --tls-cert' },
  { name: 'json', help: 'print JSON' },
  { name: 'help', help: 'show this help' },
]

export interface Server extends Destination {
  /** An empty string means that there is no password. */
  readonly password: string
}

export function serverOf(given: Arguments): Server {
  const { 'password-file': file, dir } = given
  if (dir !== undefined) {
    const other = serverOptions.find(
      ({ name }) => given[name] !== undefined && !['dir', 'json', 'help'].includes(name),
    )
    if (other !== undefined)
      throw new UsageError(
        `--dir and --${other.name} cannot be combined: name either a directory or a server`,
      )
    return { host: '', port: 0, password: '', dir: String(dir) }
  }
  return {
    host: String(given['host'] ?? '127.0.0.1'),
    port: integerOption(given, 'port', 1, 65_535) ?? 7379,
    password:
      file === undefined ? (process.env['RINGSPUN_PASSWORD'] ?? '') : (passwordsIn(String(file))[0] ?? ''),
    tls: tlsOf(given),
  }
}

function tlsOf(given: Arguments): ClientTls | undefined {
  const text = (name: string) => (given[name] === undefined ? undefined : textIn(String(given[name])))
  const files = { ca: text('tls-ca'), cert: text('tls-cert'), key: text('tls-key') }
  return given['tls'] === true || Object.values(files).some((file) => file !== undefined) ? files : undefined
}

const replyBytesMax = 16 * 1024 * 1024
/** The timeout is long because a comparison of all replicas sends nothing until it has finished. */
const idleMsMax = 600_000
/** The reply to AUTH from a server that has no password. Such a server still runs the next command. */
const noPassword = /^ERR AUTH <password> called without any password/

/** Resolves with the server's JSON report, after checking that it has the shape expected for the command. */
export function sendCommand(server: Server, words: readonly string[]): Promise<unknown> {
  return send(server, words, (reply) => parseReport(words[0] ?? '', reply))
}

/** Sends a command, and prints its report either as JSON or as the lines that `render` returns. */
export async function showReport<R>(
  given: Arguments,
  words: readonly string[],
  render: (report: R) => readonly string[],
): Promise<R> {
  const report = (await sendCommand(serverOf(given), words)) as R
  if (given['json'] === true) printJson(report)
  else print(render(report))
  return report
}

/** Sends a command whose expected reply is OK. */
export async function sendExpectingOk(server: Server, words: readonly string[]): Promise<void> {
  await send(server, words, (reply) => (reply === 'OK' ? reply : undefined))
}

/** `read` must return undefined for a reply that a ringspun server would not send. */
async function send(
  server: Server,
  words: readonly string[],
  read: (reply: unknown) => unknown,
): Promise<unknown> {
  const unreachable = (reason: string) =>
    new RingspunError(
      'server-unreachable',
      `cannot get ${nameOf(words)} from ${describeDestination(server)}: ${reason}`,
    )
  const socket = await dial(server).catch((error: Error) => {
    throw error instanceof RingspunError ? error : unreachable(failureOf(error))
  })
  socket.on('data', () => {
    if (socket.bytesRead > replyBytesMax)
      socket.destroy(new Error(`the reply has more than ${replyBytesMax} bytes`))
  })
  const pipe = Pipe.over(socket, idleMsMax)
  try {
    if (server.password !== '') await pipe.send(['AUTH', server.password]).catch(unlessNoPassword)
    const result = read(await pipe.send(words))
    if (result === undefined) throw unreachable(unexpectedReply)
    return result
  } catch (error) {
    if (error instanceof ReplyError) throw errorOf(error.message)
    throw error instanceof ConnectionError ? unreachable(whyLost(error)) : error
  } finally {
    pipe.close()
  }
}

function unlessNoPassword(error: Error): void {
  if (!noPassword.test(error.message)) throw error
}

function whyLost({ cause }: ConnectionError): string {
  if (cause instanceof Malformed) return unexpectedReply
  return cause === undefined ? 'the server closed the connection' : failureOf(cause as Error)
}

/**
 * Converts an error reply of the form `-PREFIX code: reason (remedy)` to an error. Other servers, such as
 * Redis, use other formats.
 */
export function errorOf(text: string): RingspunError {
  const [, code = '', reason = ''] = /^[A-Z]+ ([a-z-]+): (.*)$/s.exec(text) ?? []
  if (/^(NOAUTH|WRONGPASS) /.test(text)) {
    const reason = text.startsWith('NOAUTH') ? 'needs a password' : 'does not accept the password'
    return new RingspunError(
      'server-unreachable',
      `the server ${reason}: use --password-file, or set RINGSPUN_PASSWORD`,
    )
  }
  if (!isErrorCode(code)) return new RingspunError('server-unreachable', `the server replied: ${text}`)
  const remedy = ` (${errorTable[code].remedy})`
  return new RingspunError(code, reason.endsWith(remedy) ? reason.slice(0, -remedy.length) : reason)
}

function nameOf(words: readonly string[]): string {
  return (words[0] ?? '').replace('RS.', '').toLowerCase()
}
