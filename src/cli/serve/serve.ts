// `ringspun serve`: runs a cluster in this process and serves it over the Redis protocol. It prints one line
// to standard output when it is ready, and logs to standard error.
//
// SIGTERM, SIGINT and SIGHUP shut the cluster down gracefully. The ports stay open while an attached process
// starts a successor, and a replacement waits for them (addresses.ts). A second signal exits immediately,
// which loses no more data than a crash would.

import { sleep } from '../../base/retry.js'
import type { ClusterOptions } from '../../client/api/api.js'
import { writeError } from '../../client/cluster/standard-error.js'
import { ClusterSource } from '../../monitor/cluster-source.js'
import type { ServerCounts } from '../../monitor/reading.js'
import { serveDirectory } from '../../processes/serve-directory.js'
import { threadClock } from '../../runtime/threads/clock.js'
import { declarePoolOwned } from '../../runtime/threads/libuv-pool.js'
import { failAfterClosing } from '../../server/listen.js'
import { connectionsDefault, type RedisServer, startRedisServer } from '../../server/redis-server.js'
import { storeKinds } from '../../storage/store.js'
import {
  choiceOption,
  integerOption,
  type Option,
  optionLines,
  readArguments,
  UsageError,
} from '../terminal/arguments.js'
import { print } from '../terminal/output.js'
import { onStopSignal } from '../terminal/signals.js'
import { type Access, accessOptions, readAccess } from './access.js'
import { awaitAddresses, nameOf } from './addresses.js'
import { fewerConnections } from './file-limit.js'
import { httpOptions, openMonitor, readHttp } from './http.js'
import {
  authenticates,
  isExposed,
  placeOf,
  protectionOptions,
  readProtection,
  refuseIfExposed,
} from './protection.js'

const options: readonly Option[] = [
  { name: 'dir', value: 'DIR', help: 'data directory, created if it does not exist', default: './data' },
  {
    name: 'nodes',
    value: 'K',
    help: 'number of nodes; fixed when DIR is created',
    default: '3, or threads up to 16',
  },
  {
    name: 'threads',
    value: 'T',
    help: 'worker threads for the nodes; 0 runs them in the main thread',
    default: 'one per node',
  },
  { name: 'n', value: 'N', help: 'replicas of each key, on N different nodes', default: '3' },
  { name: 'r', value: 'R', help: 'replicas that must respond to a read', default: '2' },
  { name: 'w', value: 'W', help: 'replicas that must store a write', default: '2' },
  {
    name: 'dw',
    value: 'DW',
    help: 'replicas that must store a write durably',
    default: 'w if exact, else 1',
  },
  {
    name: 'durability',
    value: 'LEVEL',
    help: 'durability level: memory, os (written to a file) or disk (fsync)',
    default: 'disk',
  },
  {
    name: 'conflicts',
    value: 'MODE',
    help: 'siblings or last-write-wins for new buckets; needed to weaken r, w, dw or durability',
    default: 'none: exact',
  },
  {
    name: 'partitions',
    value: 'Q',
    help: 'partitions of the ring; fixed when DIR is created',
    default: '256',
  },
  {
    name: 'store',
    value: 'ENGINE',
    help: 'storage engine, rocksdb or sqlite; fixed when DIR is created',
    default: 'rocksdb if it loads',
  },
  {
    name: 'memory',
    value: 'MIB',
    help: 'memory for objects on each node, in MiB, up to 4095',
    default: '256, or less',
  },
  {
    name: 'value-max',
    value: 'BYTES',
    help: 'maximum value size in bytes, up to 67108864',
    default: '1048576',
  },
  {
    name: 'reap-after',
    value: 'SECONDS',
    help: 'how long tombstones of deleted and expired keys are kept; 0 keeps them forever',
    default: '600',
  },
  { name: 'home', value: 'FILE', help: 'module that exports the home, for replication between hosts' },
  {
    name: 'host',
    value: 'HOST',
    help: 'address to listen on; for remote clients, also set --password-file and --tls-cert',
    default: '127.0.0.1',
  },
  { name: 'port', value: 'PORT', help: 'port to listen on; 0 picks a free port', default: '7379' },
  { name: 'socket', value: 'PATH', help: 'also listen on this Unix socket' },
  ...accessOptions,
  ...httpOptions,
  { name: 'http-keys', help: 'show keys and values in the dashboard; requires --password-file' },
  ...protectionOptions,
  { name: 'faults', help: 'allow RS.FAULT, which kills, stalls, wipes and isolates nodes' },
  { name: 'quiet', help: 'log warnings and errors only' },
  { name: 'help', help: 'show this help' },
]

