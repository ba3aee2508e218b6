// The monitor's read-only HTTP server. It serves the dashboard at `/`, the dashboard's events, and `/metrics`
// for Prometheus.
//
// Invariants: a request is served only if its Host header names this server and, if there are passwords, it
// has one of them (Basic authentication). A private server also checks the client's user. The page runs and
// loads only its own files (Content-Security-Policy).

import { readFileSync } from 'node:fs'
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import { createServer as createTlsServer } from 'node:https'
import { RingspunError } from '../base/errors.js'
import { listen } from '../server/listen.js'
import { type OwnUserCheck, ownUserCheck, strangerRefusal } from '../server/own-user.js'
import type { Passwords, Verdict } from '../server/passwords.js'
import type { TlsIdentity } from '../server/tls-identity.js'
import { Broadcast } from './broadcast.js'
import { chartStyle } from './charts/style.js'
import { exposition, expositionType } from './exposition.js'
import { isOwnHost, namedHost } from './host-check.js'
import type { KeyBrowser, MonitorSource } from './source.js'

export const monitorPortDefault = 9464

export interface MonitorOptions {
  readonly source: MonitorSource
  readonly host: string
  /** The port to listen on, or 0 for any free port. */
  readonly port: number
  /** Additional host names that clients use to reach this server. */
  readonly names?: readonly string[]
  /** The accepted passwords, with any user name. By default, no authentication is required. */
  readonly passwords?: Passwords | undefined
  /** The TLS identity. By default, connections are unencrypted. */
  readonly tls?: TlsIdentity | undefined
  /** Accepts only this process's user and root. It is meant for a server without passwords. */
  readonly isPrivate?: boolean
  readonly log: (level: 'info' | 'warn' | 'error', text: string) => void
}

export interface Monitor {
  readonly host: string
  readonly port: number
  /** Notifies all open dashboards of the shutdown, and closes the server. */
  close(): Promise<void>
}

const connectionsMax = 128
const headerBytesMax = 8 * 1024
const headersMsMax = 5_000
/** A connection's idle timeout. An open dashboard never reaches it, because it gets an event every second. */
const idleMsMax = 10_000
const closeMsMax = 500

const securityHeaders = {
  'Content-Security-Policy':
    "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'X-Content-Type-Options': 'nosniff',
  'Referrer-Policy': 'no-referrer',
  'Cross-Origin-Resource-Policy': 'same-origin',
  'Cross-Origin-Opener-Policy': 'same-origin',
  'Cache-Control': 'no-store',
} as const

interface File {
  readonly type: string
  readonly body: Buffer | string
}

/**
 * Reads the dashboard's files. Their URLs mirror their paths in dist/, because the page's script imports the
 * charts by a relative path.
 */
function readFiles(): ReadonlyMap<string, File> {
  const at = (path: string) => readFileSync(new URL(path, import.meta.url))
  const script = 'text/javascript; charset=utf-8'
  return new Map<string, File>([
    ['/', { type: 'text/html; charset=utf-8', body: at('page/index.html') }],
    [
      '/monitor/page/page.css',
      { type: 'text/css; charset=utf-8', body: `${chartStyle}\n${at('page/page.css')}` },
    ],
    ['/monitor/page/page.js', { type: script, body: at('page/page.js') }],
    ['/monitor/charts/charts.js', { type: script, body: at('./charts/charts.js') }],
  ])
}

function createPort(tls: TlsIdentity | undefined): Server {
  const bounds = {
    maxHeaderSize: headerBytesMax,
    headersTimeout: headersMsMax,
    requestTimeout: idleMsMax,
    keepAliveTimeout: idleMsMax,
    connectionsCheckingInterval: 1_000,
  }
  if (tls === undefined) return createServer(bounds)
  const server = createTlsServer({ ...bounds, ...tls.options, handshakeTimeout: headersMsMax })
  tls.follow(server)
  return server
}

