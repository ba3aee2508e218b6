// The metrics of a cluster: their names, their meaning, and where each value comes from.

import type { NodeStatus } from '../client/api/reports.js'
import { sliceReasons } from '../runtime/background/admission.js'
import {
  type CounterName,
  fieldsOf,
  type Group,
  latencyKinds,
  latencyLimit,
  operationKinds,
  outcomes,
} from '../runtime/shared/counters.js'
import type { Family, HistogramSample, Sample } from './exposition.js'
import { homeMetrics } from './home-metrics.js'
import { type Disk, type Reading, type ServerCounts, sliceReason } from './reading.js'
import { transactionMetrics } from './transaction-metrics.js'

interface Definition<T> {
  readonly name: string
  readonly help: string
  readonly labels: readonly string[]
  /** Returns the samples, or undefined if the metric does not apply to this cluster. */
  readonly read: (reading: Reading) => readonly T[] | undefined
}

export type Metric =
  | ({ readonly type: 'counter' | 'gauge' } & Definition<Sample>)
  | ({ readonly type: 'histogram' } & Definition<HistogramSample>)

type Plain = 'counter' | 'gauge'

function single(
  type: Plain,
  name: string,
  help: string,
  value: (reading: Reading) => number | undefined,
): Metric {
  const read = (reading: Reading) => {
    const found = value(reading)
    return found === undefined ? undefined : [{ value: found }]
  }
  return { type, name, help, labels: [], read }
}

function nodeMetric(
  type: Plain,
  name: string,
  help: string,
  value: (node: NodeStatus, reading: Reading) => number,
): Metric {
  const read = (reading: Reading) =>
    reading.status.nodes.map((node) => ({ labels: { node: node.node }, value: value(node, reading) }))
  return { type, name, help, labels: ['node'], read }
}

const counted = (type: Plain, name: string, help: string, counter: CounterName) =>
  nodeMetric(type, name, help, ({ node }, { counters }) => counters.get(node, counter))

const diskMetric = (name: string, help: string, value: (disk: Disk) => number) =>
  single('gauge', name, help, ({ disk }) => disk && value(disk))

const serverMetric = (type: Plain, name: string, help: string, value: (server: ServerCounts) => number) =>
  single(type, name, help, ({ server }) => server && value(server))

const states: readonly NodeStatus['state'][] = [
  'up',
  'slow',
  'full',
  'starting',
  'down',
  'failed',
  'draining',
]

/** The label for buckets that are not shown by name. It is not a valid bucket name. */
const otherBuckets = '(others)'
/** The labels for the number of siblings that a get found. */
const versions = ['0', '1', '2', '3', '4+'] as const
const writes = fieldsOf.bucket.indexOf('writes')

const requests: readonly Metric[] = [
  {
    type: 'counter',
    name: 'ringspun_operations_total',
    help: 'Completed client operations. The outcome ok includes conditions that were not met. Refused operations had no effect, and indeterminate ones may have taken effect.',
    labels: ['operation', 'outcome'],
    read: ({ counters, buckets }) =>
      operationKinds.flatMap((operation) =>
        outcomes.map((outcome) => {
          const isGet = operation === 'get' && outcome === 'ok'
          const value = isGet ? getsOf(buckets) : counters.operations(operation, outcome)
          return { labels: { operation, outcome }, value }
        }),
      ),
  },
  {
    type: 'histogram',
    name: 'ringspun_operation_duration_seconds',
    help: 'Operation latency. The label put covers all writes, and other covers scans and everything else.',
    labels: ['operation'],
    read: ({ counters }) =>
      latencyKinds.map((operation) => {
        const { counts, sumMs } = counters.latencies(operation)
        return { labels: { operation }, buckets: cumulative(counts), sum: sumMs / 1000 }
      }),
  },
  single(
    'counter',
    'ringspun_gets_by_messages_total',
    'Gets that were served through messages to nodes. All other gets were read from shared memory.',
    ({ counters }) => counters.operations('get', 'ok'),
  ),
  {
    type: 'counter',
    name: 'ringspun_get_versions_total',
    help: 'Gets by the number of siblings found. 0 means that the key did not exist.',
    labels: ['versions'],
    read: ({ buckets }) =>
      versions.map((label, field) => ({ labels: { versions: label }, value: sumOf(buckets, field) })),
  },
  {
    type: 'counter',
    name: 'ringspun_bucket_operations_total',
    help: 'Successful gets and writes of each bucket.',
    labels: ['bucket', 'operation'],
    read: ({ buckets }) =>
      buckets.flatMap((group) => {
        const bucket = group.name || otherBuckets
        return [
          { labels: { bucket, operation: 'get' }, value: getsOf([group]) },
          { labels: { bucket, operation: 'write' }, value: sumOf([group], writes) },
        ]
      }),
  },
  {
    type: 'counter',
    name: 'ringspun_bucket_conflicts_total',
    help: 'Gets that found siblings, per bucket.',
    labels: ['bucket'],
    read: ({ buckets }) =>
      buckets.map((group) => ({
        labels: { bucket: group.name || otherBuckets },
        value: conflictsOf([group]),
      })),
  },
]

