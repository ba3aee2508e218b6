// The types that describe a command, and its view of the connection (`Session`) and the server
// (`ServerState`). Commands are grouped into families, which table.ts lists.
//
// Invariant: a command returns a reply or a promise of one, and never touches the socket. An error that it
// throws becomes an error reply (errors.ts).

import type { Millis } from '../../base/units.js'
import type { Bucket, Cluster, GetResult } from '../../client/api/api.js'
import type { ChannelListener } from '../../client/watch/subscriptions.js'
import type { ValueReads } from '../../owner/bucket/value-reads.js'
import type { ClientWarnings } from '../client-warnings.js'
import type { SizeEstimate } from '../connection-limits.js'
import type { CursorTable } from '../cursors.js'
import type { Passwords } from '../passwords.js'
import type { Reply } from '../resp/reply.js'
import type { ProtocolVersion } from '../resp/writer.js'
import type { CommandStats } from './command-stats.js'

/** The command's name, then its arguments. They are views of the received bytes, and must not be modified. */
export type Arguments = readonly Buffer[]

export type ByteBucket = Bucket<Uint8Array>

export interface Statistics {
  connections: number
  connectionsRejected: number
  commands: number
  errors: number
  hits: number
  misses: number
  bytesIn: number
  bytesOut: number
}

interface ServerSettings {
  readonly host: string
  readonly port: number
  readonly valueBytesMax: number
  readonly connectionsMax: number
  /** How long a connection must be idle before the operating system sends TCP keepalive probes. */
  readonly keepAliveMs: Millis
  /** Whether RS.FAULT is allowed. */
  readonly faults: boolean
}

export interface ServerState {
  readonly cluster: Cluster
  readonly tracking: ServerTracking
  readonly notifications: { readonly flags: string; set(flags: string): Promise<boolean> }
  /** Returns the bucket for database 0 to 15. */
  database(index: number): ByteBucket
  /** The fast read path for each of the databases 0 to 15, once the database is in use. */
  readonly reads: readonly (ValueReads | undefined)[]
  /** Returns the bucket with this name. Throws `bucket-invalid` if the name is invalid. */
  bucketNamed(name: string): ByteBucket
  readonly commands: CommandTable
  readonly sessions: ReadonlyMap<number, Session>
  readonly cursors: CursorTable
  readonly statistics: Statistics
  readonly commandStats: CommandStats
  readonly settings: ServerSettings
  /** Undefined if the server requires no authentication. */
  readonly passwords: Passwords | undefined
  /** Creates a function that returns the dashboard's metrics, for use by one connection. */
  readonly openMetrics: (() => () => object) | undefined
  /** The memory to reserve for each read that a command with many keys, or a transaction, has in flight. */
  readonly valueSize: SizeEstimate
  readonly startedAt: Millis
  readonly log: (level: 'info' | 'warn' | 'error', text: string) => void
  readonly warnings: ClientWarnings
  /** Builds the reply to GET: the value, null, or an error for multiple siblings. It does not need `this`. */
  readonly valueReply: (result: GetResult<Uint8Array>) => Reply
}

export interface QueuedCommand {
  readonly command: Command
  readonly args: Arguments
  readonly requestBytes: number
}

/** The commands queued since MULTI (transaction.ts). */
export interface Transaction {
  readonly queued: QueuedCommand[]
  /** The total size of the requests in `queued`. */
  bytes: number
  /** True if a command was refused instead of queued, so that EXEC must fail. */
  isRefused: boolean
}

export interface TrackingOptions {
  /** BCAST mode: invalidate all keys with one of these binary string prefixes, read by the client or not. */
  readonly broadcast: readonly string[] | undefined
  /** NOLOOP: send no invalidations for the connection's own writes. */
  readonly skipsOwn: boolean
  /**
   * OPTIN ('in') tracks only the keys of commands that follow CLIENT CACHING YES. OPTOUT ('out') tracks all
   * keys except those of commands that follow CLIENT CACHING NO.
   */
  readonly opts: 'in' | 'out' | undefined
  /** The ID of the connection that receives the invalidations instead of this one, or 0 for none. */
  readonly redirect: number
}

/** The tracking state of one connection (server/tracking.ts). */
export interface SessionTracking {
  readonly options: TrackingOptions
  /** The CLIENT CACHING setting for the next command. */
  caching: boolean | undefined
  /** True once an invalidation was lost because the connection named by REDIRECT had closed. */
  isRedirectBroken?: boolean
  /**
   * Returns the bucket that the connection should use instead of `bucket`. With NOLOOP, that is a wrapper
   * that records the connection's writes.
   */
  bucketFor(bucket: ByteBucket): ByteBucket
  /**
   * Calls the callback unless this connection made the write. First waits for any write in flight, since that
   * might be the one.
   */
  unlessOwn(stamp: number, notify: () => void): void
}

/** The maximum number of tracked keys. Beyond it, the oldest keys are invalidated. */
export const trackedKeysMax = 1_000_000

