// The Redis protocol server (RESP2 and RESP3), over TCP or TLS. It uses the cluster's public API
// (client/api/api.ts).
//
// Invariant: if a TLS identity is configured, the port accepts only TLS. The Unix socket never uses TLS.

import { createServer, type Server, type Socket } from 'node:net'
import { createServer as createTlsServer, type TLSSocket } from 'node:tls'
import { limits } from '../base/limits.js'
import { SendQueues } from '../base/system/send-queues.js'
import type { Millis } from '../base/units.js'
import type { Cluster, GetResult } from '../client/api/api.js'
import type { ValueReads } from '../owner/bucket/value-reads.js'
import { openDatabase, openNamed, readsOfDatabase, type WithDatabases } from '../owner/catalog/databases.js'
import { ClientWarnings } from './client-warnings.js'
import { cancelBackup } from './commands/admin.js'
import type { ByteBucket, CommandTable, ServerState, Session, Statistics } from './commands/command.js'
import { CommandStats } from './commands/command-stats.js'
import { endSubscriptions } from './commands/pubsub.js'
import { singleValue } from './commands/strings.js'
import { commandTable } from './commands/table.js'
import { Connection } from './connection.js'
import { type ConnectionLimits, connectionLimits, SizeEstimate } from './connection-limits.js'
import { CursorTable } from './cursors.js'
import { Isolation } from './isolation.js'
import { failAfterClosing, listen, listenOnSocket } from './listen.js'
import { type OwnUserCheck, ownUserCheck, strangerRefusal } from './own-user.js'
import type { Passwords } from './passwords.js'
import { ReadAheadBudget } from './read-ahead.js'
import { ReplyBudget } from './reply-budget.js'
import { RequestRoom } from './request-room.js'
import { ReplyWriter } from './resp/writer.js'
import type { TlsIdentity } from './tls-identity.js'
import { KeyspaceNotifications, Tracking } from './tracking.js'

export interface RedisServerOptions {
  readonly cluster: Cluster
  /** The address to listen on. Defaults to 127.0.0.1. */
  readonly host?: string
  /** The port to listen on, or 0 for any free port. Defaults to 6379. */
  readonly port?: number
  /** The path of an additional Unix socket to listen on. The path must not exist yet. */
  readonly socket?: string
  /** The accepted passwords. By default, no authentication is required. */
  readonly passwords?: Passwords | undefined
  /** The TLS identity. By default, connections are unencrypted. */
  readonly tls?: TlsIdentity | undefined
  /** Makes the port accept only this process's user and root. Defaults to false. */
  readonly isPortPrivate?: boolean
  /** The same for the Unix socket. This requires the main thread. Defaults to false. */
  readonly isSocketPrivate?: boolean
  /** Connections beyond this number get an error and are closed. Defaults to 1,024. */
  readonly connectionsMax?: number
  /** Allows RS.FAULT. Defaults to false. */
  readonly faults?: boolean
  /** Creates an RS.FIGURES metrics source for each connection, as rates span the time since it last asked. */
  readonly openMetrics?: (() => () => object) | undefined
  /** Overrides for the default connection limits. */
  readonly limits?: Partial<ConnectionLimits>
  readonly log?: (level: 'info' | 'warn' | 'error', text: string) => void
}

export interface RedisServer {
  readonly host: string
  readonly port: number
  readonly socket: string | undefined
  readonly statistics: Readonly<Statistics>
  /** The number of open connections. */
  readonly connections: number
  /**
   * Shuts down gracefully: finishes the requests in flight for up to 5 seconds, and closes all connections.
   * The cluster stays open.
   */
  close(): Promise<void>
}

const checkEveryMs: Millis = 1_000
const closeMsMax: Millis = 5_000
export const connectionsDefault = 1024
const bucketHandlesMax = 1_024
/** The same default as in Redis. */
const keepAliveMs: Millis = 300_000
const handshakeMsMax: Millis = 10_000
/** How many connections may be in a TLS handshake, in addition to the connection limit. */
const handshakesMax = 256

/** A set of Redis protocol connections, independent of how they are accepted. */
export interface RedisConnections {
  readonly state: ServerState
  readonly open: ReadonlyMap<number, Connection>
  readonly take: (socket: Socket) => void
  /** The timer that closes slow connections, once a second. */
  readonly sweep: NodeJS.Timeout
}

/**
 * Creates the server state and the connection handler. `bound` is the server's address, and `commands` are
 * the commands that it supports.
 */
