// The dashboard's data for a cluster. Rates cover the time since the last sample, and percentiles cover the
// last five seconds.

import { limits } from '../base/limits.js'
import type { AttachedCluster } from '../client/api/api.js'
import type { NodeStatus } from '../client/api/reports.js'
import { movedPartitions, type WithCounters } from '../client/operator/status.js'
import { preferenceList } from '../core/ring/preference.js'
import type { Ring } from '../core/ring/ring.js'
import {
  type Counters,
  fieldsOf,
  type GroupKind,
  type LatencyKind,
  latencyPercentile,
  operationKinds,
} from '../runtime/shared/counters.js'
import { ClusterKeys } from './cluster-keys.js'
import { conflictsOf, familiesOf, getsOf } from './cluster-metrics.js'
import { bytes, count, duration, percent } from './format-number.js'
import { nodeEvents } from './node-events.js'
import { ClusterReader, type GroupReading, type Reading, type ServerCounts, sliceReason } from './reading.js'
import type {
  KeyBrowser,
  MonitorSource,
  Panel,
  ReplicaChart,
  Sample,
  Table,
  TableRow,
  Tile,
} from './source.js'

const panels: readonly Panel[] = [
  {
    title: 'Requests',
    about: 'Throughput of gets and writes. Failed requests were refused or timed out.',
    unit: 'per second',
    lines: ['gets', 'writes', 'failed'],
  },
  {
    title: 'Get latency',
    about: 'Latency percentiles of gets over the last 5 seconds.',
    unit: 'ms',
    scale: 'log',
    lines: ['p50', 'p99', 'p99.9'],
  },
  {
    title: 'Write latency',
    about:
      'Latency percentiles of writes over the last 5 seconds. With dw above 0, writes wait for the disk.',
    unit: 'ms',
    scale: 'log',
    lines: ['p50', 'p99', 'p99.9'],
  },
  {
    title: 'Caches',
    about: 'Cache hits, and calls of the loader function.',
    unit: 'per second',
    lines: ['hits', 'loads'],
  },
  {
    title: 'Hinted handoff',
    about: 'While a node is down, other nodes store its writes as hints and deliver them when it is back.',
    unit: 'count',
    isOfNodes: true,
    lines: ['pending hints', 'delivered per second'],
  },
  {
    title: 'Gets with siblings',
    about: 'Concurrent writes to a key leave several values (siblings), which the next writer merges.',
    unit: 'per second',
    isOfNodes: true,
    lines: ['2 siblings', '3 siblings', '4 or more'],
  },
  {
    title: 'Replica repair',
    about: 'Outdated replicas that were repaired by a read, or by the background comparison of nodes.',
    unit: 'per second',
    isOfNodes: true,
    lines: ['read repair', 'anti-entropy'],
  },
  {
    title: 'Background work',
    about:
      'Pages read from the store for repair and partition transfers. This work is throttled while requests are slow.',
    unit: 'per second',
    isOfNodes: true,
    lines: ['pages', 'waiting tasks'],
  },
  {
    title: 'Memory and disk',
    about: 'Objects evicted from memory to make room, and fsync calls.',
    unit: 'per second',
    isOfNodes: true,
    lines: ['evictions', 'fsyncs'],
  },
]

/** The number of samples over which latency percentiles are computed. */
const latencySamples = 5

const stateTexts: Readonly<Partial<Record<NodeStatus['state'], string>>> = {
  slow: 'is slow to respond. Requests go to other nodes.',
  full: 'has a full disk. It serves reads and refuses writes.',
  down: 'is down and restarting. Other nodes accept its writes.',
  failed: 'keeps failing and is restarted every 15 seconds. Other nodes accept its writes.',
  starting: 'is starting.',
  draining: 'is shutting down.',
}

interface PreviousSample {
  readonly at: number
  readonly totals: Totals
  readonly nodes: readonly NodeStatus[]
  readonly buckets: Reading['buckets']
  readonly caches: Reading['caches']
}

type Totals = ReturnType<typeof totalsOf>