type CacheField = (typeof fieldsOf.cache)[number]
const cacheField = ({ values }: Group, field: CacheField) => values[fieldsOf.cache.indexOf(field)] ?? 0
const answers = { hit: 'hits', stale: 'staleHits', miss: 'misses', joined: 'joined' } as const

const caches: readonly Metric[] = [
  {
    type: 'counter',
    name: 'ringspun_cache_calls_total',
    help: 'Cache calls by result: hit (a fresh value), stale (an expired value), miss, or joined (waited for a load that another call had started).',
    labels: ['cache', 'answer'],
    read: ({ caches }) =>
      caches.flatMap((group) =>
        Object.entries(answers).map(([answer, field]) => ({
          labels: { cache: group.name || otherBuckets, answer },
          value: cacheField(group, field),
        })),
      ),
  },
  {
    type: 'counter',
    name: 'ringspun_cache_loads_total',
    help: 'Completed loader calls, per cache.',
    labels: ['cache', 'outcome'],
    read: ({ caches }) =>
      caches.flatMap((group) => {
        const cache = group.name || otherBuckets
        const failed = cacheField(group, 'loadFailures')
        return [
          { labels: { cache, outcome: 'ok' }, value: cacheField(group, 'loads') - failed },
          { labels: { cache, outcome: 'failed' }, value: failed },
        ]
      }),
  },
  {
    type: 'counter',
    name: 'ringspun_cache_load_seconds_total',
    help: 'Total time spent in loaders, per cache.',
    labels: ['cache'],
    read: ({ caches }) =>
      caches.map((group) => ({
        labels: { cache: group.name || otherBuckets },
        value: cacheField(group, 'loadMs') / 1000,
      })),
  },
  {
    type: 'counter',
    name: 'ringspun_cache_skipped_requests_total',
    help: 'Cache reads and writes that were skipped because their node was not responding.',
    labels: ['cache'],
    read: ({ caches }) =>
      caches.map((group) => ({
        labels: { cache: group.name || otherBuckets },
        value: cacheField(group, 'skippedRequests'),
      })),
  },
]