export async function startMonitor(options: MonitorOptions): Promise<Monitor> {
  const { source, log, passwords } = options
  // Even on loopback, other users of this machine can connect to the port.
  if (source.keys !== undefined && passwords === undefined)
    throw new RingspunError('option-invalid', 'a dashboard that shows keys and values needs a password')
  const files = readFiles()
  const server = createPort(options.tls)
  server.maxConnections = connectionsMax
  server.timeout = idleMsMax
  const bound = await listen(server, options.host, options.port)
  // The monitor must not keep the process alive.
  server.unref()
  server.on('connection', (socket) => socket.unref())
  const broadcast = new Broadcast(source, (text) => log('warn', text))

  const route = (request: IncomingMessage, response: ServerResponse) => {
    const path = (request.url ?? '').split('?')[0] as string
    const file = files.get(path)
    if (file !== undefined) return send(response, 200, file.body, { 'Content-Type': file.type })
    if (path === '/metrics') {
      return send(response, 200, exposition(source.metrics()), { 'Content-Type': expositionType })
    }
    if (browsed.includes(path) && source.keys !== undefined) {
      const query = new URL(request.url ?? '', 'http://page').searchParams
      void browse(source.keys, path, query).then(
        (found) => send(response, 200, JSON.stringify(found), { 'Content-Type': 'application/json' }),
        (error: Error) => send(response, 400, `${error.message}\n`),
      )
      return
    }
    if (path !== '/events') return send(response, 404, notFound)
    const headers = { ...securityHeaders, 'Content-Type': 'text/event-stream', Connection: 'close' }
    response.writeHead(200, headers)
    if (request.method === 'HEAD') response.end()
    else broadcast.add(response)
  }
  const respond = (refused: Refusal | undefined, request: IncomingMessage, response: ServerResponse) => {
    try {
      if (refused !== undefined) send(response, refused.status, refused.text, refused.headers)
      else route(request, response)
    } catch (error) {
      log('error', `http: ${(error as Error).message}`)
      if (response.headersSent) response.destroy()
      else send(response, 500, 'Internal error. See the server log for the cause.\n')
    }
  }
  const isOwnUser = options.isPrivate ? ownUserCheck(bound.port, (text) => log('warn', text)) : undefined
  server.on('request', async (request, response) => {
    const refused = refusal(request, options) ?? (await clientRefusal(request, passwords, isOwnUser))
    if (!response.destroyed) respond(refused, request, response)
  })
  server.on('error', (error) => log('error', `http: ${error.message}`))
  return {
    ...bound,
    close: () =>
      new Promise((resolve) => {
        broadcast.close()
        const giveUp = setTimeout(() => server.closeAllConnections(), closeMsMax)
        server.close(() => {
          clearTimeout(giveUp)
          resolve()
        })
        server.closeIdleConnections()
      }),
  }
}

const notFound = 'Not found. The dashboard is at /, and Prometheus metrics are at /metrics.\n'
const browsed = ['/buckets', '/keys', '/value']

async function browse(keys: KeyBrowser, path: string, query: URLSearchParams): Promise<unknown> {
  const given = (name: string) => query.get(name) ?? ''
  if (path === '/buckets') return keys.buckets()
  if (path === '/value') return keys.value(given('bucket'), given('key'))
  return keys.keys(given('bucket'), given('prefix'), query.get('cursor') || undefined)
}

type Headers = Readonly<Record<string, string>>

interface Refusal {
  readonly status: number
  readonly text: string
  readonly headers?: Headers
}

function refusal(
  { method, headers, socket }: IncomingMessage,
  { host, names = [], tls }: MonitorOptions,
): Refusal | undefined {
  const isOwn =
    isOwnHost(headers.host, socket.localAddress, [host, ...names]) ||
    tls?.covers(namedHost(headers.host) ?? '') === true
  if (!isOwn) {
    const text =
      'This host name is not allowed. Use the IP address, or allow the name with --http-name NAME or with the "names" option of monitorCluster.\n'
    return { status: 421, text }
  }
  // A browser also sends the password with requests from other sites. Those sites may link to the page, but
  // not load anything from it.
  const site = headers['sec-fetch-site']
  const isForeign = site === 'cross-site' || site === 'same-site'
  if (isForeign && headers['sec-fetch-mode'] !== 'navigate') {
    return { status: 403, text: 'Cross-site requests are not allowed.\n' }
  }
  if (method === 'GET' || method === 'HEAD') return undefined
  return { status: 405, text: 'Only GET and HEAD are allowed.\n', headers: { Allow: 'GET, HEAD' } }
}

const loginRefusals: Readonly<Record<Verdict, Refusal | undefined>> = {
  right: undefined,
  wrong: {
    status: 401,
    text: 'A password is required. Any user name is accepted.\n',
    headers: { 'WWW-Authenticate': 'Basic realm="ringspun", charset="UTF-8"' },
  },
  'too-many': {
    status: 429,
    text: 'There were too many wrong passwords from this address. Try again in a few seconds.\n',
    headers: { 'Retry-After': '5' },
  },
}

async function clientRefusal(
  request: IncomingMessage,
  passwords: Passwords | undefined,
  isOwnUser: OwnUserCheck | undefined,
): Promise<Refusal | undefined> {
  if (passwords !== undefined) return loginRefusals[await passwordVerdict(request, passwords)]
  if (isOwnUser === undefined || (await isOwnUser(request.socket))) return undefined
  return { status: 403, text: `Forbidden: ${strangerRefusal('--http-unprotected')}.\n` }
}

/** A request without a password does not count as a failed attempt, because that is how a browser starts. */
function passwordVerdict(
  { headers, socket }: IncomingMessage,
  passwords: Passwords,
): Verdict | Promise<Verdict> {
  const [, given] = /^basic +([a-z0-9+/=]+) *$/i.exec(headers.authorization ?? '') ?? []
  if (given === undefined) return 'wrong'
  const pair = Buffer.from(given, 'base64')
  return passwords.check(socket.remoteAddress ?? '', pair.subarray(pair.indexOf(':') + 1))
}

function send(response: ServerResponse, status: number, body: Buffer | string, headers: Headers = {}): void {
  response.writeHead(status, {
    ...securityHeaders,
    'Content-Type': 'text/plain; charset=utf-8',
    'Content-Length': Buffer.byteLength(body),
    // Close the connection, because the body of a refused request is not read.
    ...(status >= 400 && { Connection: 'close' }),
    ...headers,
  })
  response.end(body)
}
