// A common interface for the tier over ioredis and node-redis, for both a single server and a cluster.
//
// Invariant: replies contain Buffers for Redis strings.

import { RingspunError } from '../../base/errors.js'
import type { Millis } from '../../base/units.js'
import { checkPeerVersion } from '../peer-versions.js'
import { withTimeout } from './with-timeout.js'

/**
 * An ioredis client (`new Redis()`, `new Cluster()`) or a node-redis client (`createClient()`,
 * `createCluster()`). The application is responsible for connecting and closing it.
 */
export interface RedisClient {
  duplicate(...options: never[]): unknown
}

export type Argument = string | Buffer

export interface RedisCommands {
  /** The prefix that the client is configured to add to all keys. */
  readonly keyPrefix: string
  /** Sends a command with one key. `key` must already include the client's prefix. */
  send(command: readonly Argument[], key: Buffer, args?: readonly Argument[]): Promise<unknown>
  /** Returns the servers that accept writes: the single server, or the known masters of a cluster. */
  servers(): readonly RedisServer[]
  /** True until the application connects the client or, with ioredis's `lazyConnect`, sends a command. */
  isUnopened(): boolean
  /** Undefined for a single server. */
  readonly cluster?: RedisClusterCommands | undefined
  /** Undefined if commands do not connect an unopened client. */
  createStandIn?(): StandIn
}

/** A client of the tier's own, with the options of a lazy client that the application has not connected. */
export interface StandIn extends RedisCommands {
  /** True once the application's client is ready or closed, or the stand-in has stopped reconnecting. */
  isObsolete(): boolean
  close(): void
}

export interface RedisClusterCommands {
  /** Sends a command to one of `servers`, on the client's own connection. */
  sendTo(address: string, args: readonly string[]): Promise<unknown>
  /** Translates the `host:port` that a server announces to its address in `servers`. */
  addressOf(announced: string): string
  /**
   * Makes the client reload its slots, unless the application has closed it. `informed` is the address of a
   * server that knows of a change, if there is one.
   */
  rediscover(informed: string | undefined): void
}

export interface RedisServer {
  readonly address: string
  /** Opens a connection that never reconnects. Calls `ended`, possibly more than once, when it closes. */
  connect(timeout: Millis, ended: () => void): Promise<RedisConnection>
}

/** A RESP2 connection, on which a channel's messages can be lists of keys. */
export interface RedisConnection {
  send(args: readonly string[]): Promise<unknown>
  subscribe(channel: string, onMessage: (message: unknown) => void): Promise<void>
  ping(): Promise<unknown>
  close(): void
}

export function commandsOf(client: RedisClient): RedisCommands {
  if (typeof client?.duplicate === 'function') {
    checkPeerVersion('callBuffer' in client ? 'ioredis' : 'redis')
    if ('callBuffer' in client)
      return 'nodes' in client ? ioredisClusterCommands(client as never) : ioredisCommands(client as never)
    // A `createSentinel` client is unsupported: it sends commands differently, and has no connection of its
    // own.
    if ('sendCommand' in client && !('getMasterNode' in client)) {
      return 'masters' in client
        ? nodeRedisClusterCommands(client as never)
        : nodeRedisCommands(client as never)
    }
  }
  const reason =
    'redisTier takes an ioredis client (Redis, Cluster) or a node-redis client (createClient, createCluster); Sentinel requires ioredis'
  throw new RingspunError('option-invalid', reason)
}

// ioredis

interface Ioredis extends RedisClient {
  readonly options: {
    readonly keyPrefix?: Argument | undefined
    readonly host?: string
    readonly port?: number
  }
  readonly status: string
  callBuffer(command: Argument, ...args: readonly Argument[]): Promise<unknown>
  sendCommand(command: IoredisCommand): Promise<unknown>
  duplicate(options?: object): IoredisConnection
}

type NatTarget = { readonly host: string; readonly port: number } | null | undefined

interface IoredisCluster extends Ioredis {
  readonly options: Ioredis['options'] & {
    readonly natMap?: Readonly<Record<string, NatTarget>> | ((announced: string) => NatTarget)
  }
  /** The addresses of each slot's servers, beginning with its master. */
  readonly slots: readonly (readonly string[] | undefined)[]
  nodes(role: 'all'): readonly Ioredis[]
  refreshSlotsCache(): void
}

interface IoredisCommand {
  name: string
  getKeys(): unknown
}