const nodes: readonly Metric[] = [
  {
    type: 'gauge',
    name: 'ringspun_node_state',
    help: 'The state of each node: 1 for the current state, 0 for the others.',
    labels: ['node', 'state'],
    read: ({ status }) =>
      status.nodes.flatMap(({ node, state: present }) =>
        states.map((state) => ({ labels: { node, state }, value: state === present ? 1 : 0 })),
      ),
  },
  nodeMetric('counter', 'ringspun_node_restarts_total', 'Restarts of the node.', (node) =>
    Math.max(0, node.generation - 1),
  ),
  nodeMetric(
    'gauge',
    'ringspun_node_complete',
    '0 while the node is catching up on lost data, otherwise 1.',
    (node) => Number(node.complete),
  ),
  nodeMetric(
    'gauge',
    'ringspun_node_partitions',
    'Partitions of which the node is a primary.',
    (node) => node.partitions,
  ),
  nodeMetric('gauge', 'ringspun_node_queued_messages', 'Messages queued in the node.', (node) => node.queued),
  nodeMetric(
    'gauge',
    'ringspun_node_delay_seconds',
    'The longest event loop delay of the node in the last second.',
    (node) => node.loopDelayMs / 1000,
  ),
  nodeMetric(
    'counter',
    'ringspun_node_copies_stored_total',
    'Replica writes that the node has stored.',
    (node) => node.replications,
  ),
  nodeMetric('gauge', 'ringspun_node_objects', 'Objects in the memory of the node.', (node) => node.objects),
  nodeMetric(
    'gauge',
    'ringspun_node_memory_bytes',
    'Bytes of objects in memory.',
    (node) => node.bufferBytes,
  ),
  nodeMetric(
    'gauge',
    'ringspun_node_unflushed_bytes',
    'Bytes in memory that are not flushed to the store yet.',
    (node) => node.dirtyBytes,
  ),
  nodeMetric('gauge', 'ringspun_node_heap_bytes', 'Bytes of the JavaScript heap.', (node) => node.heapBytes),
  nodeMetric(
    'gauge',
    'ringspun_node_list_bytes',
    'Heap bytes used by the sorted lists for range queries.',
    (node) => node.listBytes,
  ),
  nodeMetric(
    'counter',
    'ringspun_node_evictions_total',
    'Objects evicted from memory to make room.',
    (node) => node.evictions,
  ),
  nodeMetric('counter', 'ringspun_node_batches_total', 'Batches written to disk.', (node) => node.commits),
  nodeMetric('counter', 'ringspun_node_fsyncs_total', 'Calls to fsync.', (node) => node.fsyncs),
]

const repair: readonly Metric[] = [
  nodeMetric(
    'gauge',
    'ringspun_hints',
    'Hints that the node currently stores for unreachable nodes.',
    (node) => node.hints,
  ),
  nodeMetric(
    'gauge',
    'ringspun_hint_bytes',
    'Bytes of the hints that the node currently stores.',
    (node) => node.hintBytes,
  ),
  counted('counter', 'ringspun_hints_kept_total', 'Hints stored for other nodes.', 'hintsKept'),
  counted(
    'counter',
    'ringspun_hints_delivered_total',
    'Hints delivered to their target node.',
    'hintsDelivered',
  ),
  nodeMetric(
    'counter',
    'ringspun_hints_lost_total',
    'Hints that were refused for lack of space, corrupt, or dropped. Anti-entropy repairs these writes.',
    (node) => node.hintsLost,
  ),
  single(
    'counter',
    'ringspun_read_repairs_total',
    'Stale or corrupt replicas fixed by read repair.',
    ({ status }) => status.readRepairs,
  ),
  single(
    'gauge',
    'ringspun_lost_partitions',
    'Partitions in which keys may be lost, because all replicas were corrupt. It needs an operator.',
    ({ status }) => status.lostPartitions,
  ),
  nodeMetric(
    'counter',
    'ringspun_syncs_total',
    'Anti-entropy comparisons of two replicas.',
    (node) => node.compared,
  ),
  nodeMetric(
    'counter',
    'ringspun_sync_repairs_total',
    'Objects repaired by anti-entropy.',
    (node) => node.mended,
  ),
  nodeMetric(
    'counter',
    'ringspun_reaped_total',
    'Tombstones and expired values that were removed on all nodes.',
    (node) => node.reaped,
  ),
  single(
    'counter',
    'ringspun_transfers_total',
    'Partition replicas transferred to another node.',
    ({ counters }) => counters.total('transfers'),
  ),
  single(
    'counter',
    'ringspun_transferred_bytes_total',
    'Bytes copied by partition transfers.',
    ({ counters }) => counters.total('transferBytes'),
  ),
  counted(
    'counter',
    'ringspun_background_slices_total',
    'Pages of the store that background work has read.',
    'slicesTaken',
  ),
  counted(
    'gauge',
    'ringspun_background_waiting',
    'Background tasks waiting to read their next page.',
    'slicesWaiting',
  ),
  nodeMetric(
    'gauge',
    'ringspun_background_slices_limit',
    'Pages that background work may read per second. The limit drops while requests are slow.',
    ({ slices }) => slices ?? Number.POSITIVE_INFINITY,
  ),
  {
    type: 'gauge',
    name: 'ringspun_background_reason',
    help: 'The reason for the background limit: 1 for the current reason, 0 for the others.',
    labels: ['node', 'reason'],
    read: ({ status, counters }) =>
      status.nodes.flatMap(({ node }) =>
        sliceReasons.map((reason) => ({
          labels: { node, reason },
          value: reason === sliceReason(counters, node) ? 1 : 0,
        })),
      ),
  },
]

