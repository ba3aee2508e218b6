// The INFO command reports the server's state in the standard Redis sections, plus one for ringspun. The
// `keyspace` section may have to read the databases, and many clients send INFO when they connect, so it is
// included only by name or with ALL. So is `commandstats`, as in Redis.

import type { ClusterStatus } from '../../client/api/reports.js'
import { countDatabase, databasesInUse, propertiesOfDatabase } from '../../owner/catalog/databases.js'
import type { Reply } from '../resp/reply.js'
import { word } from './arguments.js'
import type { Arguments, Command, Session } from './command.js'
import { guaranteesOf } from './guarantees.js'

/** The Redis version whose replies this server imitates. Client libraries check it. */
export const redisVersion = '7.0.15'

type Lines = readonly (readonly [name: string, value: string | number])[]
type Section = (session: Session) => Lines | Promise<Lines>

function server({ server: { cluster, settings, startedAt } }: Session): Lines {
  const uptimeSeconds = Math.floor((Date.now() - startedAt) / 1000)
  const status = cluster.status()
  return [
    ['redis_version', redisVersion],
    ['redis_mode', 'standalone'],
    ['ringspun_version', status.version],
    ['os', `${process.platform} ${process.arch}`],
    ['arch_bits', 64],
    ['process_id', process.pid],
    ['run_id', status.id],
    ['tcp_port', settings.port],
    ['uptime_in_seconds', uptimeSeconds],
    ['uptime_in_days', Math.floor(uptimeSeconds / 86_400)],
  ]
}

function clients({ server: { sessions, settings, tracking } }: Session): Lines {
  return [
    ['connected_clients', sessions.size],
    ['maxclients', settings.connectionsMax],
    ['blocked_clients', 0],
    ['tracking_clients', tracking.counts.clients],
    [
      'pubsub_clients',
      [...sessions.values()].filter(({ subscriptions }) => subscriptions !== undefined).length,
    ],
  ]
}

function memory(session: Session): Lines {
  const { cluster } = session.server
  const { rss, heapUsed } = process.memoryUsage()
  const buffered = cluster.status().nodes.reduce((sum, node) => sum + node.bufferBytes, 0)
  return [
    ['used_memory', buffered],
    ['used_memory_rss', rss],
    ['used_memory_heap', heapUsed],
    ['maxmemory', cluster.options.memory * cluster.options.nodes],
    ['maxmemory_policy', guaranteesOf(session).eviction],
  ]
}

function persistence(session: Session): Lines {
  return [
    // Some clients wait until this is 0.
    ['loading', 0],
    ['aof_enabled', guaranteesOf(session).isLogged ? 1 : 0],
  ]
}

function stats(session: Session): Lines {
  const { statistics } = session.server
  const tracking = session.server.tracking.counts
  return [
    ['total_connections_received', statistics.connections],
    ['total_commands_processed', statistics.commands],
    ['total_net_input_bytes', statistics.bytesIn],
    ['total_net_output_bytes', statistics.bytesOut],
    ['rejected_connections', statistics.connectionsRejected],
    ['expired_keys', session.server.cluster.status().nodes.reduce((sum, { expired }) => sum + expired, 0)],
    ['evicted_keys', evictedKeys(session)],
    ['keyspace_hits', statistics.hits],
    ['keyspace_misses', statistics.misses],
    ['total_error_replies', statistics.errors],
    ['tracking_total_keys', tracking.keys],
    ['tracking_total_items', tracking.readers],
    ['tracking_total_prefixes', tracking.prefixes],
  ]
}

/** A database on disk never loses a key to eviction. Otherwise, nodes count evicted replicas, n per key. */
function evictedKeys(session: Session): number {
  if (guaranteesOf(session).eviction === 'noeviction') return 0
  const { cluster } = session.server
  const copies = cluster.status().nodes.reduce((sum, { evictions }) => sum + evictions, 0)
  return Math.ceil(copies / propertiesOfDatabase(cluster, session.database).n)
}

function replication(): Lines {
  return [
    ['role', 'master'],
    ['connected_slaves', 0],
  ]
}

function ringspun({ server: { cluster } }: Session): Lines {
  const status = cluster.status()
  const sum = (of: (node: (typeof status.nodes)[number]) => number) =>
    status.nodes.reduce((total, node) => total + of(node), 0)
  return [
    ['cluster_id', status.id],
    ['epoch', status.epoch],
    ['partitions', status.partitions],
    ['nodes', status.nodes.length],
    ['nodes_up', sum((node) => (node.state === 'up' ? 1 : 0))],
    ['nodes_complete', sum((node) => (node.complete ? 1 : 0))],
    ['n', status.n],
    ['r', status.r],
    ['w', status.w],
    ['dw', status.dw],
    ['durability', status.durability],
    ['requests_in_flight', status.requestsInFlight],
    ['requests_waiting', status.requestsWaiting],
    ['requests_shed', status.requestsShed],
    ['read_repairs', status.readRepairs],
    ['queued', sum((node) => node.queued)],
    ['dirty_bytes', sum((node) => node.dirtyBytes)],
    ['hints', sum((node) => node.hints)],
    ['hint_bytes', sum((node) => node.hintBytes)],
    ['fsyncs', sum((node) => node.fsyncs)],
    ['evictions', sum((node) => node.evictions)],
    ...homeLines(status),
  ]
}

/** The replication metrics, for a cluster that shares buckets with other hosts. */
function homeLines({ home }: ClusterStatus): Lines {
  if (home === undefined) return []
  return [
    ['home_connected', home.connected ? 1 : 0],
    ['home_ready', home.ready ? 1 : 0],
    ['home_owed_keys', home.owedKeys],
    ['home_oldest_owed_ms', home.oldestOwedMs],
    ['home_behind_ms', home.behindMs],
    ['home_clock_skew_ms', home.clockSkewMs],
  ]
}

function commandstats({ server }: Session): Lines {
  return server.commandStats.lines()
}

async function keyspace({ server }: Session): Promise<Lines> {
  const lines: [string, string][] = []
  for (const index of [0, ...databasesInUse(server.cluster)]) {
    const { keys, expires, ttlMs } = await countDatabase(server.cluster, index)
    if (keys > 0) lines.push([`db${index}`, `keys=${keys},expires=${expires},avg_ttl=${ttlMs}`])
  }
  return lines
}

const sections: readonly (readonly [title: string, section: Section])[] = [
  ['Server', server],
  ['Clients', clients],
  ['Memory', memory],
  ['Persistence', persistence],
  ['Stats', stats],
  ['Replication', replication],
  ['Ringspun', ringspun],
  ['Commandstats', commandstats],
  ['Keyspace', keyspace],
]
const onlyOnRequest: readonly Section[] = [commandstats, keyspace]

async function info(session: Session, args: Arguments): Promise<Reply> {
  const wanted = args.slice(1).map(word)
  const cheap = wanted.length === 0 || wanted.includes('DEFAULT')
  const all = wanted.includes('ALL') || wanted.includes('EVERYTHING')
  const parts: string[] = []
  for (const [title, section] of sections) {
    if (!all && !(cheap && !onlyOnRequest.includes(section)) && !wanted.includes(title.toUpperCase()))
      continue
    const lines = await section(session)
    parts.push(`# ${title}\r\n${lines.map(([name, value]) => `${name}:${value}\r\n`).join('')}`)
  }
  return { type: 'verbatim', text: parts.join('\r\n') }
}

export const infoCommands: readonly Command[] = [
  { name: 'info', arity: -1, flags: ['loading', 'stale'], order: 'free', run: info },
]