interface IoredisConnection extends Ioredis {
  on(event: string, listener: (...args: never[]) => void): unknown
  connect(): Promise<void>
  subscribe(channel: string): Promise<unknown>
  ping(): Promise<unknown>
  disconnect(): void
}

function ioredisCommands(client: Ioredis): RedisCommands {
  const single = [ioredisServer('', () => client)]
  const caller = masterCaller(client)
  return {
    keyPrefix: textOf(client.options.keyPrefix),
    send: ([name = '', ...rest], key, args = []) =>
      caller.callBuffer(name.toString().toLowerCase(), ...rest, key, ...args),
    servers: () => single,
    isUnopened: () => client.status === 'wait',
    createStandIn() {
      const standIn = client.duplicate()
      // Its commands report the errors.
      standIn.on('error', () => {})
      return {
        ...commandsOf(standIn),
        isObsolete: () => client.status === 'ready' || client.status === 'end' || standIn.status === 'end',
        close: () => standIn.disconnect(),
      }
    },
  }
}

/**
 * The masters come from the slots. The client's list of nodes lacks each master whose connection has closed,
 * and at first consists of the startup nodes, which may be replicas.
 */
function ioredisClusterCommands(client: IoredisCluster): RedisCommands {
  const nodeAt = (address: string) =>
    client.nodes('all').find(({ options }) => `${options.host}:${options.port}` === address) ??
    notConnected(address)
  return {
    ...ioredisCommands(client),
    servers() {
      const masters = new Set<string>()
      const slots = client.status === 'end' ? [] : client.slots
      for (let slot = 0; slot < slots.length; slot++) {
        // The slots of a range share one list.
        const master = slot > 0 && slots[slot] === slots[slot - 1] ? undefined : slots[slot]?.[0]
        if (master !== undefined) masters.add(master)
      }
      return Array.from(masters, (address) => ioredisServer(address, () => nodeAt(address)))
    },
    cluster: {
      sendTo: async (address, [name = '', ...args]) =>
        masterCaller(nodeAt(address)).callBuffer(name, ...args),
      addressOf(announced) {
        const { natMap } = client.options
        const target = typeof natMap === 'function' ? natMap(announced) : natMap?.[announced]
        return target ? `${target.host}:${target.port}` : announced
      },
      rediscover() {
        if (client.status === 'ready') client.refreshSlotsCache()
      },
    },
  }
}

/**
 * Returns a view of the client whose commands get no prefix and always go to masters. ioredis finds a
 * command's keys by its lower-case name (before version 5.9, by no other), but also sends lower-case read
 * commands to replicas (`scaleReads`). The name is therefore upper-cased once the keys have been found.
 */
function masterCaller(client: Ioredis): Ioredis {
  const options = { ...client.options, keyPrefix: undefined, enableAutoPipelining: false }
  const sendCommand = (command: IoredisCommand) => {
    command.getKeys()
    command.name = command.name.toUpperCase()
    return client.sendCommand(command)
  }
  return Object.create(client, { options: { value: options }, sendCommand: { value: sendCommand } })
}

function ioredisServer(address: string, clientOf: () => Ioredis): RedisServer {
  return {
    address,
    async connect(connectTimeout, ended) {
      const connection = clientOf().duplicate({
        protocol: 2,
        replyMapping: 'legacy',
        enableAutoPipelining: false,
        keyPrefix: '',
        lazyConnect: true,
        connectTimeout,
        autoResubscribe: false,
        retryStrategy: () => null,
        sentinelRetryStrategy: () => null,
        sentinelCommandTimeout: connectTimeout,
      })
      // The promise from `connect` reports the error.
      connection.on('error', () => {})
      connection.on('end', ended)
      await connected(connection, connectTimeout, () => connection.disconnect())
      return {
        send: ([name = '', ...args]) => connection.callBuffer(name, ...args),
        async subscribe(channel, onMessage) {
          connection.on('messageBuffer', (_: unknown, message: unknown) => onMessage(message))
          await connection.subscribe(channel)
        },
        ping: () => connection.ping().catch(unlessRefused),
        close() {
          connection.disconnect()
          // Do not wait for the `end` event, because the server may be unresponsive.
          ended()
        },
      }
    },
  }
}

// node-redis

interface NodeRedis extends RedisClient {
  readonly options?: { readonly keyPrefix?: Argument | undefined; readonly socket?: object | undefined }
  readonly isOpen: boolean
  sendCommand(args: readonly Argument[], options?: object): Promise<unknown>
  duplicate(options: object): NodeRedisConnection
}