const machine: readonly Metric[] = [
  {
    type: 'gauge',
    name: 'ringspun_info',
    help: 'The version of ringspun and the identity of the cluster.',
    labels: ['version', 'cluster'],
    read: ({ status }) => [{ labels: { version: status.version, cluster: status.id }, value: 1 }],
  },
  diskMetric(
    'ringspun_disk_free_bytes',
    'Free space on the disk of the data directory.',
    (disk) => disk.freeBytes,
  ),
  diskMetric('ringspun_disk_size_bytes', 'Size of the disk of the data directory.', (disk) => disk.sizeBytes),
  serverMetric(
    'gauge',
    'ringspun_connections',
    'Open Redis protocol connections.',
    (server) => server.connections,
  ),
  serverMetric('counter', 'ringspun_connections_total', 'Accepted connections.', (server) => server.accepted),
  serverMetric(
    'counter',
    'ringspun_connections_rejected_total',
    'Connections rejected because of the connection limit.',
    (server) => server.rejected,
  ),
  serverMetric(
    'counter',
    'ringspun_commands_total',
    'Redis protocol commands received.',
    (server) => server.commands,
  ),
  serverMetric(
    'counter',
    'ringspun_command_errors_total',
    'Commands that returned an error.',
    (server) => server.errors,
  ),
  serverMetric(
    'counter',
    'ringspun_received_bytes_total',
    'Bytes received from connections.',
    (server) => server.bytesIn,
  ),
  serverMetric(
    'counter',
    'ringspun_sent_bytes_total',
    'Bytes sent to connections.',
    (server) => server.bytesOut,
  ),
  single('counter', 'process_cpu_seconds_total', 'CPU time of the process.', () => {
    const { user, system } = process.cpuUsage()
    return (user + system) / 1e6
  }),
  single('gauge', 'process_resident_memory_bytes', 'Resident memory of the process.', residentBytes),
  single(
    'gauge',
    'process_start_time_seconds',
    'When the process started, in seconds since 1970.',
    () => performance.timeOrigin / 1000,
  ),
]

export const clusterMetrics: readonly Metric[] = [
  ...requests,
  ...transactionMetrics,
  ...caches,
  ...nodes,
  ...repair,
  ...homeMetrics,
  ...machine,
]

/** Returns undefined if the process is out of file descriptors, as Node.js then cannot measure the memory. */
function residentBytes(): number | undefined {
  try {
    return process.memoryUsage.rss()
  } catch {
    return undefined
  }
}

export function familiesOf(reading: Reading): Family[] {
  return clusterMetrics.flatMap((metric) => {
    const { name, type, help } = metric
    const samples = metric.read(reading)
    return samples === undefined ? [] : [{ name, type, help, samples } as Family]
  })
}

function sumOf(buckets: Reading['buckets'], field: number): number {
  return buckets.reduce((sum, { values }) => sum + (values[field] ?? 0), 0)
}

export function getsOf(buckets: Reading['buckets']): number {
  return versions.reduce((sum, _, field) => sum + sumOf(buckets, field), 0)
}

export function conflictsOf(buckets: Reading['buckets']): number {
  return getsOf(buckets) - sumOf(buckets, 0) - sumOf(buckets, 1)
}

/**
 * Builds cumulative histogram buckets whose limits are powers of two in microseconds. Each combines four of
 * the counters' buckets.
 */
function cumulative(counts: readonly number[]): { limit: number; count: number }[] {
  const found: { limit: number; count: number }[] = []
  let count = 0
  for (const [bucket, each] of counts.entries()) {
    count += each
    const isLast = bucket === counts.length - 1
    if (bucket % 4 === 3 || isLast) found.push({ limit: latencyLimit(bucket) / 1000, count })
  }
  return found
}