export class ClusterSource implements MonitorSource {
  readonly panels = panels
  readonly keys: KeyBrowser | undefined
  private readonly cluster: AttachedCluster & WithCounters
  private readonly reader: ClusterReader
  private before: PreviousSample | undefined
  private readonly latencies: Record<'get' | 'put', (readonly number[])[]> = { get: [], put: [] }

  /** `showsKeys` enables the dashboard's key browser. */
  constructor(
    readonly title: string,
    cluster: AttachedCluster,
    server?: () => ServerCounts,
    showsKeys = false,
  ) {
    this.keys = showsKeys ? new ClusterKeys(cluster) : undefined
    this.cluster = cluster as AttachedCluster & WithCounters
    this.reader = new ClusterReader(cluster, server)
  }

  metrics() {
    return familiesOf(this.reader.read())
  }

  sample(): Sample {
    const reading = this.reader.read()
    const { status, buckets, caches } = reading
    const at = performance.now()
    const totals = totalsOf(reading)
    const before = this.before ?? { at: at - 1000, totals, nodes: status.nodes, buckets, caches }
    this.before = { at, totals, nodes: status.nodes, buckets, caches }
    const seconds = Math.max(0.001, (at - before.at) / 1000)
    // A restarted node's counters start again at 0.
    const rate = (name: keyof Totals) => Math.max(0, totals[name] - before.totals[name]) / seconds
    const hints = status.nodes.reduce((sum, node) => sum + node.hints, 0)
    const waiting = reading.counters.total('slicesWaiting')
    const gets = this.percentiles(reading.counters, 'get')
    const writes = this.percentiles(reading.counters, 'put')
    return {
      values: [
        ...[rate('gets'), rate('writes'), rate('failed')],
        ...gets,
        ...writes,
        ...[rate('cacheHits'), rate('cacheLoads')],
        ...[hints, rate('hintsDelivered')],
        ...[rate('two'), rate('three'), rate('more')],
        ...[rate('readRepairs'), rate('mended')],
        ...[rate('slicesTaken'), waiting],
        ...[rate('evictions'), rate('fsyncs')],
      ],
      tiles: tilesOf(reading, rate('gets') + rate('writes'), gets[1], writes[1], hints),
      tables: [
        ...(caches.length === 0 ? [] : [cacheTable(caches, before.caches, seconds)]),
        bucketTable(buckets, before.buckets, seconds),
        nodeTable(reading, before, seconds),
      ],
      notices: this.notices(status.nodes),
      events: nodeEvents(status.nodes, before.nodes),
      copies: replicaChartOf(this.cluster.ring, status),
    }
  }

  private percentiles(counters: Counters, kind: 'get' | ('put' & LatencyKind)): (number | null)[] {
    const { counts } = counters.latencies(kind)
    const earlier = this.latencies[kind]
    const first = earlier[0] ?? counts
    const recent = counts.map((value, bucket) => value - (first[bucket] ?? 0))
    earlier.push(counts)
    if (earlier.length > latencySamples) earlier.shift()
    return [0.5, 0.99, 0.999].map((share) => latencyPercentile(recent, share) ?? null)
  }

  private notices(nodes: readonly NodeStatus[]): string[] {
    const found = nodes.flatMap(({ node, state, complete }) => {
      const text = stateTexts[state]
      if (text !== undefined) return [`Node ${node} ${text}`]
      return complete ? [] : [`Node ${node} is catching up on writes that it missed.`]
    })
    const { ring } = this.cluster
    if (ring.change !== undefined)
      found.push(
        `Partitions are moving between nodes: ${movedPartitions(ring)} of ${ring.partitions} are in place.`,
      )
    return found
  }
}

const awayStates: readonly NodeStatus['state'][] = ['down', 'failed', 'starting', 'draining']

function replicaChartOf(ring: Ring, { n, nodes }: Reading['status']): ReplicaChart {
  const away = new Set(nodes.filter(({ state }) => awayStates.includes(state)).map(({ node }) => node))
  const wanted = Math.min(n, ring.nodes.length)
  const held = nodes.reduce((sum, { partitions }) => sum + partitions, 0)
  return {
    wanted,
    fewest: away.size === 0 ? wanted : fewestReplicas(ring, wanted, away),
    nodes: nodes.map(({ node, partitions }) => ({
      node,
      share: held === 0 ? 0 : partitions / held,
      isAway: away.has(node),
    })),
  }
}