export function takeConnections(
  options: RedisServerOptions,
  bound: { readonly host: string; readonly port: number },
  commands: CommandTable = commandTable(),
): RedisConnections {
  const sessions = new Map<number, Session>()
  const connections = new Map<number, Connection>()
  const state = makeState(options, bound, sessions, commands)
  const writer = new ReplyWriter()
  const bounds: ConnectionLimits = { ...connectionLimits, ...options.limits }
  const room = new RequestRoom(bounds.unfinishedBytesMax)
  const budget = new ReplyBudget(bounds.replyBytesTotalMax)
  const readAhead = new ReadAheadBudget(bounds.readAheadBytesMax)
  const shared = { writer, limits: bounds, room, budget, readAhead, isolation: new Isolation() }
  let lastId = 0

  const take = (socket: Socket) => {
    if (connections.size >= state.settings.connectionsMax) {
      state.statistics.connectionsRejected++
      reject(socket, 'ERR max number of clients reached')
      return
    }
    state.statistics.connections++
    socket.allowHalfOpen = true
    const session = makeSession(++lastId, socket, state, options.socket)
    const connection = new Connection(socket, session, shared)
    sessions.set(session.id, session)
    connections.set(session.id, connection)
    socket.on('close', () => {
      connection.destroy()
      endSubscriptions(session)
      cancelBackup(session)
      state.tracking.stop(session)
      sessions.delete(session.id)
      connections.delete(session.id)
    })
  }
  const sweep = setInterval(() => {
    const now = Date.now()
    const queues = new SendQueues()
    for (const connection of connections.values()) connection.check(now, queues)
  }, checkEveryMs)
  sweep.unref()
  return { state, open: connections, take, sweep }
}

export async function startRedisServer(options: RedisServerOptions): Promise<RedisServer> {
  const { tls } = options
  // This refuses to start if the cluster's defaults do not suit a new database.
  openNamed(options.cluster, 'default', {})
  const server = createPort(tls)
  const { host, port } = await listen(server, options.host ?? '127.0.0.1', options.port ?? 6379)
  const connections = takeConnections(options, { host, port })
  const { state } = connections
  const servers: Server[] = []
  const isOwnUser = options.isPortPrivate ? ownUserCheck(port, (text) => state.log('warn', text)) : undefined
  const serve = (listening: Server) => {
    servers.push(listening)
    const isPort = listening === server
    const take = isPort && isOwnUser ? takeOwnUser(isOwnUser, server, connections) : connections.take
    listening.on(isPort && tls !== undefined ? 'secureConnection' : 'connection', take)
    listening.on('error', (failure) => state.log('error', `redis: ${failure.message}`))
  }
  if (tls !== undefined) limitHandshakes(server, state)
  serve(server)
  let closed: Promise<void> | undefined
  const close = () => {
    void state.notifications.set('')
    closed ??= closeGracefully(servers, connections)
    return closed
  }
  if (options.socket !== undefined)
    await listenOnSocket(options.socket, options.isSocketPrivate).then(serve, failAfterClosing({ close }))
  return {
    ...{ host, port, socket: options.socket, statistics: state.statistics, close },
    get connections() {
      return connections.open.size
    },
  }
}

/** Returns a connection handler that parses nothing before it knows the client's user. */
function takeOwnUser(isOwnUser: OwnUserCheck, server: Server, { take, state }: RedisConnections) {
  return async (socket: Socket): Promise<void> => {
    const address = `${socket.remoteAddress}:${socket.remotePort}`
    socket.allowHalfOpen = true
    socket.on('error', () => {})
    const isAllowed = await isOwnUser(socket)
    // `Connection` would wait forever for an event that has already been emitted.
    if (socket.destroyed || socket.readableEnded || !server.listening) return void socket.destroy()
    if (isAllowed) return take(socket)
    const reason = strangerRefusal('--unprotected')
    state.warnings.warn(
      `redis: refused ${address}, which is another user or has already disconnected: ${reason}`,
    )
    reject(socket, `DENIED ${reason}`)
  }
}

function createPort(tls: TlsIdentity | undefined): Server {
  const common = { noDelay: true, keepAlive: true, keepAliveInitialDelay: keepAliveMs }
  if (tls === undefined) return createServer({ ...common, allowHalfOpen: true })
  // `allowHalfOpen` is set only after the handshake. Otherwise, a client that disconnects during the
  // handshake would leave its socket open forever.
  const server = createTlsServer({ ...common, ...tls.options, handshakeTimeout: handshakeMsMax })
  tls.follow(server)
  return server
}

function limitHandshakes(server: Server, { settings, warnings }: ServerState): void {
  server.maxConnections = settings.connectionsMax + handshakesMax
  server.on('tlsClientError', (error: Error, { remoteAddress }: TLSSocket) =>
    warnings.warn(`redis: no TLS connection with ${remoteAddress ?? 'a client'}: ${handshakeFailure(error)}`),
  )
}

/** Prefers OpenSSL's reason, which is shorter than the message. */
function handshakeFailure({ message, reason }: Error & { readonly reason?: string }): string {
  if (reason === 'wrong version number') return 'it does not speak TLS'
  return reason ?? message
}

function newStatistics(): Statistics {
  return {
    connections: 0,
    connectionsRejected: 0,
    commands: 0,
    errors: 0,
    hits: 0,
    misses: 0,
    bytesIn: 0,
    bytesOut: 0,
  }
}