const help = `Usage: ringspun serve [OPTIONS]

Runs a cluster of K nodes in this process and serves it over the Redis protocol (RESP2 and RESP3).
Programs on this machine can use the same cluster with Cluster.open({ dir: DIR, shared: true }).
Without a password, it listens only on loopback, and on Linux it accepts only its own user and root.
When the server is ready, it prints one line:
  ringspun ready resp=HOST:PORT nodes=K pid=PID [socket=PATH] [http=HOST:PORT]

Options:
${optionLines(options)}

Which failures a write survives depends on n, w, dw and durability (see docs/reference/guarantees.md). Common choices:
  a safe store    the defaults: exact databases with 3 replicas, two of them on disk before the write is acknowledged
  a fast store    --conflicts last-write-wins --dw 0: writes do not wait for the disk
  a cache         --conflicts last-write-wins --durability memory: nothing is written to disk

Examples:
  ringspun serve
  ringspun serve --dir /var/lib/ringspun --nodes 4 --port 7379
  ringspun serve --conflicts last-write-wins --durability memory --memory 1024
  ringspun serve --host 0.0.0.0 --password-file password --tls-cert cert.pem --tls-key key.pem

Exit codes: 0 after SIGTERM, SIGINT or SIGHUP; 64 invalid options; 69 port in use; 74 disk failure, or DIR is gone;
75 another process has DIR open; 78 DIR was created with different settings.`

function clusterOptions(args: readonly string[]) {
  const given = readArguments(args, options)
  const memory = integerOption(given, 'memory', 4, 4095)
  const reapAfter = integerOption(given, 'reap-after', 0, 31_536_000)
  const chosen = {
    nodes: integerOption(given, 'nodes', 1, 64),
    n: integerOption(given, 'n', 0, 1000),
    r: integerOption(given, 'r', 0, 1000),
    w: integerOption(given, 'w', 0, 1000),
    dw: integerOption(given, 'dw', 0, 1000),
    partitions: integerOption(given, 'partitions', 1, 65_536),
    store: choiceOption(given, 'store', storeKinds),
    durability: choiceOption(given, 'durability', ['memory', 'os', 'disk']),
    conflicts: choiceOption(given, 'conflicts', ['siblings', 'last-write-wins']),
    memory: memory === undefined ? undefined : memory * 1024 * 1024,
    threads: integerOption(given, 'threads', 0, 64),
    reapAfterMs: reapAfter === undefined ? undefined : reapAfter * 1000,
    valueBytesMax: integerOption(given, 'value-max', 1, 64 * 1024 * 1024),
    home: given['home'] === undefined ? undefined : String(given['home']),
  }
  const present = Object.fromEntries(Object.entries(chosen).filter(([, value]) => value !== undefined))
  const cluster: ClusterOptions & Required<Pick<ClusterOptions, 'dir' | 'log'>> = {
    ...present,
    dir: String(given['dir'] ?? './data'),
    log: logTo(given['quiet'] === true),
  }
  const host = String(given['host'] ?? '127.0.0.1')
  const port = integerOption(given, 'port', 0, 65_535) ?? 7379
  const socket = given['socket'] === undefined ? undefined : String(given['socket'])
  const showsKeys = given['http-keys'] === true
  if (showsKeys && (given['http'] === undefined || given['password-file'] === undefined))
    throw new UsageError('--http-keys needs --http PORT and --password-file FILE')
  const http = readHttp(given, { host, port })
  const access = readAccess(given, cluster.log as Log)
  return {
    cluster,
    host,
    port,
    socket,
    http,
    showsKeys,
    access,
    protection: readProtection(given, access),
    faults: given['faults'] === true,
  }
}

type Log = NonNullable<ClusterOptions['log']>

function logTo(quiet: boolean): Log {
  return (level, text) => {
    if (quiet && level === 'info') return
    writeError(`${new Date().toISOString()} ${level} ${text}`)
  }
}

