// Parses the URL of a server that speaks the Redis protocol:
//
//     redis://[user:password@]host[:port][/database][?connections=N]
//     unix://[user:password@]/path[?db=N&connections=N]
//
// rediss:// selects TLS, and valkey:// and valkeys:// are synonyms. If the URL has a user but no password,
// the password comes from RINGSPUN_PASSWORD, where other users of the machine cannot see it.
//
// Invariant: no message contains the password, however malformed the URL is.

import { readFileSync } from 'node:fs'
import { isIP } from 'node:net'
import { RingspunError } from '../base/errors.js'
import { attempt } from '../base/system/attempt.js'
import type { ClientTls, Destination } from './dial.js'

export interface RedisAddress extends Destination {
  readonly username: string
  readonly password: string
  readonly database: number
  /** Connections per client thread. Requests are pipelined. */
  readonly connections: number
  /** The number of requests in flight at which a connection is passed over, as long as another has room. */
  readonly pipeline?: number | undefined
}

const form =
  'redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE][?connections=N], or rediss:// for TLS, with &ca=FILE&cert=FILE&key=FILE&servername=NAME, or unix:///PATH[?db=N]'

function refuse(reason: string): never {
  throw new RingspunError('option-invalid', `${reason}; a target is ${form}`, { option: 'target' })
}

/** The error message omits the input, because in a URL without a host it could be part of the password. */
function integerIn(name: string, text: string, min: number, max: number): number {
  const value = Number(text)
  if (/^\d{1,9}$/.test(text) && value >= min && value <= max) return value
  return refuse(`the ${name} must be an integer from ${min} to ${max}`)
}

const fileNames = ['ca', 'cert', 'key'] as const

function tlsOf(parameters: URLSearchParams): ClientTls {
  const files = fileNames.map((name) => {
    const path = parameters.get(name)
    if (path === null) return [name, undefined]
    try {
      return [name, readFileSync(path, 'utf8')]
    } catch (error) {
      return refuse(`cannot read ${path}: ${(error as NodeJS.ErrnoException).code}`)
    }
  })
  return { ...Object.fromEntries(files), servername: parameters.get('servername') || undefined }
}

export function isRedisUrl(text: string): boolean {
  return /^((redis|valkey)s?|unix):\/\//i.test(text)
}

/** Hides everything that could be a password in an argument that is shown in a message. */
export function withoutCredentials(text: string): string {
  return text.replace(/^([^:]*:\/*).*@/s, '$1***@').replace(/(pass(?:word)?=).*/is, '$1***')
}

/** Users paste passwords without encoding them, so a `%` that starts no valid escape stands for itself. */
function percentDecoded(text: string): string {
  return attempt(() => decodeURIComponent(text)) ?? text
}

/** Extracts the credentials before `URL` parses the rest, because they may contain `/`, `?`, `#` or `@`. */
function splitCredentials(text: string): { readonly credentials: string; readonly rest: string } {
  const start = text.indexOf('//') + 2
  // The name of a TLS file may contain an @ too.
  const files = text.search(/[?&](ca|cert|key)=/)
  const end = text.lastIndexOf('@', files < 0 ? text.length : files)
  if (end < start || /^unix:\/{3}/i.test(text)) return { credentials: '', rest: text }
  return { credentials: text.slice(start, end), rest: text.slice(0, start) + text.slice(end + 1) }
}

export function parseRedisUrl(text: string): RedisAddress {
  const { credentials, rest } = splitCredentials(text)
  const url = URL.canParse(rest) ? new URL(rest) : refuse('the target is not a URL')
  const isUnix = url.protocol === 'unix:'
  if (isUnix && (url.hostname !== '' || !/^\/./.test(url.pathname)))
    refuse('the path of a socket must be absolute')
  if (!isUnix && url.hostname === '') refuse('the target names no host')
  const usesTls = ['rediss:', 'valkeys:'].includes(url.protocol)
  const known = ['connections', ...(usesTls ? [...fileNames, 'servername'] : []), ...(isUnix ? ['db'] : [])]
  const unknown = [...url.searchParams.keys()].find((name) => !known.includes(name))
  if (unknown !== undefined) refuse(`there is no parameter ${JSON.stringify(unknown)}`)
  const [user = '', ...secret] = credentials.split(':')
  const username = percentDecoded(user)
  const password = percentDecoded(secret.join(':'))
  const database = isUnix ? (url.searchParams.get('db') ?? '') : url.pathname.slice(1)
  return {
    host: url.hostname.replace(/^\[|\]$/g, ''),
    port: url.port === '' ? 6379 : Number(url.port),
    path: isUnix ? percentDecoded(url.pathname) : undefined,
    username,
    password: password === '' && username !== '' ? (process.env['RINGSPUN_PASSWORD'] ?? '') : password,
    database: database === '' ? 0 : integerIn('database', database, 0, 1_000_000),
    connections: integerIn('number of connections', url.searchParams.get('connections') ?? '1', 1, 256),
    tls: usesTls ? tlsOf(url.searchParams) : undefined,
  }
}

/**
 * Returns the address of another node of the seed's cluster. Nodes announce IP addresses by default, whereas
 * their certificates are usually issued for the name under which the cluster is known.
 */
export function memberAddress(seed: RedisAddress, host: string, port: number): RedisAddress {
  const servername = seed.tls?.servername ?? (isIP(host) === 0 ? undefined : seed.host)
  // An empty host stands for the seed, which has no host if it is reached via a Unix socket.
  const path = host === '' ? seed.path : undefined
  return { ...seed, host, port, path, tls: seed.tls && { ...seed.tls, servername } }
}

export function nameOf({ host, port, path, database, tls }: RedisAddress): string {
  if (path !== undefined) return `unix://${path}${database === 0 ? '' : `?db=${database}`}`
  const shown = host.includes(':') ? `[${host}]` : host
  return `redis${tls === undefined ? '' : 's'}://${shown}:${port}${database === 0 ? '' : `/${database}`}`
}