function makeState(
  options: RedisServerOptions,
  bound: { host: string; port: number },
  sessions: ReadonlyMap<number, Session>,
  commands: CommandTable,
): ServerState {
  const { cluster } = options
  const { log = () => {} } = options
  const handles = new Map<string, ByteBucket>()
  const databases: ByteBucket[] = []
  const reads: (ValueReads | undefined)[] = []
  const statistics = newStatistics()
  return {
    cluster,
    tracking: new Tracking(cluster, sessions),
    notifications: new KeyspaceNotifications(cluster),
    database(index) {
      databases[index] ??= unordered(
        index === 0
          ? openNamed<Uint8Array>(cluster, 'default', { codec: 'bytes' })
          : openDatabase<Uint8Array>(cluster, index, { codec: 'bytes' }),
      )
      reads[index] ??= readsOfDatabase(cluster, index)
      return databases[index]
    },
    reads,
    bucketNamed(name) {
      const identity = () => `${(cluster as Cluster & WithDatabases).creationOf(name)} ${name}`
      let handle = handles.get(identity())
      if (handle === undefined) {
        handle = unordered(openNamed<Uint8Array>(cluster, name, { codec: 'bytes' }))
        if (handles.size >= bucketHandlesMax) handles.clear()
        handles.set(identity(), handle)
      }
      return handle
    },
    commands,
    sessions,
    // Start above all cursor numbers of earlier processes.
    cursors: new CursorTable(Math.floor(Date.now() / 1000) * 2 ** 20),
    statistics,
    commandStats: new CommandStats(),
    settings: {
      ...bound,
      valueBytesMax: Math.max(cluster.options.valueBytesMax, limits.keyBytesMax),
      connectionsMax: options.connectionsMax ?? connectionsDefault,
      keepAliveMs,
      faults: options.faults ?? false,
    },
    passwords: options.passwords,
    openMetrics: options.openMetrics,
    valueSize: new SizeEstimate(cluster.options.valueBytesMax),
    startedAt: Date.now(),
    log,
    warnings: new ClientWarnings(log),
    valueReply(result: GetResult<Uint8Array>) {
      if (result.values.length === 0) {
        statistics.misses++
        return null
      }
      statistics.hits++
      return singleValue(result.values)
    },
  }
}

function makeSession(id: number, socket: Socket, server: ServerState, path: string | undefined): Session {
  const now = Date.now()
  let chosen = 0
  let bucket: ByteBucket | undefined
  let frozenAt: Millis | undefined
  return {
    id,
    server,
    // As in Redis, a Unix socket's address is its path with port 0.
    address: `${socket.remoteAddress ?? path ?? '?'}:${socket.remotePort ?? 0}`,
    localAddress:
      path !== undefined && socket.remoteAddress === undefined
        ? `${path}:0`
        : `${server.settings.host}:${server.settings.port}`,
    connectedAt: now,
    disconnect: () => socket.destroy(),
    // `Connection` replaces these two placeholders.
    push: () => {},
    draftReply: () => ({ reserve: () => undefined, release: () => {}, isAbandoned: () => true }),
    subscriptions: undefined,
    tracking: undefined,
    isAuthenticated: server.passwords === undefined,
    get database() {
      return chosen
    },
    get bucket() {
      if (bucket === undefined) {
        const own = frozen(server.database(chosen), frozenAt)
        bucket = this.tracking?.bucketFor(own) ?? own
      }
      return bucket
    },
    select(database) {
      chosen = database
      bucket = undefined
    },
    bucketNamed: (name) => frozen(server.bucketNamed(name), frozenAt),
    get frozenAt() {
      return frozenAt
    },
    freeze(time) {
      frozenAt = time
      bucket = undefined
    },
    transaction: undefined,
    watchRefused: false,
    protocol: 2,
    name: '',
    libraryName: '',
    libraryVersion: '',
    lastCommandAt: now,
    lastCommand: '',
    replies: 'on',
    closing: false,
  }
}

function reject(socket: Socket, text: string): void {
  socket.on('error', () => {})
  socket.end(`-${text}\r\n`, () => socket.destroy())
}

function closeGracefully(
  servers: readonly Server[],
  { open: connections, sweep }: RedisConnections,
): Promise<void> {
  return new Promise((resolve) => {
    const giveUp = setTimeout(() => {
      for (const connection of connections.values()) connection.destroy()
    }, closeMsMax)
    let open = servers.length
    for (const server of servers) {
      server.close(() => {
        if (--open > 0) return
        clearTimeout(giveUp)
        clearInterval(sweep)
        resolve()
      })
    }
    for (const connection of connections.values()) connection.drain()
  })
}

/**
 * A bucket keeps the writes of a whole thread in call order. The server orders the commands of each
 * connection itself (key-order.ts), and connections must not wait for each other.
 */
function unordered<B extends object>(bucket: B): B {
  return (bucket as { unordered?(): B }).unordered?.() ?? bucket
}

/** Returns a view of the bucket that judges expiry by this time, if one is given. */
function frozen<B extends object>(bucket: B, time: Millis | undefined): B {
  return time === undefined ? bucket : ((bucket as { frozenAt?(time: Millis): B }).frozenAt?.(time) ?? bucket)
}
