// The command-line options that serve the dashboard and the metrics over HTTP.

import { BlockList, isIP } from 'node:net'
import type { Monitor } from '../../monitor/http-server.js'
import type { MonitorSource } from '../../monitor/source.js'
import { type Arguments, integerOption, type Option, UsageError } from '../terminal/arguments.js'
import type { Access } from './access.js'
import { authenticates, isExposed } from './protection.js'

export const httpOptions: readonly Option[] = [
  {
    name: 'http',
    value: 'PORT',
    help: 'serve the dashboard and /metrics on this port; 0 picks a free port',
  },
  { name: 'http-host', value: 'HOST', help: 'address for --http to listen on', default: '127.0.0.1' },
  {
    name: 'http-name',
    value: 'NAME',
    help: 'additional host name that HTTP requests may use',
  },
]

export interface Http {
  readonly host: string
  readonly port: number
  readonly names: readonly string[]
}

/** Parses the HTTP options. `taken` is an address the command already listens on for another purpose. */
export function readHttp(
  given: Arguments,
  taken?: { readonly host: string; readonly port: number },
): Http | undefined {
  const port = integerOption(given, 'http', 0, 65_535)
  const { 'http-name': name } = given
  const host = String(given['http-host'] ?? '127.0.0.1')
  if (port === undefined) {
    if (given['http-host'] === undefined && name === undefined) return undefined
    throw new UsageError('--http-host and --http-name need --http PORT')
  }
  // Node.js would listen on all addresses. The usual cause of an empty host is an unset shell variable.
  if (host === '') throw new UsageError('--http-host must be an address or a name, got an empty string')
  if (port !== 0 && port === taken?.port && !areDistinct(host, taken.host))
    throw new UsageError(`--http and --port must differ, got ${port} for both`)
  return { host, port, names: name === undefined ? [] : [String(name)] }
}

/** Whether servers on these two hosts can certainly share a port. A host name may resolve to any address. */
function areDistinct(host: string, other: string): boolean {
  if (isIP(host) === 0 || isIP(other) === 0) return false
  const family = (address: string) => (isIP(address) === 4 ? 'ipv4' : 'ipv6')
  const taken = new BlockList()
  const isTaken = (address: string) => taken.check(address, family(address))
  // The wildcard addresses conflict with every other address.
  taken.addAddress('0.0.0.0', 'ipv4')
  taken.addAddress('::', 'ipv6')
  if (isTaken(host)) return false
  taken.addAddress(host, family(host))
  return !isTaken(other)
}

/** Starts the HTTP server, if one was requested. Only commands that have password options pass `access`. */
export async function openMonitor(
  http: Http | undefined,
  source: MonitorSource,
  log: (level: 'info' | 'warn' | 'error', text: string) => void,
  access?: Access & { readonly isPrivate: boolean },
): Promise<Monitor | undefined> {
  if (http === undefined) return undefined
  const { host } = http
  const { passwords, tls, isPrivate = false } = access ?? {}
  if (!authenticates({ passwords, tls }) && (await isExposed(host))) {
    const remedy = access === undefined ? '' : '. Set --password-file'
    log(
      'warn',
      `the dashboard on ${host} has no password: every client that reaches this address can read it${remedy}`,
    )
  }
  // The module is loaded on demand, because most servers do not need it and start faster without it.
  const { startMonitor } = await import('../../monitor/http-server.js')
  const monitor = await startMonitor({ ...http, passwords, tls, isPrivate, source, log })
  const shown = monitor.host.includes(':') ? `[${monitor.host}]` : monitor.host
  log('info', `the dashboard is at ${tls === undefined ? 'http' : 'https'}://${shown}:${monitor.port}/`)
  return monitor
}