function fewestReplicas(ring: Ring, wanted: number, away: ReadonlySet<number>): number {
  let fewest = wanted
  for (let partition = 0; partition < ring.partitions && fewest > 0; partition++) {
    const primaries = preferenceList(ring, partition).slice(0, wanted)
    fewest = Math.min(fewest, primaries.filter((node) => !away.has(node)).length)
  }
  return fewest
}

function totalsOf({ status, counters, buckets, caches }: Reading) {
  const node = (of: (node: NodeStatus) => number) => status.nodes.reduce((sum, each) => sum + of(each), 0)
  const field = (name: (typeof fieldsOf.bucket)[number]) => sum(buckets.map((each) => fieldOf(each, name)))
  const failed = operationKinds.map(
    (kind) => counters.operations(kind, 'refused') + counters.operations(kind, 'indeterminate'),
  )
  return {
    gets: getsOf(buckets),
    writes: field('writes'),
    failed: failed.reduce((sum, each) => sum + each, 0),
    two: field('two'),
    three: field('three'),
    more: field('more'),
    cacheHits: sum(caches.map(hitsOf)),
    cacheLoads: sum(caches.map((cache) => fieldOf(cache, 'loads'))),
    hintsDelivered: counters.total('hintsDelivered'),
    readRepairs: status.readRepairs,
    mended: node(({ mended }) => mended),
    slicesTaken: counters.total('slicesTaken'),
    evictions: node(({ evictions }) => evictions),
    fsyncs: node(({ fsyncs }) => fsyncs),
  }
}

function tilesOf(
  { status, buckets, caches, disk }: Reading,
  perSecond: number,
  getMs: number | null | undefined,
  writeMs: number | null | undefined,
  hints: number,
): Tile[] {
  const up = status.nodes.filter(({ state }) => state === 'up').length
  const gets = getsOf(buckets)
  const calls = sum(caches.map(callsOf))
  const memory = sum(status.nodes.map(({ bufferBytes }) => bufferBytes))
  return [
    ...(calls === 0
      ? []
      : [
          {
            label: 'Cache hit rate',
            value: percent(sum(caches.map(hitsOf)) / calls, 1),
            about: 'since startup',
          },
        ]),
    { label: 'Requests per second', value: count(perSecond), about: 'gets and writes' },
    { label: 'Get latency, p99', value: duration(getMs), about: 'in the last 5 seconds' },
    { label: 'Write latency, p99', value: duration(writeMs), about: 'in the last 5 seconds' },
    { label: 'Memory', value: bytes(memory), about: 'used by objects on all nodes' },
    {
      label: 'Nodes up',
      value: `${up} of ${status.nodes.length}`,
      about: `with ${status.n} replicas of each key`,
      isAlarming: up < status.nodes.length,
    },
    ...(hints === 0
      ? []
      : [
          {
            label: 'Hints',
            value: count(hints),
            about: 'writes stored for unreachable nodes',
            isAlarming: true,
          },
        ]),
    ...(conflictsOf(buckets) === 0
      ? []
      : [
          {
            label: 'Gets without a conflict',
            value: percent(1 - conflictsOf(buckets) / gets),
            about: 'since startup; the rest found siblings',
          },
        ]),
    ...(disk === undefined
      ? []
      : [
          {
            label: 'Free disk space',
            value: bytes(disk.freeBytes),
            about: `of ${bytes(disk.sizeBytes)}`,
            isAlarming: disk.freeBytes < disk.sizeBytes / 20,
          },
        ]),
  ]
}

const reasons = {
  'no-requests': 'unthrottled: no requests',
  'requests-late': 'throttled: requests are slow',
  'requests-in-time': 'increasing: requests are fast',
  'no-tasks': 'idle',
} as const

