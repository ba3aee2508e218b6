// The types of a command, and of what it uses of its connection (Session) and of the server (ServerState). Commands are grouped
// in families: one file each, listed in table.ts.
//
// Invariant: a command returns a reply or a promise of one, and uses no socket. An error that it throws becomes an error reply
// (errors.ts).

import type { Millis } from '../../base/units.js'
import type { Bucket, Cluster, GetResult } from '../../client/api.js'
import type { ValueReads } from '../../client/bucket/read-object.js'
import type { ChannelListener } from '../../client/watch/client-events.js'
import type { ClientWarnings } from '../client-warnings.js'
import type { SizeEstimate } from '../connection-limits.js'
import type { CursorTable } from '../cursors.js'
import type { Passwords } from '../passwords.js'
import type { Reply } from '../resp/reply.js'
import type { ProtocolVersion } from '../resp/writer.js'

/** The name of the command and its arguments. The buffers are views of received bytes: do not change them. */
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
  /** Silence of a connection after which the operating system probes whether its client is alive. */
  readonly keepAliveMs: Millis
  /** Whether RS.FAULT is allowed. */
  readonly faults: boolean
}

export interface ServerState {
  readonly cluster: Cluster
  readonly tracking: ServerTracking
  readonly notifications: { readonly flags: string; set(flags: string): Promise<boolean> }
  /** The bucket of database 0 to 15. */
  database(index: number): ByteBucket
  /** Quicker reads of database 0 to 15, once it is in use. */
  readonly reads: readonly (ValueReads | undefined)[]
  /** Throws `bucket-invalid` for a wrong name. */
  bucketNamed(name: string): ByteBucket
  readonly commands: CommandTable
  readonly sessions: ReadonlyMap<number, Session>
  readonly cursors: CursorTable
  readonly statistics: Statistics
  readonly settings: ServerSettings
  /** Undefined: every client may do all. */
  readonly passwords: Passwords | undefined
  /** Of the live page, for one connection. */
  readonly openFigures: (() => () => object) | undefined
  /** The memory to reserve for each read that a command with many keys, or a transaction, has in flight. */
  readonly valueSize: SizeEstimate
  readonly startedAt: Millis
  readonly log: (level: 'info' | 'warn' | 'error', text: string) => void
  readonly warnings: ClientWarnings
  /** The reply of GET: the value, null, or an error for several siblings. It needs no `this`. */
  readonly valueReply: (result: GetResult<Uint8Array>) => Reply
}

export interface QueuedCommand {
  readonly command: Command
  readonly args: Arguments
  readonly requestBytes: number
}

/** The commands since MULTI (transaction.ts). */
export interface Transaction {
  readonly queued: QueuedCommand[]
  /** Bytes of the requests in `queued`. */
  bytes: number
  /** A command was refused instead of queued: EXEC must fail. */
  isRefused: boolean
}

export interface TrackingOptions {
  /** Tells of all keys that begin with one of these binary strings, whether or not the client has read them. */
  readonly broadcast: readonly string[] | undefined
  /** Not of the connection's own writes. */
  readonly skipsOwn: boolean
  /** 'in': only keys of commands behind CLIENT CACHING YES. 'out': not those behind CLIENT CACHING NO. */
  readonly opts: 'in' | 'out' | undefined
  /** The connection that is told in place of this one; 0 for none. */
  readonly redirect: number
}

/** The tracking of one connection (server/tracking.ts). */
export interface SessionTracking {
  readonly options: TrackingOptions
  /** What CLIENT CACHING has said for the next command. */
  caching: boolean | undefined
  /** The bucket that the connection uses in place of this one. With NOLOOP it notes its writes. */
  bucketFor(bucket: ByteBucket): ByteBucket
  /** Calls back unless the connection itself has made the write. An open write may be it, and is waited for. */
  unlessOwn(stamp: number, tell: () => void): void
}

/** Keys that clients have read, and whose changes they are told. Beyond, the oldest are invalidated. */
export const trackedKeysMax = 1_000_000

/** The tracking of all connections. */
export interface ServerTracking {
  /** `readers`: how many connections have read each key, added up. */
  readonly counts: {
    readonly clients: number
    readonly keys: number
    readonly readers: number
    readonly prefixes: number
  }
  /** Resolves when no further write is missed. */
  start(session: Session, options: TrackingOptions): Promise<void>
  stop(session: Session): void
  /** Call it before the command runs: a write that comes meanwhile invalidates the key. */
  noteRead(session: Session, tracking: SessionTracking, command: Command, args: Arguments): void
}

/** What a connection has subscribed to. Names are binary strings. */
export interface Subscriptions {
  readonly channel: Set<string>
  readonly pattern: Set<string>
  readonly listener: ChannelListener
}

/** The memory of a reply that a command builds in steps, and that may become large. */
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
  /** Closes the connection at once, without replies to open requests. */
  readonly disconnect: () => void
  /** Sends a message that is no reply, after the replies to all commands so far. */
  push: (message: Reply) => void
  /** `args` are the arguments that the command was called with. */
  draftReply: (args: Arguments) => ReplyDraft
  /** Undefined without any. */
  subscriptions: Subscriptions | undefined
  /** Undefined without CLIENT TRACKING. */
  tracking: SessionTracking | undefined
  /** False before AUTH, where the server has a password. */
  isAuthenticated: boolean
  /** The database that SELECT has chosen. */
  readonly database: number
  /** Its bucket, made when a command uses it: until then the database can become exact. */
  readonly bucket: ByteBucket
  /** Chooses a database. Call it also when `tracking` has changed. */
  readonly select: (database: number) => void
  /** Undefined outside of a transaction. */
  transaction: Transaction | undefined
  /** A WATCH was refused: the next EXEC must fail, because the client relies on WATCH. */
  watchRefused: boolean
  protocol: ProtocolVersion
  name: string
  libraryName: string
  libraryVersion: string
  lastCommandAt: Millis
  lastCommand: string
  /** CLIENT REPLY. After 'skip' the next command gets no reply; during that command it is 'skipping'. */
  replies: 'on' | 'off' | 'skip' | 'skipping'
  /** True when the connection closes after the replies so far, as after QUIT. */
  closing: boolean
}

export interface Command {
  /** Lower case. */
  readonly name: string
  /** Number of arguments with the name, as in Redis. Negative: at least so many. */
  readonly arity: number
  /** Flags of COMMAND INFO. `no_auth`: it may run before AUTH. */
  readonly flags: readonly string[]
  /** Places of the first and the last key (negative: from the end), and the step, as in Redis. Undefined: no keys. */
  readonly keys?: readonly [first: number, last: number, step: number]
  /** Place of the name of the keys' bucket. Undefined: the database of the connection. */
  readonly bucketAt?: number
  /**
   * 'read' and 'write': runs in order with commands that have the same key; reads of a key run at the same time. 'free': runs at
   * once. 'alone': runs after all earlier commands and before all later ones.
   */
  readonly order: 'free' | 'read' | 'write' | 'alone'
  /** Throws CommandError for arguments that Redis refuses already when the command is queued. */
  readonly check?: (args: Arguments) => void
  readonly run: (session: Session, args: Arguments) => Reply | Promise<Reply>
}

export type CommandTable = ReadonlyMap<string, Command>