/** Warns if the server is reachable from other machines but has no password or no TLS. */
async function warnIfExposed(host: string, access: Access, log: Log): Promise<void> {
  if (!(await isExposed(host))) return
  const { tls } = access
  const where = placeOf(host)
  if (!authenticates(access)) {
    const remedy = tls === undefined ? '--password-file, --tls-cert and --tls-key' : '--password-file'
    log(
      'warn',
      `listening on ${where} without a password: every client that can connect can read and write all data. Set ${remedy}`,
    )
  } else if (tls === undefined) {
    log(
      'warn',
      `listening on ${where} without TLS: the network can read the password and all data. Set --tls-cert and --tls-key`,
    )
  }
}

/** How long the server keeps running after its data directory is lost, so that clients receive the error. */
const lostDirectoryLingerMs = 1_000

/** How long the process waits at exit for its remaining output to be read. */
const outputDrainMsMax = 1_000

async function serveUntilSignal(args: readonly string[]): Promise<number> {
  const {
    cluster: settings,
    host,
    port,
    socket,
    http,
    showsKeys,
    access,
    faults,
    protection,
  } = clusterOptions(args)
  const { log } = settings
  // The handlers are installed before the nodes start, so that an early signal also shuts them down
  // gracefully.
  const signal = new Promise<string>((resolve) => onStopSignal(resolve))
  const { isHttpPrivate, ...privacy } = protection
  if (privacy.isPortPrivate) await refuseIfExposed(host, '--unprotected')
  else await warnIfExposed(host, access, log)
  if (isHttpPrivate && http !== undefined) await refuseIfExposed(http.host, '--http-unprotected')
  const onSocket = socket === undefined ? undefined : { socket }
  // The addresses are tested before the data directory is created, so that a conflict leaves no new
  // directory.
  const wanted = [onSocket, { host, port }, http].filter((address) => address !== undefined)
  if (!(await awaitAddresses(settings.dir, wanted, signal, log))) return 0
  declarePoolOwned()
  const served = await serveDirectory(settings)
  const { cluster } = served
  const lost = cluster.directoryLost
  const connectionsMax = fewerConnections(connectionsDefault)
  if (connectionsMax !== undefined) {
    log('warn', `accepting at most ${connectionsMax} connections because of the open file limit (ulimit -n)`)
  }
  const server = await startRedisServer({
    cluster,
    host,
    port,
    ...onSocket,
    ...(connectionsMax !== undefined && { connectionsMax }),
    ...access,
    ...privacy,
    faults,
    openMetrics: () => {
      const source = new ClusterSource(title, cluster, () => countsOf(server))
      return () => ({ title: source.title, ...source.sample() })
    },
    log,
  }).catch(failAfterClosing(served))
  const title = `ringspun serve, ${server.host}:${server.port}`
  const source = new ClusterSource(title, cluster, () => countsOf(server), showsKeys)
  const monitor = await openMonitor(http, source, log, { ...access, isPrivate: isHttpPrivate }).catch(
    failAfterClosing(server, served),
  )
  const bound = [onSocket, { host, port: server.port }, monitor].filter((address) => address !== undefined)
  served.setAddresses(bound.map(nameOf))
  const { nodes } = cluster.options
  const also = `${socket === undefined ? '' : ` socket=${socket}`}${monitor === undefined ? '' : ` http=${monitor.host}:${monitor.port}`}`
  print([`ringspun ready resp=${server.host}:${server.port} nodes=${nodes} pid=${process.pid}${also}`])
  const reason = await Promise.race([signal, served.stopped, lost])
  if (typeof reason === 'string') {
    log('info', `${reason}: closing the cluster`)
    // PM2 sends SIGINT, and kills the process 1.6 seconds later.
    await served.awaitSuccessor(
      new Promise((resolve) => signal.then((name) => name === 'SIGINT' && resolve(name))),
    )
  } else await sleep(threadClock, lostDirectoryLingerMs)
  await monitor?.close()
  await server.close()
  await served.close()
  if (typeof reason !== 'string') throw reason
  log('info', 'the cluster is closed')
  // Output that is never read would keep this process alive.
  setTimeout(() => process.exit(), outputDrainMsMax).unref()
  return 0
}

function countsOf({ connections, statistics }: RedisServer): ServerCounts {
  const { connections: accepted, connectionsRejected: rejected, ...others } = statistics
  return { connections, accepted, rejected, ...others }
}

export const serve = { run: serveUntilSignal, help }