interface NodeRedisConnection extends NodeRedis {
  on(event: string, listener: (...args: never[]) => void): unknown
  connect(): Promise<unknown>
  subscribe(channel: string, onMessage: (message: unknown) => void, buffers: true): Promise<void>
  ping(): Promise<unknown>
  destroy?(): void
  disconnect(): Promise<void>
}

interface NodeRedisCluster extends RedisClient {
  /** node-redis has no public way to read a cluster's options or to reload its slots. */
  readonly _options?: { readonly keyPrefix?: Argument | undefined }
  readonly _slots?: { rediscover?(startWith: NodeRedis): Promise<unknown> }
  readonly isOpen: boolean
  readonly masters: readonly { readonly address: string }[]
  sendCommand(key: Buffer, isReadonly: boolean, args: readonly Argument[], options: object): Promise<unknown>
  nodeClient(master: object): Promise<NodeRedis> | NodeRedis
}

/** The options that return strings as Buffers: `typeMapping` for node-redis 5+, and `returnBuffers` for 4. */
const asBuffers = { typeMapping: { 36: Buffer }, returnBuffers: true }

function nodeRedisCommands(client: NodeRedis): RedisCommands {
  const server = nodeRedisServer('', () => client)
  return {
    keyPrefix: textOf(client.options?.keyPrefix),
    send: (command, key, args = []) => client.sendCommand([...command, key, ...args], asBuffers),
    servers: () => [server],
    isUnopened: () => !client.isOpen,
  }
}

function nodeRedisClusterCommands(client: NodeRedisCluster): RedisCommands {
  // `nodeClient` would open a connection to a master that the client has dropped, and never close it.
  const nodeAt = async (address: string) =>
    client.nodeClient(client.masters.find((master) => master.address === address) ?? notConnected(address))
  return {
    keyPrefix: textOf(client._options?.keyPrefix),
    send: (command, key, args = []) => client.sendCommand(key, false, [...command, key, ...args], asBuffers),
    servers: () => client.masters.map(({ address }) => nodeRedisServer(address, () => nodeAt(address))),
    isUnopened: () => !client.isOpen,
    cluster: {
      sendTo: async (address, args) => (await nodeAt(address)).sendCommand(args),
      addressOf: (announced) => announced,
      rediscover(informed) {
        // Left to choose a server, the client may wait forever for one that hangs.
        if (informed === undefined) return
        nodeAt(informed)
          .then((node) => client.isOpen && client._slots?.rediscover?.(node))
          .catch(() => {})
      },
    },
  }
}

function nodeRedisServer(address: string, clientOf: () => Promise<NodeRedis> | NodeRedis): RedisServer {
  return {
    address,
    async connect(connectTimeout, ended) {
      const client = await clientOf()
      const connection = client.duplicate({
        RESP: 2,
        keyPrefix: undefined,
        clientSideCache: undefined,
        emitInvalidate: false,
        maintNotifications: 'disabled',
        socket: { ...client.options?.socket, connectTimeout, reconnectStrategy: false },
      })
      const close = () => {
        if (connection.isOpen) {
          if (connection.destroy === undefined) connection.disconnect().catch(() => {})
          else connection.destroy()
        }
        ended()
      }
      // An error either closes a connection that does not reconnect, or leaves it in an unknown state.
      connection.on('error', close)
      connection.on('end', ended)
      await connected(connection, connectTimeout, close)
      return {
        send: (args) => connection.sendCommand(args),
        subscribe: (channel, onMessage) => connection.subscribe(channel, onMessage, true),
        ping: () => connection.ping().catch(unlessRefused),
        close,
      }
    },
  }
}

/** Connects, and closes the client on failure, since it might otherwise keep retrying forever. */
async function connected(
  connection: { connect(): Promise<unknown> },
  timeout: Millis,
  close: () => void,
): Promise<void> {
  try {
    await withTimeout(timeout, () => connection.connect())
  } catch (error) {
    close()
    throw error
  }
}

function notConnected(address: string): never {
  throw new RingspunError('tier-failed', `the client has no connection to the primary ${address}`)
}

/** Ignores a permission error, which still proves that the server is responding. */
export function unlessRefused(error: unknown): void {
  if (!String(error).includes('NOPERM')) throw error
}

function textOf(prefix: Argument | undefined): string {
  return prefix === undefined ? '' : prefix.toString()
}
