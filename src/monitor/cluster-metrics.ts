// The metrics of a cluster: their names, their meaning, and where each value comes from.

import { attempt } from '../base/system/attempt.js'
import type { NodeStatus } from '../client/api/reports.js'
import { sliceReasons } from '../runtime/background/admission.js'
import {
  type CounterName,
  type Group,
  latencyKinds,
  latencyLimit,
  operationKinds,
  outcomes,
} from '../runtime/shared/counters.js'
import type { Family } from './exposition.js'
import { homeMetrics } from './home-metrics.js'
import { labelled, type Metric, single } from './metric.js'
import { type Disk, fieldOf, type Reading, type ServerCounts, sliceReason } from './reading.js'
import { transactionMetrics } from './transaction-metrics.js'

function nodeMetric(
  name: string,
  help: string,
  value: (node: NodeStatus, reading: Reading) => number,
): Metric {
  return labelled(name, help, ['node'], (reading) =>
    reading.status.nodes.map((node) => ({ labels: { node: node.node }, value: value(node, reading) })),
  )
}

const nodeField = (name: string, help: string, field: keyof NodeStatus) =>
  nodeMetric(name, help, (node) => Number(node[field]))

const counted = (name: string, help: string, counter: CounterName) =>
  nodeMetric(name, help, ({ node }, { counters }) => counters.get(node, counter))

const diskField = (name: string, help: string, field: keyof Disk) =>
  single(name, help, ({ disk }) => disk?.[field])

const serverField = (name: string, help: string, field: keyof ServerCounts) =>
  single(name, help, ({ server }) => server?.[field])

/** A metric with one sample per bucket or per cache. */
function groupMetric(kind: 'bucket' | 'cache', name: string, help: string, value: (group: Group) => number) {
  return labelled(name, help, [kind], (reading) =>
    reading[`${kind}s`].map((group) => ({
      labels: { [kind]: group.name || otherBuckets },
      value: value(group),
    })),
  )
}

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

const requests: readonly Metric[] = [
  labelled(
    'ringspun_operations_total',
    'Completed client operations. The outcome ok includes conditions that were not met. Refused operations had no effect, and indeterminate ones may have taken effect.',
    ['operation', 'outcome'],
    ({ counters, buckets }) =>
      operationKinds.flatMap((operation) =>
        outcomes.map((outcome) => {
          const isGet = operation === 'get' && outcome === 'ok'
          const value = isGet ? getsOf(buckets) : counters.operations(operation, outcome)
          return { labels: { operation, outcome }, value }
        }),
      ),
  ),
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
    'ringspun_requests_waiting',
    'Requests that wait in their thread, because the nodes are busy with earlier ones.',
    ({ status }) => status.requestsWaiting,
  ),
  single(
    'ringspun_send_window_limit',
    'Requests that the send windows of all threads may have in flight. It falls while requests queue at the nodes.',
    ({ counters }) => counters.total('windowLimit'),
  ),
  single(
    'ringspun_send_window_stalled_lanes',
    "Lanes whose requests get no response while others do, as when they need a paused node. A lane is one thread's requests with the same bucket, replicas and quorum.",
    ({ counters }) => counters.total('stalledLanes'),
  ),
  single(
    'ringspun_requests_shed_total',
    'Requests that were refused with overloaded instead of being sent, because they could not have finished in time.',
    ({ status }) => status.requestsShed,
  ),
  single(
    'ringspun_gets_by_messages_total',
    'Gets that were served through messages to nodes. All other gets were read from shared memory.',
    ({ counters }) => counters.operations('get', 'ok'),
  ),
  labelled(
    'ringspun_get_versions_total',
    'Gets by the number of siblings found. 0 means that the key did not exist.',
    ['versions'],
    ({ buckets }) =>
      versions.map((label, field) => ({ labels: { versions: label }, value: sumOf(buckets, field) })),
  ),
  labelled(
    'ringspun_bucket_operations_total',
    'Successful gets and writes of each bucket.',
    ['bucket', 'operation'],
    ({ buckets }) =>
      buckets.flatMap((group) => {
        const bucket = group.name || otherBuckets
        return [
          { labels: { bucket, operation: 'get' }, value: getsOf([group]) },
          { labels: { bucket, operation: 'write' }, value: fieldOf(group, 'writes') },
        ]
      }),
  ),
  groupMetric('bucket', 'ringspun_bucket_conflicts_total', 'Gets that found siblings, per bucket.', (group) =>
    conflictsOf([group]),
  ),
]

