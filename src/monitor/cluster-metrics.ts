// The metrics of a cluster: their names, their meaning, and where each value comes from. The metrics of the
// dashboard's tables come from figures.ts.

import { attempt } from '../base/system/attempt.js'
import type { NodeStatus } from '../client/api/reports.js'
import {
  type CounterName,
  latencyKinds,
  latencyLimit,
  operationKinds,
  outcomes,
} from '../runtime/shared/counters.js'
import type { Family } from './exposition.js'
import { bucketColumns, type Column, cacheColumns, nodeColumns } from './figures.js'
import { homeMetrics } from './home-metrics.js'
import { labelled, type Metric, single } from './metric.js'
import { type Disk, type GroupReading, getsOf, type Reading, type ServerCounts } from './reading.js'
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

/** Returns a metric for each name among the figures of these columns, with samples for each subject. */
function metricsOf<Subject>(
  columns: readonly Column<Subject>[],
  label: string,
  subjectsOf: (reading: Reading) => readonly Subject[],
  nameOf: (subject: Subject) => string | number,
): Metric[] {
  const figures = [...new Set(columns.flatMap((column) => column.figures))]
  return [...new Map(figures.map((figure) => [figure.metric, figure])).values()].map((first) => {
    const { metric, help, isShared, of } = first
    if (isShared) return single(metric, help, (reading) => of(undefined as never, reading))
    const family = figures.filter((figure) => figure.metric === metric)
    return labelled(metric, help, first.label ? [label, first.label[0]] : [label], (reading) =>
      subjectsOf(reading).flatMap((subject) =>
        family.flatMap((figure) => {
          const value = figure.of(subject, reading)
          const own = figure.label && { [figure.label[0]]: figure.label[1] }
          return value === undefined ? [] : [{ labels: { [label]: nameOf(subject), ...own }, value }]
        }),
      ),
    )
  })
}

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
    help: 'Latency of the operations with the outcome ok. The label put covers all writes, and other covers scans and everything else.',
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
]

const groupName = ({ name }: GroupReading): string => name || otherBuckets
const buckets = metricsOf(bucketColumns, 'bucket', (reading) => reading.buckets, groupName)
/** Both tables show the shared memory. */
const caches = metricsOf(cacheColumns, 'cache', (reading) => reading.caches, groupName).filter(
  ({ name }) => !buckets.some((metric) => metric.name === name),
)

const nodes: readonly Metric[] = [
  ...metricsOf(
    nodeColumns,
    'node',
    ({ status }) => status.nodes,
    ({ node }) => node,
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
  nodeField(
    'ringspun_node_unflushed_bytes',
    'Bytes in memory that are not flushed to the store yet.',
    'dirtyBytes',
  ),
  nodeField('ringspun_node_heap_bytes', 'Bytes of the JavaScript heap.', 'heapBytes'),
  nodeField(
    'ringspun_node_list_bytes',
    'Estimated bytes of the sorted lists for range queries.',
    'listBytes',
  ),
  nodeField('ringspun_node_batches_total', 'Batches written to disk.', 'commits'),
  nodeField('ringspun_node_fsyncs_total', 'Calls to fsync.', 'fsyncs'),
]

const repair: readonly Metric[] = [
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
  ...buckets,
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