/** The tracking state of all connections. */
export interface ServerTracking {
  /** Tracking statistics. `readers` counts the connections that have read each key, summed over all keys. */
  readonly counts: {
    readonly clients: number
    readonly keys: number
    readonly readers: number
    readonly prefixes: number
  }
  /** Starts tracking for a connection. Resolves once no further write can be missed. */
  start(session: Session, options: TrackingOptions): Promise<void>
  stop(session: Session): void
  /**
   * Tracks the keys that a command reads. Call this before the command runs, so that a concurrent write
   * invalidates the key.
   */
  noteRead(session: Session, tracking: SessionTracking, command: Command, args: Arguments): void
}

/** A connection's subscriptions. The names are binary strings. */
export interface Subscriptions {
  readonly channel: Set<string>
  readonly pattern: Set<string>
  readonly listener: ChannelListener
}

/** The memory reservation for a potentially large reply that a command builds incrementally. */
export interface ReplyDraft {
  /** Reserves this many bytes in total. When it returns a promise, the command must wait for it. */
  reserve(bytes: number): Promise<void> | undefined
  /** Must be called when the command ends, however it ends. */
  release(): void
  /** Whether the client has disconnected. Reservations then succeed without holding memory. */
  isAbandoned(): boolean
}

/** The state of one connection. */
export interface Session {
  readonly id: number
  readonly server: ServerState
  readonly address: string
  readonly localAddress: string
  readonly connectedAt: Millis
  /** Closes the connection immediately, without replying to the requests in flight. */
  readonly disconnect: () => void
  /** Sends a push message, after the replies to all commands received so far. */
  push: (message: Reply) => void
  /** Starts a memory reservation for a reply. `args` must be the array that the command was called with. */
  draftReply: (args: Arguments) => ReplyDraft
  /** Undefined if the connection has no subscriptions. */
  subscriptions: Subscriptions | undefined
  /** Undefined unless CLIENT TRACKING is on. */
  tracking: SessionTracking | undefined
  /** False until AUTH succeeds, if the server has a password. */
  isAuthenticated: boolean
  /** The database chosen with SELECT. */
  readonly database: number
  /** The selected database's bucket, created on first use. Until then, the database can be made exact. */
  readonly bucket: ByteBucket
  /** Selects a database. It must also be called whenever `tracking` changes. */
  readonly select: (database: number) => void
  /** Returns the bucket with this name. Throws `bucket-invalid` if the name is invalid. */
  bucketNamed(name: string): ByteBucket
  /** While EXEC runs, the time at which it started. The session's buckets judge expiry by it. */
  readonly frozenAt: Millis | undefined
  /** Sets `frozenAt`. */
  readonly freeze: (time: Millis | undefined) => void
  /** Undefined outside of a transaction. */
  transaction: Transaction | undefined
  /** True if a WATCH was refused. The next EXEC must then fail, because the client relies on WATCH. */
  watchRefused: boolean
  protocol: ProtocolVersion
  name: string
  libraryName: string
  libraryVersion: string
  lastCommandAt: Millis
  lastCommand: string
  /**
   * The CLIENT REPLY mode. After 'skip', the next command gets no reply, and the mode is 'skipping' while
   * that command runs.
   */
  replies: 'on' | 'off' | 'skip' | 'skipping'
  /** True if the connection should close once the outstanding replies are sent, as after QUIT. */
  closing: boolean
}

export interface Command {
  /** The command's name, in lower case. */
  readonly name: string
  /** The number of arguments including the name, as in Redis. A negative number -n means at least n. */
  readonly arity: number
  /** The flags shown by COMMAND INFO. `no_auth` allows the command before AUTH. */
  readonly flags: readonly string[]
  /**
   * The indexes of the first and last key, and the step between keys, as in Redis. A negative index counts
   * from the end. Undefined if the command has no keys.
   */
  readonly keys?: readonly [first: number, last: number, step: number]
  /** The index of the argument that counts the keys after it, for a command without fixed `keys`. */
  readonly keyCountAt?: number
  /** The index of the argument that names the keys' bucket. Undefined means the connection's database. */
  readonly bucketAt?: number
  /**
   * How the command is ordered within a pipeline.
   *
   * - 'read' and 'write' run in order with other commands on the same key, but reads of a key run
   *   concurrently.
   * - 'free' runs immediately.
   * - 'after-writes' runs once all earlier writes have finished, in order with others of its kind.
   * - 'alone' runs after all earlier commands and before all later ones.
   */
  readonly order: 'free' | 'read' | 'write' | 'after-writes' | 'alone'
  /** Throws a `CommandError` for arguments that Redis rejects as early as when the command is queued. */
  readonly check?: (args: Arguments) => void
  readonly run: (session: Session, args: Arguments) => Reply | Promise<Reply>
}

export type CommandTable = ReadonlyMap<string, Command>

/** The properties of a command that reads the key in its first argument. */
export const read = { order: 'read', keys: [1, 1, 1], flags: ['readonly', 'fast'] } as const
/** The properties of a command that writes the key in its first argument. */
export const write = { order: 'write', keys: [1, 1, 1], flags: ['write', 'fast'] } as const

export function adminCommand(name: string, arity: number, order: Command['order'], run: Command['run']) {
  return { name, arity, order, flags: ['admin'], run }
}