const answers = { hit: 'hits', stale: 'staleHits', miss: 'misses', joined: 'joined' } as const

const caches: readonly Metric[] = [
  labelled(
    'ringspun_cache_calls_total',
    'Cache calls by result: hit (a fresh value), stale (an expired value), miss, or joined (waited for a load that another call had started).',
    ['cache', 'answer'],
    ({ caches }) =>
      caches.flatMap((group) =>
        Object.entries(answers).map(([answer, field]) => ({
          labels: { cache: group.name || otherBuckets, answer },
          value: fieldOf(group, field),
        })),
      ),
  ),
  labelled(
    'ringspun_cache_loads_total',
    'Completed loader calls, per cache.',
    ['cache', 'outcome'],
    ({ caches }) =>
      caches.flatMap((group) => {
        const cache = group.name || otherBuckets
        const failed = fieldOf(group, 'loadFailures')
        return [
          { labels: { cache, outcome: 'ok' }, value: fieldOf(group, 'loads') - failed },
          { labels: { cache, outcome: 'failed' }, value: failed },
        ]
      }),
  ),
  groupMetric(
    'cache',
    'ringspun_cache_load_seconds_total',
    'Total time spent in loaders, per cache.',
    (group) => fieldOf(group, 'loadMs') / 1000,
  ),
  groupMetric(
    'cache',
    'ringspun_cache_skipped_requests_total',
    'Cache reads and writes that were skipped because their node was not responding.',
    (group) => fieldOf(group, 'skippedRequests'),
  ),
]

const nodes: readonly Metric[] = [
  labelled(
    'ringspun_node_state',
    'The state of each node: 1 for the current state, 0 for the others.',
    ['node', 'state'],
    ({ status }) =>
      status.nodes.flatMap(({ node, state: present }) =>
        states.map((state) => ({ labels: { node, state }, value: state === present ? 1 : 0 })),
      ),
  ),
  nodeMetric('ringspun_node_restarts_total', 'Restarts of the node.', (node) =>
    Math.max(0, node.generation - 1),
  ),
  nodeField(
    'ringspun_node_complete',
    '0 while the node is catching up on lost data, otherwise 1.',
    'complete',
  ),
  nodeField('ringspun_node_partitions', 'Partitions of which the node is a primary.', 'partitions'),
  nodeField('ringspun_node_queued_messages', 'Messages queued in the node.', 'queued'),
  nodeMetric(
    'ringspun_node_delay_seconds',
    'The longest event loop delay of the node in the last second.',
    (node) => node.loopDelayMs / 1000,
  ),
  nodeField('ringspun_node_copies_stored_total', 'Replica writes that the node has stored.', 'replications'),
  nodeField('ringspun_node_objects', 'Objects in the memory of the node.', 'objects'),
  nodeField('ringspun_node_memory_bytes', 'Bytes of objects in memory.', 'bufferBytes'),
  nodeField(
    'ringspun_node_unflushed_bytes',
    'Bytes in memory that are not flushed to the store yet.',
    'dirtyBytes',
  ),
  nodeField('ringspun_node_heap_bytes', 'Bytes of the JavaScript heap.', 'heapBytes'),
  nodeField(
    'ringspun_node_list_bytes',
    'Heap bytes used by the sorted lists for range queries.',
    'listBytes',
  ),
  nodeField('ringspun_node_evictions_total', 'Objects evicted from memory to make room.', 'evictions'),
  nodeField('ringspun_node_batches_total', 'Batches written to disk.', 'commits'),
  nodeField('ringspun_node_fsyncs_total', 'Calls to fsync.', 'fsyncs'),
]