function nodeTable({ status, counters }: Reading, before: PreviousSample, seconds: number): Table {
  const rows = status.nodes.map((node): TableRow => {
    const last = before.nodes.find((each) => each.node === node.node)
    const stored = Math.max(0, node.replications - (last?.replications ?? 0)) / seconds
    return {
      node: node.node,
      isAlarming: node.state !== 'up',
      cells: [
        `Node ${node.node}`,
        node.state,
        count(stored),
        count(node.objects),
        bytes(node.bufferBytes),
        count(node.evictions),
        count(node.hints),
        count(Math.max(0, node.generation - 1)),
        reasons[sliceReason(counters, node.node)],
      ],
    }
  })
  return {
    title: 'Nodes',
    about: 'Each node is a thread that stores replicas. When one fails, the others keep serving requests.',
    isOfNodes: true,
    columns: [
      'node',
      'state',
      'replica writes per second',
      'objects in memory',
      'memory',
      'evictions',
      'hints',
      'restarts',
      'background work',
    ],
    rows,
  }
}

const memoryColumns = ['memory', 'evictions'] as const

/** Only buckets and caches with their own `memory` budget have memory metrics. */
function memoryCells({ memory }: GroupReading): string[] {
  return memory === undefined
    ? ['shared', '–']
    : [`${bytes(memory.bytes)} of ${bytes(memory.most)}`, count(memory.evictions)]
}

function bucketTable(buckets: Reading['buckets'], before: Reading['buckets'], seconds: number): Table {
  // Unless the limit on named buckets is exceeded, "all others" contains only caches, which have their own
  // table.
  const shown = buckets.filter(({ name }) => name !== '' || buckets.length > limits.bucketsNamedMax)
  const rows = shown.map((bucket): TableRow => {
    const last = before.filter(({ name }) => name === bucket.name)
    const gets = getsOf([bucket])
    const written = fieldOf(bucket, 'writes') - sum(last.map((each) => fieldOf(each, 'writes')))
    return {
      cells: [
        bucket.name === '' ? 'all others' : bucket.name,
        gets === 0 ? '–' : percent(1 - fieldOf(bucket, 'missing') / gets, 1),
        count(Math.max(0, gets - getsOf(last)) / seconds),
        count(Math.max(0, written) / seconds),
        ...memoryCells(bucket),
        count(conflictsOf([bucket])),
      ],
    }
  })
  return {
    title: 'Buckets',
    about: 'A bucket is a named set of keys with its own settings.',
    columns: [
      'bucket',
      'keys found',
      'gets per second',
      'writes per second',
      ...memoryColumns,
      'gets with siblings',
    ],
    rows,
  }
}

function cacheTable(caches: Reading['caches'], before: Reading['caches'], seconds: number): Table {
  const rows = caches.map((cache): TableRow => {
    const last = before.filter(({ name }) => name === cache.name)
    const calls = callsOf(cache)
    const loads = fieldOf(cache, 'loads')
    return {
      cells: [
        cache.name === '' ? 'all others' : cache.name,
        calls === 0 ? '–' : percent(hitsOf(cache) / calls, 1),
        count(Math.max(0, calls - sum(last.map(callsOf))) / seconds),
        count(Math.max(0, loads - sum(last.map((each) => fieldOf(each, 'loads')))) / seconds),
        loads === 0 ? '–' : duration(fieldOf(cache, 'loadMs') / loads),
        count(fieldOf(cache, 'loadFailures')),
        count(fieldOf(cache, 'loadTimeouts')),
        ...memoryCells(cache),
      ],
    }
  })
  return {
    title: 'Caches',
    about: 'A cache is shared by all threads. On a miss, only one of them calls the loader.',
    columns: [
      'cache',
      'hits',
      'calls per second',
      'loads per second',
      'mean load time',
      'failed loads',
      'timed out',
      ...memoryColumns,
    ],
    rows,
  }
}

/** The number of a cache's leading counters that classify its calls by result. */
const cacheResultFields = fieldsOf.cache.indexOf('loads')

const callsOf = ({ values }: GroupReading) => sum(values.slice(0, cacheResultFields))
const hitsOf = (cache: GroupReading) => fieldOf(cache, 'hits') + fieldOf(cache, 'staleHits')

function fieldOf({ kind, values }: GroupReading, name: (typeof fieldsOf)[GroupKind][number]): number {
  return values[(fieldsOf[kind] as readonly string[]).indexOf(name)] ?? 0
}

function sum(values: readonly number[]): number {
  return values.reduce((all, each) => all + each, 0)
}