const repair: readonly Metric[] = [
  nodeField('ringspun_hints', 'Hints that the node currently stores for unreachable nodes.', 'hints'),
  nodeField('ringspun_hint_bytes', 'Bytes of the hints that the node currently stores.', 'hintBytes'),
  counted('ringspun_hints_kept_total', 'Hints stored for other nodes.', 'hintsKept'),
  counted('ringspun_hints_delivered_total', 'Hints delivered to their target node.', 'hintsDelivered'),
  nodeField(
    'ringspun_hints_lost_total',
    'Hints that were refused for lack of space, corrupt, or dropped. Anti-entropy repairs these writes.',
    'hintsLost',
  ),
  single(
    'ringspun_read_repairs_total',
    'Stale or corrupt replicas fixed by read repair.',
    ({ status }) => status.readRepairs,
  ),
  single(
    'ringspun_holder_crashes_total',
    'Holder processes of this directory that were killed or have crashed.',
    ({ counters }) => counters.total('holderCrashes'),
  ),
  single(
    'ringspun_hedges_total',
    'Puts that asked a second coordinator or log, because the first had stalled.',
    ({ counters }) => counters.total('putsHedged'),
  ),
  single(
    'ringspun_hedges_denied_total',
    'Puts that waited for a stalled node, because too many puts had been hedged.',
    ({ counters }) => counters.total('hedgesDenied'),
  ),
  single(
    'ringspun_lost_partitions',
    'Partitions in which keys may be lost, because all replicas were corrupt. It needs an operator.',
    ({ status }) => status.lostPartitions,
  ),
  nodeField('ringspun_syncs_total', 'Anti-entropy comparisons of two replicas.', 'compared'),
  nodeField('ringspun_sync_repairs_total', 'Objects repaired by anti-entropy.', 'mended'),
  nodeField(
    'ringspun_reaped_total',
    'Tombstones and expired values that were removed on all nodes.',
    'reaped',
  ),
  single('ringspun_transfers_total', 'Partition replicas transferred to another node.', ({ counters }) =>
    counters.total('transfers'),
  ),
  single('ringspun_transferred_bytes_total', 'Bytes copied by partition transfers.', ({ counters }) =>
    counters.total('transferBytes'),
  ),
  counted(
    'ringspun_background_slices_total',
    'Pages of the store that background work has read.',
    'slicesTaken',
  ),
  counted(
    'ringspun_background_waiting',
    'Background tasks waiting to read their next page.',
    'slicesWaiting',
  ),
  nodeMetric(
    'ringspun_background_slices_limit',
    'Pages that background work may read per second. The limit drops while requests are slow.',
    ({ slices }) => slices ?? Number.POSITIVE_INFINITY,
  ),
  labelled(
    'ringspun_background_reason',
    'The reason for the background limit: 1 for the current reason, 0 for the others.',
    ['node', 'reason'],
    ({ status, counters }) =>
      status.nodes.flatMap(({ node }) =>
        sliceReasons.map((reason) => ({
          labels: { node, reason },
          value: reason === sliceReason(counters, node) ? 1 : 0,
        })),
      ),
  ),
]

const machine: readonly Metric[] = [
  labelled(
    'ringspun_info',
    'The version of ringspun and the identity of the cluster.',
    ['version', 'cluster'],
    ({ status }) => [{ labels: { version: status.version, cluster: status.id }, value: 1 }],
  ),
  diskField('ringspun_disk_free_bytes', 'Free space on the disk of the data directory.', 'freeBytes'),
  diskField('ringspun_disk_size_bytes', 'Size of the disk of the data directory.', 'sizeBytes'),
  serverField('ringspun_connections', 'Open Redis protocol connections.', 'connections'),
  serverField('ringspun_connections_total', 'Accepted connections.', 'accepted'),
  serverField(
    'ringspun_connections_rejected_total',
    'Connections rejected because of the connection limit.',
    'rejected',
  ),
  serverField('ringspun_commands_total', 'Redis protocol commands received.', 'commands'),
  serverField('ringspun_command_errors_total', 'Commands that returned an error.', 'errors'),
  serverField('ringspun_received_bytes_total', 'Bytes received from connections.', 'bytesIn'),
  serverField('ringspun_sent_bytes_total', 'Bytes sent to connections.', 'bytesOut'),
  single('process_cpu_seconds_total', 'CPU time of the process.', () => {
    const { user, system } = process.cpuUsage()
    return (user + system) / 1e6
  }),
  // Node.js cannot measure the memory if the process is out of file descriptors.
  single('process_resident_memory_bytes', 'Resident memory of the process.', () =>
    attempt(() => process.memoryUsage.rss()),
  ),
  single(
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
